package web

import (
	"context"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
)

// OpenSchedule is Open for the schedule of a topic.
func (c *Call) OpenSchedule(operation kmsg.ACLOperation, target string) (gateway.Schedule, error) {
	topic, err := c.Open(operation, protocol.SchedulePrefix+target)
	if gateway.HasCode(err, kerr.UnknownTopicOrPartition) || err == nil && !topic.Metadata().IsSchedule() {
		err = Invalid("%v", &keyed.NoScheduleError{Topic: target}) // a 404 says that an id is not pending
	}
	return gateway.Schedule{Topic: topic, Target: target}, err
}

// Cancel returns nil only if the id was pending, so that its record is never delivered.
func Cancel(ctx context.Context, schedule gateway.Schedule, id string) error {
	wasPending, err := schedule.Cancel(ctx, id)
	if err == nil && !wasPending {
		return Errorf(http.StatusNotFound, "no record with the id %q is pending", id).WithHint("it was delivered, canceled or never scheduled")
	}
	return err
}

// delay sends the records of a Batch to their topic's schedule.
type delay struct {
	schedule gateway.Schedule
	when     keyed.When
	id       *string
}

// Schedule has the records delivered later. Add then replaces each key by the id, or by a random
// one if that is nil.
func (b *Batch) Schedule(when keyed.When, id *string) error {
	schedule, err := b.call.OpenSchedule(acl.Write, b.topic.Name())
	if err == nil {
		b.delay, b.check = &delay{schedule, when, id}, schedule.Checker()
	}
	return err
}

func (b *Batch) wrap(r *kgo.Record) error {
	id := b.delay.id
	switch {
	case r.Partition != gateway.AnyPartition:
		return Invalid("a scheduled record goes to the partition of its key").WithHint("leave the partition out")
	case id == nil:
		id = new(keyed.NewID())
	case len(b.Records) > 0:
		return Invalid("of several records with one id, only the last would arrive").WithHint("send one record, or leave id out")
	}
	r.Timestamp = time.Time{} // it gets that of its delivery
	if err := b.delay.schedule.Wrap(r, *id, b.delay.when); err != nil {
		return Invalid("%v", err)
	}
	return b.call.Reserve(len(*id) + 2*gateway.HeaderOverhead)
}
