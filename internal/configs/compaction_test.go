package configs

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
)

func TestCompactionPolicy(t *testing.T) {
	type keys = map[string]string
	for name, tt := range map[string]struct {
		topic, broker     keys
		internal, deletes bool
		want              *log.Compaction
	}{
		"delete": {deletes: true},
		"empty":  {topic: keys{"cleanup.policy": ""}},
		"both": {topic: keys{"cleanup.policy": "compact, delete", "retention.ms": "4000"}, deletes: true,
			want: &log.Compaction{DirtyRatio: 0.5, DeleteRetention: 24 * time.Hour, ReaderWait: rules.ReaderWait, MergeBytes: 1 << 30, MergeSpan: time.Second}},
		"a chosen day": {topic: keys{"cleanup.policy": "compact", "delete.retention.ms": "86400000"},
			want: &log.Compaction{DirtyRatio: 0.5, DeleteRetention: 24 * time.Hour, MergeBytes: 1 << 30}},
		"broker": {broker: keys{"log.cleanup.policy": "compact", "log.cleaner.min.cleanable.ratio": "0.1", "log.cleaner.delete.retention.ms": maxLong,
			"log.cleaner.min.compaction.lag.ms": "1000", "log.cleaner.max.compaction.lag.ms": "60000"},
			want: &log.Compaction{DirtyRatio: 0.1, MinLag: time.Second, MaxLag: time.Minute, DeleteRetention: forever * time.Millisecond, MergeBytes: 1 << 30}},
		"internal": {topic: keys{"delete.retention.ms": "0"}, internal: true,
			want: &log.Compaction{DirtyRatio: 0.5, DeleteRetention: time.Hour, MergeBytes: 1 << 30, RollBytes: internalRollBytes}},
	} {
		settings, err := NewBroker(tt.broker)
		if err != nil {
			t.Fatal(err)
		}
		got := settings.Policy(&metadata.Topic{Configs: tt.topic, Internal: tt.internal})
		if diff := cmp.Diff(tt.want, got.Compaction); diff != "" || got.Delete != tt.deletes {
			t.Errorf("%s: deletes %v %s", name, got.Delete, diff)
		}
	}
}

// To ignore these would remove records that the operator wants kept.
func TestCompactionCanBeTurnedOff(t *testing.T) {
	compacted := map[string]string{"cleanup.policy": "compact"}
	for setting, want := range map[[2]string]bool{{"log.cleaner.enable", "false"}: false, {"log.cleaner.threads", "0"}: false, {"log.cleaner.threads", "4"}: true} {
		s, err := NewBroker(map[string]string{setting[0]: setting[1]})
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Policy(&metadata.Topic{Configs: compacted}).Compaction != nil; got != want {
			t.Errorf("%v: compaction is %v", setting, got)
		}
		if s.Policy(&metadata.Topic{Configs: compacted, Internal: true}).Compaction == nil {
			t.Errorf("%v: an internal topic is not compacted", setting)
		}
	}
}

func TestCleanerThreads(t *testing.T) {
	for set, want := range map[string]int{"1": 1, "4": 4, "1000": 16} {
		broker, err := NewBroker(map[string]string{"log.cleaner.threads": set})
		if err != nil {
			t.Fatal(err)
		}
		if got := broker.Cleaner().Threads; got != want {
			t.Errorf("log.cleaner.threads=%s gives %d threads, want %d", set, got, want)
		}
	}
}

func TestRecordsWithoutAKeyStayFromTheirLevelOn(t *testing.T) {
	c := startBrokers(t, nil)
	topic := &metadata.Topic{Configs: map[string]string{protocol.CleanupPolicyKey: "compact"}}
	drops := func() bool { return c.all[0].Policy(c.state.View(), topic).Compaction.DropsKeyless }
	if !drops() {
		t.Error("the broker keeps records that a replica on an earlier release removes")
	}

	c.apply(&metadata.SetLevel{Level: metadata.SafeDefaultsLevel})
	c.apply(&metadata.ConfirmLevel{Node: 1, Incarnation: 1, Level: metadata.SafeDefaultsLevel})
	if drops() {
		t.Error("the broker still removes records without a key")
	}
}
