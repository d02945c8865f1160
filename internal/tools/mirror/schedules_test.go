package mirror

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/segment"
)

var scheduleOfT = partition{Topic: "__scheduled.t"}

// newScheduleRig has a paused schedule of t, with the records due and later.
func newScheduleRig(t *testing.T) *rig {
	r := newRig(t)
	r.create(r.source, "t")
	r.create(r.source, scheduleOfT.Topic, "millrace.schedule=true", "millrace.schedule.paused=true")
	for id, delay := range map[string]time.Duration{"due": 0, "later": time.Hour} {
		record := &kgo.Record{Value: []byte{1}}
		r.must(scheduleOf(r.source, "t").Wrap(record, id, got(keyed.After(delay))))
		r.must(r.source.Kgo().ProduceSync(t.Context(), record).FirstErr())
	}
	return r
}

func scheduleOf(c *client.Client, topic string) *keyed.Schedule {
	return keyed.NewSchedule(ops.KgoTransport(c.Kgo()), topic)
}

func (r *rig) setPaused(c *cluster, topic, paused string) {
	r.must(c.alter(r.Context(), protocol.SchedulePrefix+topic, map[string]*string{protocol.SchedulePausedKey: &paused}))
}

// fire waits for three more offsets: the tombstone of due, its claim, and the claim's tombstone.
func (r *rig) fire() {
	source := r.mirror().source
	r.setPaused(source, "t", "false")
	r.await("the delivery", func() bool { return got(source.offsets(r.Context(), highWatermark, scheduleOfT))[scheduleOfT] == 5 })
}

func (r *rig) pending(c *client.Client, topic string) (all []string) {
	list, _, err := scheduleOf(c, topic).List(r.Context(), 10)
	r.must(err)
	for _, p := range list {
		all = append(all, fmt.Sprint(p.ID, p.Due.UnixMilli()))
	}
	return all
}

func (r *rig) same(have, want any) {
	r.Helper()
	if fmt.Sprint(have) != fmt.Sprint(want) {
		r.Fatalf("got %v, want %v", have, want)
	}
}

func (r *rig) paused(topic string) bool {
	m := r.mirror()
	return got(m.target.describe(r.Context(), m.selects)).topics[protocol.SchedulePrefix+topic].is(protocol.SchedulePausedKey)
}

func TestScheduleWaitsForItsTopic(t *testing.T) {
	r := newScheduleRig(t)
	run := r.run(r.mirror(func(c *Config) { c.Topics = []string{"t"} }))
	r.begin("t") // the delivery behind it cannot be copied
	r.fire()
	r.await("the schedule's copy", func() bool { p := run.copier.Progress()[scheduleOfT]; return p.Waiting != nil || p.End == 5 })
	run.stop()
	r.same(len(r.pending(r.target, "t")), 2)
	got(r.promote(r.mirror(func(c *Config) { c.Source = nil }), false))
	r.same(string(r.to.Read("t", 1)[0].Key), "due")
}

func TestScheduleMovesOnlyWhenPaused(t *testing.T) {
	r := newScheduleRig(t)
	m := r.mirror()
	_, err := r.mirror(func(c *Config) { c.Topics = []string{scheduleOfT.Topic} }).Plan(t.Context())
	r.fails(err, "only together with topic t")
	r.run(m).stop()
	r.fire()
	_, err = r.promote(m, true)
	r.fails(err, "millrace schedule pause t")
	r.setPaused(m.source, "t", "true")
	r.same(r.differences(m), "[]")
	got(r.promote(m, true))
	r.same(r.paused("t"), false)
	r.same(r.pending(r.target, "t"), r.pending(r.source, "t"))
	r.holds("t", "0:due 1:last")
	r.same(got(m.Status(t.Context())).Problems, "[]")
}

func TestScheduleWithAnOpenClaim(t *testing.T) {
	r := newRig(t)
	m := r.mirror()
	r.create(r.source, "t")
	r.create(r.source, scheduleOfT.Topic, "millrace.schedule=true", "millrace.schedule.paused=true", "millrace.import.source=a/b")
	id := got(m.source.list(t.Context(), m.selects)).topics["t"].id
	batch := segment.Build([]segment.Record{{Key: []byte("due"), Value: []byte{1}}}, segment.BuildOptions{Producer: &segment.Producer{ID: 7}})
	claim := segment.Build([]segment.Record{{Key: make([]byte, 5), Value: append(id[:], batch...)}}, segment.BuildOptions{})
	to := copier.Importer{Client: r.source.Kgo(), Partition: scheduleOfT, Source: "a/b"}
	r.await("the import", func() bool { return to.Write(t.Context(), copier.Page{Batches: claim, Stable: 1}) == nil })
	r.run(m).stop()
	_, err := r.promote(m, true)
	r.fails(err, "has not finished a delivery")
	got(r.promote(r.mirror(func(c *Config) { c.Source = nil }), false))
	r.same(string(r.to.Read("t", 1)[0].Key), "due")
}

func TestOverridesSpareKeyedTopicsAndSchedules(t *testing.T) {
	r := newScheduleRig(t)
	r.fails(Config{Settings: map[string]string{protocol.KeyedKey: "true"}}.Check(), "exactly if its source has")
	r.create(r.source, "k", "millrace.keyed=true")
	r.produce(r.source, "k", "a=1 b=1 a=2 b")
	m := r.mirror(func(c *Config) {
		c.Settings = map[string]string{"retention.ms": "9999999", "segment.bytes": "2000000", "cleanup.policy": "compact,delete"}
	})
	r.run(m).stop()
	got(r.promote(m, true))
	got(r.restore(r.backup(), RestoreOptions{As: "restored"}, "k"))
	copies := got(m.target.describe(t.Context(), m.selects)).topics
	for name, want := range map[string]string{"t": "[9999999 2000000 compact,delete]", "k": "[-1 2000000 delete]", scheduleOfT.Topic: "[-1 67108864 compact]"} {
		v := copies[name].values
		r.same([]string{v["retention.ms"], v["segment.bytes"], v["cleanup.policy"]}, want)
	}
	for _, name := range []string{"k", "restored"} {
		for key, version := range map[string]int64{"a": 2, "b": -1} {
			got(keyed.NewTopic(ops.KgoTransport(r.target.Kgo()), name).Append(t.Context(), version, &kgo.Record{Key: []byte(key)}))
		}
	}
}

func TestBackupReadsEndsAfterTheSchedule(t *testing.T) {
	r := newScheduleRig(t)
	s, fire := new(storetest.Memory), sync.OnceFunc(r.fire)
	s.Inject(func(_ context.Context, _, name string, serve func() error) error {
		if strings.HasSuffix(name, ".chunk") {
			fire()
		}
		return serve()
	})
	got(r.mirror(func(c *Config) { c.Target, c.Topics = nil, []string{"t"} }).Backup(t.Context(), s, new(Work)))
	got(r.restore(s, RestoreOptions{As: "u"}, "t"))
	r.holds("u", "0:due 1:last")
	r.same(len(r.pending(r.target, "u")), 2)
	r.setPaused(r.mirror().target, "u", "false")
	r.same(string(r.to.Read("u", 3)[2].Key), "due")

	plan := got(r.restore(r.backup(), RestoreOptions{}))
	r.same(strings.Contains(fmt.Sprint(plan.Notes), "millrace schedule enable t"), true)
	r.same(r.paused("t"), true)
	r.same(r.pending(r.target, "t"), r.pending(r.source, "t"))
}
