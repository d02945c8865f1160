package produce

import (
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/metrics"
)

func TestWhichBatchesGetLZ4(t *testing.T) {
	const zstd, lz4, gzip = segment.CodecZstd, segment.CodecLZ4, segment.CodecGzip
	named := map[string]string{"millrace.compression": "zstd"}
	for name, row := range map[string]struct {
		broker, topic map[string]string
		sent          segment.Codec
		want          [3]segment.Codec // of a tiny batch, a larger one, and that under overload
		fallbacks     int64
	}{
		"by default":           {want: [3]segment.Codec{lz4, zstd, lz4}, fallbacks: 1},
		"named for the topic":  {topic: named, want: [3]segment.Codec{zstd, zstd, zstd}},
		"named for the broker": {broker: named, want: [3]segment.Codec{zstd, zstd, zstd}},
		"compression.type":     {topic: map[string]string{"compression.type": "zstd"}, want: [3]segment.Codec{zstd, zstd, zstd}},
		"never inflated":       {topic: map[string]string{"millrace.fetch.inflate": "never"}, want: [3]segment.Codec{zstd, zstd, zstd}},
		"sent compressed":      {sent: gzip, want: [3]segment.Codec{gzip, gzip, gzip}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, 1, row.broker)
			n.Topic(t, "t", 1, row.topic)
			w := apitest.Dial(t, n.Addr)
			for i, plain := range [][]byte{apitest.ZeroBatch(1000), apitest.ProseBatch(), apitest.ProseBatch()} {
				if i == 2 {
					for range 2 {
						n.handler.overload.compressed(1, time.Now().Add(time.Hour), time.Now().Add(2*time.Hour), 1)
					}
				}
				sent, _, _ := segment.Compress(plain, row.sent)
				w.Request(t, apitest.ProduceRequest("t", 0, sent))
				if h, _ := segment.DecodeHeader(n.Cluster.Replica("t", 0).Records.Stored()[i]); h.Attributes.Codec() != row.want[i] {
					t.Errorf("batch %d is stored as %v, want %v", i, h.Attributes.Codec(), row.want[i])
				}
			}
			if got := n.handler.meter.(*metrics.Meters).Fallbacks(); got != row.fallbacks {
				t.Errorf("%d fallbacks were counted", got)
			}
		})
	}
}

func TestFallbackFollowsTheLoad(t *testing.T) {
	const ms, size = time.Millisecond, 1 << 20
	var o overload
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
		{"too much for zstd", 20_000, ms, 3 * ms, 19_000, 19_950},
		{"the load falls", 100, 12 * ms, 3 * ms, 0, 60},
		{"and stays low", 1000, 12 * ms, 3 * ms, 0, 0},
	} {
		fell := 0
		for range step.batches {
			took := step.gap
			if o.fallsBack(size, now) {
				fell++
			} else {
				o.compressed(size, now, now.Add(step.zstd), 1)
				took = max(took, step.zstd)
			}
			now = now.Add(took)
		}
		if fell < step.least || fell > step.most {
			t.Errorf("%s: %d batches fell back, want %d to %d", step.name, fell, step.least, step.most)
		}
	}
}
