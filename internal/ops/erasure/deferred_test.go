package erasure_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/client/millracetest"
	. "github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/timeutil"
)

// checksOften has the brokers look for deferred orders that are due.
var checksOften = millracetest.Setting("log.retention.check.interval.ms", "50")

func (f *fixture) set(topic, key, value string) {
	f.t.Helper()
	results, err := f.client.Admin().Kadm().AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	f.check(err)
	f.check(results[0].Err)
}

// awaitClean waits until an erasure's tombstones are gone too.
func (f *fixture) awaitClean(plan *Plan) {
	f.t.Helper()
	for {
		status, err := f.eraser.Status(f.ctx, plan.Done.Erasure)
		f.check(err)
		if status.IsClean() {
			return
		}
		timeutil.Sleep(f.ctx, Pause)
	}
}

func TestTombstonesAreErasedAfterTheirRetention(t *testing.T) {
	f := start(t, checksOften)
	f.CreateTopic("t.compacted", 1, "cleanup.policy=compact")
	f.CreateTopic("t.keyed", 1, "millrace.keyed=true")
	topics := []string{"t.compacted", "t.keyed"}
	for _, topic := range topics {
		f.put(topic, "a", "secret")
		f.put(topic, "b", "stays")
	}

	plan := f.plan(f.byKeys("t.*", "a"))
	f.carryOut(plan)

	status, err := f.eraser.Status(f.ctx, plan.Done.Erasure)
	f.check(err)
	tomorrow := plan.Began().UTC().Add(24 * time.Hour).Format("2006-01-")
	if expiring := status.Holders; status.IsClean() || len(expiring) != 1 || !strings.Contains(expiring[0].State, "until "+tomorrow) {
		t.Errorf("with tombstones, the status is %+v", status)
	}

	// Offset 3 has the marker, without which the log would end in an empty batch.
	f.put("t.keyed", "a", "later")
	for _, topic := range topics {
		if !slices.Contains(f.stored(topic), "2:a=") {
			t.Errorf("%s lacks its tombstone", topic)
		}
		f.set(topic, protocol.DeleteRetentionKey, "1")
	}

	f.awaitClean(plan)
	f.wantStored("t.compacted", "1:b=stays")
	f.wantStored("t.keyed", "1:b=stays", "4:a=later")
}

func TestATombstoneAfterALaterValueStays(t *testing.T) {
	f := start(t)
	f.CreateTopic("t", 1, "cleanup.policy=compact")
	f.put("t", "a", "secret")

	plan := f.plan(f.byKeys("t", "a"))
	f.check(plan.WriteTombstones(f.ctx))
	f.put("t", "a", "later")
	f.put("t", "a", "")
	f.put("t", "b", "")

	got, err := plan.DeferredOffsets(f.ctx)
	f.check(err)
	if !slices.Equal(got, []int64{1}) {
		t.Errorf("the deferred order has the offsets %v, want only that of the erasure's tombstone", got)
	}
}

func TestAScheduleLosesTheIDsThatHaveOnlyChosenRecords(t *testing.T) {
	const schedule = protocol.SchedulePrefix + "t"
	f := start(t, checksOften)
	f.createScheduled("t")
	f.set(schedule, protocol.DeleteRetentionKey, "1")

	f.schedule("t", "delivered-to-ada", "ada", "secret", time.Millisecond)
	f.Read("t", 1)
	f.schedule("t", "pending-for-ada", "ada", "secret", time.Hour)
	f.schedule("t", "shared", "bob", "replaced", time.Hour)
	f.schedule("t", "shared", "ada", "secret", time.Hour)
	f.put(schedule, "ada", "")

	plan := f.plan(f.byKeys("t", "ada"))
	f.carryOut(plan)
	f.awaitClean(plan)

	left := strings.Join(f.stored(schedule), " ") + " "
	if strings.Contains(left, "ada") || !strings.Contains(left, "shared=replaced") || !strings.Contains(left, "shared= ") {
		t.Errorf("the schedule has %q, want nothing of ada, and the shared id with its tombstone", left)
	}
	f.wantPending("t")
}
