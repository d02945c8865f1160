package replica

import (
	"testing"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/policies"
)

func TestSegmentSize(t *testing.T) {
	const mib, gib, tib = 1 << 20, 1 << 30, 1 << 40
	limited := func(bytes int64) policies.Topic {
		return policies.Topic{SegmentBytes: gib, Delete: true, Retention: log.Retention{Bytes: bytes}}
	}
	tiered := limited(-1)
	tiered.Local = &log.Retention{Bytes: 80 * mib}

	for name, tt := range map[string]struct {
		policy                policies.Topic
		logBytes, share, want int64
	}{
		"a large volume":            {limited(-1), 0, tib, gib},
		"an unknown volume":         {limited(-1), 0, 0, gib},
		"a small share":             {limited(-1), mib, 80 * mib, 10 * mib},
		"a log beyond its share":    {limited(-1), 800 * mib, 80 * mib, 100 * mib},
		"retention.bytes":           {limited(80 * mib), 0, tib, 10 * mib},
		"a tiny retention.bytes":    {limited(0), 0, tib, mib},
		"local.retention.bytes":     {tiered, 0, tib, 10 * mib},
		"a limit that does not act": {policies.Topic{SegmentBytes: gib}, 0, tib, gib},
		"a smaller segment.bytes":   {policies.Topic{SegmentBytes: 4096, Delete: true}, 0, mib, 4096},
	} {
		if got := fitToVolume(tt.policy.LargestSegment(), tt.logBytes, tt.share); got != tt.want {
			t.Errorf("%s: segments of %d bytes, want %d", name, got, tt.want)
		}
	}
}
