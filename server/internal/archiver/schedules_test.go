package archiver_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/backup"
)

const schedule = "__scheduled.t"

// createSchedule creates t and its paused schedule, in which the record a is due.
func (r *rig) createSchedule(settings ...string) {
	r.create()
	r.must(r.client.Admin().Create(r.ctx(), client.TopicSpec{Name: schedule, Partitions: 1,
		Configs: pairs(append(settings, "millrace.schedule=true millrace.schedule.paused=true")...)}))
	r.must(r.client.Kgo().ProduceSync(r.ctx(), &kgo.Record{Topic: schedule, Key: []byte("a"), Value: []byte{1},
		Headers: []kgo.RecordHeader{{Key: protocol.HeaderDeliverAfter, Value: []byte("0")}}}).FirstErr())
	r.sync()
}

func (r *rig) setOnSchedule(key, value string) {
	r.must(r.client.Admin().AlterConfigs(r.ctx(), client.TopicResource(schedule), client.SetConfig(key, value)))
}

func (r *rig) scheduleEntry() (e archive.Partition) {
	for _, t := range r.point().Topics {
		if t.Name == schedule {
			e = t.Partitions[0]
		}
	}
	return e
}

// delivers ends the pause, and expects t to get its first record.
func (r *rig) delivers() {
	r.setOnSchedule(protocol.SchedulePausedKey, "false")
	r.await("the delivery", func() bool { return r.read() == "0a" })
}

func TestScheduleWaitsForItsTopic(t *testing.T) {
	for _, compact := range []bool{false, true} {
		t.Run(fmt.Sprint("compact=", compact), func(t *testing.T) {
			r := newRig(t, 1, often)
			r.createSchedule("max.compaction.lag.ms=1")
			end := r.begin("other") // the delivery behind it cannot be archived
			r.setOnSchedule(protocol.SchedulePausedKey, "false")
			r.await("a point after the delivery", func() bool { e := r.scheduleEntry(); return e.End+e.Lag == 4 })
			if compact { // as in compactUnseen
				r.fail(".")
				r.awaitProblem("injected")
				r.setOnSchedule(protocol.BackupKey, "false")
				r.await("compaction", func() bool {
					c := got(kgo.NewClient(kgo.SeedBrokers(r.KafkaAddrs()...), kgo.ConsumeTopics(schedule)))
					defer c.Close()
					return c.PollRecords(r.ctx(), 1).Records()[0].Offset > 0
				})
				r.setOnSchedule(protocol.BackupKey, "true")
				r.store.Inject(nil)
				before := r.point().Number
				r.await("two points", func() bool { r.produce("more"); return r.point().Number > before+1 })
			}
			r.equal(r.scheduleEntry().End, "1")
			other := r.empty()
			r.must(other.restore(r.point(), backup.RestoreOptions{}))
			other.delivers()
			end(kgo.TryAbort)
			r.sync()
			r.equal(r.scheduleEntry().End, "4")
		})
	}
}

func TestUndeleteWithASchedule(t *testing.T) {
	for _, deleted := range [][]string{{"t"}, {"t", schedule}, {schedule}} {
		t.Run(fmt.Sprint(deleted), func(t *testing.T) {
			r := newRig(t, 2*len(deleted)-1) // one case has three brokers
			r.createSchedule()
			for _, name := range deleted {
				got(r.client.Admin().Kadm().DeleteTopic(r.ctx(), name))
				r.client.Kgo().PurgeTopicsFromClient(name)
				r.sync()
			}
			r.must(r.restore(r.point(), backup.RestoreOptions{}, deleted[0]))
			r.delivers()
		})
	}
}
