package transfer

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
)

// NoteHiddenSchedules tells the user of listed topics whose schedules the cluster would hide. A listing
// omits those without an error.
func (c *Cluster) NoteHiddenSchedules(ctx context.Context, s Selection, listed Listing, note func(string)) {
	owners, err := c.withHiddenSchedules(ctx, s, listed)
	if err != nil {
		note(fmt.Sprintf("cannot tell whether this user sees all schedules: %v", err))
	}
	if len(owners) == 0 {
		return
	}

	var schedules []string
	for _, owner := range owners {
		schedules = append(schedules, protocol.SchedulePrefix+owner)
	}
	note(fmt.Sprintf("this user may not see the schedules of %s, so any that exist are left out; "+
		"allow it Read and DescribeConfigs on %s", Some(owners), Some(schedules)))
}

// withHiddenSchedules returns the topics whose selected schedule the user may not describe, whether or
// not that exists.
func (c *Cluster) withHiddenSchedules(ctx context.Context, s Selection, listed Listing) (owners []string, _ error) {
	var query ops.MetadataQuery
	for name := range listed.Topics {
		_, isSchedule := protocol.ScheduleTarget(name)
		schedule := protocol.SchedulePrefix + name
		if !isSchedule && s.Selects(schedule) && listed.Topics[schedule] == nil {
			query.Topics = append(query.Topics, schedule)
		}
	}
	if len(query.Topics) == 0 {
		return nil, nil
	}

	isMillrace, err := c.IsMillrace(ctx)
	if err != nil || !isMillrace {
		return nil, err
	}

	var response *kmsg.MetadataResponse
	err = c.Do(ctx, "look for schedules", func(ctx context.Context) (err error) {
		response, err = query.Ask(ctx, c.Kgo())
		return err
	})
	if err != nil {
		return nil, err
	}

	for _, t := range response.Topics {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code && t.Topic != nil {
			owner, _ := protocol.ScheduleTarget(*t.Topic)
			owners = append(owners, owner)
		}
	}
	slices.Sort(owners)
	return owners, nil
}
