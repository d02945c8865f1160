package probe

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
)

// Schedule is the state of a topic's schedule in JSON.
type Schedule struct {
	Pending int   `json:"pending"` // -1: not known now
	Paused  *bool `json:"paused"`  // null: not known now
}

// String is "2 records pending, paused".
func (s Schedule) String() string {
	text := app.Count(s.Pending, "record") + " pending"
	if s.Pending < 0 {
		text = "an unknown number of records pending"
	}
	if s.Paused != nil && *s.Paused {
		text += ", paused"
	}
	return text
}

// Schedules returns those that the client can see, by target. It takes only a part of --timeout, so
// that a schedule without a leader cannot fail a command about its target.
func Schedules(ctx context.Context, a *app.App, c *client.Client, targets ...string) map[string]*Schedule {
	ctx, cancel := context.WithTimeout(ops.Optional(ctx), a.Left/4)
	defer cancel()
	if a.Secure() { // a broker would warn of a question about a hidden topic
		var visible map[string]kmsg.MetadataResponseTopic
		if all, err := (ops.MetadataQuery{AllTopics: true}).AskCached(ctx, c.Kgo()); err == nil {
			visible = ops.TopicsByName(all)
		}
		targets = slices.DeleteFunc(slices.Clone(targets), func(t string) bool { return len(visible[protocol.SchedulePrefix+t].Partitions) == 0 })
	}
	found := map[string]*Schedule{}
	for _, target := range targets {
		if _, err := app.Schedule(c, target).Partitions(ctx); err == nil {
			found[target] = &Schedule{Pending: -1, Paused: Paused(ctx, a, c, target)}
		}
	}
	for target, s := range found {
		if !May(ctx, a, c, kadm.OpRead, protocol.SchedulePrefix+target) {
			continue
		}
		if _, pending, err := app.Schedule(c, target).List(ctx, 1); err == nil {
			s.Pending = pending
		}
	}
	return found
}

// Paused reports whether a topic's schedule is paused. It returns nil if that cannot be found out.
func Paused(ctx context.Context, a *app.App, c *client.Client, target string) *bool {
	if name := protocol.SchedulePrefix + target; May(ctx, a, c, kadm.OpDescribeConfigs, name) {
		if configs, err := c.Admin().Configs(ops.Optional(ctx), name); err == nil {
			return new(protocol.IsTrue(configs, protocol.SchedulePausedKey))
		}
	}
	return nil
}
