package configs

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// TestPolicyOf: a topic's value, then the broker's, strongest unit first, then Kafka's
// default; nothing ever expires from an internal topic.
func TestPolicyOf(t *testing.T) {
	const week, month = 7 * 24 * time.Hour, 30 * 24 * time.Hour
	for name, tt := range map[string]struct {
		topic, broker map[string]string
		internal      bool
		want          policies.Topic
	}{
		"defaults": {want: policies.Topic{SegmentBytes: 1 << 30, SegmentAge: week, Delete: true, ReaderWait: month, Retention: log.Retention{Age: week, Bytes: -1}}},
		"topic": {
			topic:  map[string]string{"retention.ms": "5", "retention.bytes": "6", "segment.ms": "7", "segment.bytes": "2097152"},
			broker: map[string]string{"log.retention.ms": "1", "log.retention.bytes": "2", "log.roll.ms": "3", "log.segment.bytes": "1048576"},
			want: policies.Topic{SegmentBytes: 2 << 20, SegmentAge: 7 * time.Millisecond, Delete: true,
				Retention: log.Retention{Age: 5 * time.Millisecond, Bytes: 6}},
		},
		"broker": {
			broker: map[string]string{"log.retention.minutes": "1", "log.retention.hours": "2", "log.retention.bytes": "2", "log.roll.hours": "3", "log.segment.bytes": "1048576"},
			want: policies.Topic{SegmentBytes: 1 << 20, SegmentAge: 3 * time.Hour, Delete: true,
				Retention: log.Retention{Age: time.Minute, Bytes: 2}},
		},
		"for ever": {
			topic: map[string]string{"retention.ms": "-1", "segment.ms": maxLong},
			want:  policies.Topic{SegmentBytes: 1 << 30, Delete: true, Retention: log.Retention{Age: -1, Bytes: -1}},
		},
		"nothing": {
			topic: map[string]string{"retention.ms": "0", "retention.bytes": "0"},
			want:  policies.Topic{SegmentBytes: 1 << 30, SegmentAge: week, Delete: true, Retention: log.Retention{}},
		},
		"compact": {
			broker: map[string]string{"log.cleanup.policy": "compact"},
			want:   policies.Topic{SegmentBytes: 1 << 30, SegmentAge: week, Retention: log.Retention{Age: week, Bytes: -1}},
		},
		"internal": {
			topic: map[string]string{"cleanup.policy": "delete"}, internal: true,
			want: policies.Topic{SegmentBytes: 1 << 30, SegmentAge: week, Retention: log.Retention{Age: week, Bytes: -1}},
		},
		"replicated": {
			topic: map[string]string{"millrace.durability": "replicated"},
			want: policies.Topic{SegmentBytes: 1 << 30, SegmentAge: week, Delete: true, FlushInterval: time.Second, ReaderWait: month,
				Retention: log.Retention{Age: week, Bytes: -1}},
		},
		"replicated, flushed": {
			topic:  map[string]string{"millrace.durability": "replicated"},
			broker: map[string]string{"log.flush.interval.ms": "50"},
			want: policies.Topic{SegmentBytes: 1 << 30, SegmentAge: week, Delete: true, FlushInterval: 50 * time.Millisecond, ReaderWait: month,
				Retention: log.Retention{Age: week, Bytes: -1}},
		},
		"replicated, flushed at once": {
			topic: map[string]string{"millrace.durability": "replicated", "flush.ms": "0"},
			want:  policies.Topic{SegmentBytes: 1 << 30, SegmentAge: week, Delete: true, ReaderWait: month, Retention: log.Retention{Age: week, Bytes: -1}},
		},
		"replicated, internal": {
			topic: map[string]string{"millrace.durability": "replicated"}, internal: true,
			want: policies.Topic{SegmentBytes: 1 << 30, SegmentAge: week, Retention: log.Retention{Age: week, Bytes: -1}},
		},
	} {
		settings, err := NewBroker(tt.broker)
		if err != nil {
			t.Fatal(err)
		}
		got := settings.Policy(&metadata.Topic{Configs: tt.topic, Internal: tt.internal})
		// TestCompactionPolicy has these, since a compaction takes its times for tombstones from the policy.
		got.Compaction = nil
		got.Tombstones = policies.TombstoneWait{}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
