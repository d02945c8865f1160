package toolstest

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/copier"
)

// ScheduleOfT is the schedule that NewWithSchedule creates.
var ScheduleOfT = copier.Partition{Topic: "__scheduled.t"}

// NewWithSchedule is New with the topic t and its paused schedule, which has the records due and later.
func NewWithSchedule(t *testing.T) *Rig {
	r := New(t)
	r.Create(r.Source, "t")
	r.Create(r.Source, ScheduleOfT.Topic, "millrace.schedule=true", "millrace.schedule.paused=true")
	for id, delay := range map[string]time.Duration{"due": 0, "later": time.Hour} {
		record := &kgo.Record{Value: []byte{1}}
		r.Must(scheduleOf(r.Source, "t").Wrap(record, id, got(keyed.After(delay))))
		r.Must(r.Source.Kgo().ProduceSync(t.Context(), record).FirstErr())
	}
	return r
}

func scheduleOf(c *client.Client, topic string) *keyed.Schedule {
	return keyed.NewSchedule(ops.KgoTransport(c.Kgo()), topic)
}

// SetPaused pauses a topic's schedule with "true", and resumes it with "false".
func (r *Rig) SetPaused(c *client.Client, topic, paused string) {
	schedule := client.TopicResource(protocol.SchedulePrefix + topic)
	r.Must(c.Admin().AlterConfigs(r.Context(), schedule, client.SetConfig(protocol.SchedulePausedKey, paused)))
}

// Fire resumes the source's schedule, and waits for three more offsets: the tombstone of due, its
// claim, and the claim's tombstone.
func (r *Rig) Fire() {
	r.SetPaused(r.Source, "t", "false")
	r.Await("the delivery", func() bool {
		ends := got(r.Source.Admin().Kadm().ListEndOffsets(r.Context(), ScheduleOfT.Topic))
		return ends[ScheduleOfT.Topic][0].Offset == 5
	})
}

// Pending returns the IDs and times of the records in a topic's schedule.
func (r *Rig) Pending(c *client.Client, topic string) (all []string) {
	list, _, err := scheduleOf(c, topic).List(r.Context(), 10)
	r.Must(err)
	for _, p := range list {
		all = append(all, fmt.Sprint(p.ID, p.Due.UnixMilli()))
	}
	return all
}

// Paused reports whether a topic's schedule is paused on the target.
func (r *Rig) Paused(topic string) bool {
	settings := got(r.Target.Admin().Configs(r.Context(), protocol.SchedulePrefix+topic))
	return protocol.IsTrue(settings, protocol.SchedulePausedKey)
}
