package produce

import (
	"bytes"
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/metrics"
)

func TestWhichBatchesGetTheQuickLevel(t *testing.T) {
	named := map[string]string{"millrace.compression": "zstd"}
	for name, row := range map[string]struct {
		broker, topic map[string]string
		sent          segment.Codec
		quick         [3]bool // a tiny batch, a larger one, and that under overload
		fallbacks     int64
	}{
		"by default":           {quick: [3]bool{true, false, true}, fallbacks: 1},
		"named for the topic":  {topic: named},
		"named for the broker": {broker: named},
		"compression.type":     {topic: map[string]string{"compression.type": "zstd"}},
		"sent compressed":      {sent: segment.CodecGzip},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, 1, row.broker)
			n.Topic(t, "t", 1, row.topic)
			w := apitest.Dial(t, n.Addr)
			for i, plain := range [][]byte{apitest.ZeroBatch(1000), apitest.ProseBatch(), apitest.ProseBatch()} {
				if i == 2 {
					n.handler.backlog.mu.Lock()
					n.handler.backlog.drained = time.Now().Add(time.Hour)
					n.handler.backlog.mu.Unlock()
				}
				sent, _, _ := segment.Compress(plain, row.sent)
				w.Request(t, apitest.ProduceRequest("t", 0, sent))
				quick, _ := segment.Recode(plain, segment.CodecZstd, quickLevel, 1<<20)
				if got := bytes.HasSuffix(n.Cluster.Replica("t", 0).Records.Stored()[i], quick[segment.HeaderSize:]); got != row.quick[i] {
					t.Errorf("batch %d has the quick level: %v", i, got)
				}
			}
			if got := n.handler.meter.(*metrics.Meters).Fallbacks(); got != row.fallbacks {
				t.Errorf("%d fallbacks were counted", got)
			}
		})
	}
}

func TestFallbackFollowsTheLoad(t *testing.T) {
	const ms = time.Millisecond
	var b backlog
	now := time.Unix(1, 0)
	for _, step := range []struct {
		name        string
		batches     int
		gap, zstd   time.Duration // between batches at least, and to compress one
		least, most int           // batches that fall back
	}{
		{"a moderate load", 1000, 12 * ms, 3 * ms, 0, 0},
		{"the process stalls", 1, 12 * ms, 500 * ms, 0, 0},
		{"the same load", 1000, 12 * ms, 3 * ms, 0, 0},
		{"a burst", 20, ms, 3 * ms, 0, 0},
		{"too much for zstd", 20_000, 4 * ms, 3 * ms, 19_950, 19_990},
		{"the load falls", 100, 12 * ms, 3 * ms, 1, 30},
		{"and stays low", 1000, 12 * ms, 3 * ms, 0, 0},
	} {
		fell := 0
		for range step.batches {
			took, quick := step.zstd, b.tooLong(now)
			if quick {
				took /= quickGain
				fell++
			}
			b.add(now, now.Add(took), quick, 1)
			now = now.Add(max(took, step.gap))
		}
		if fell < step.least || fell > step.most {
			t.Errorf("%s: %d batches fell back, want %d to %d", step.name, fell, step.least, step.most)
		}
	}
}
