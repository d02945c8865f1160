package bench

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maxReportWait bounds the wait for the sizes of a run's last batches.
const maxReportWait = time.Second

// compression is a hook of franz-go that adds up the sizes of batches.
type compression struct {
	uncompressedBytes atomic.Int64
	compressedBytes   atomic.Int64
	writtenRecords    atomic.Int64
}

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten.
func (c *compression) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	c.uncompressedBytes.Add(int64(m.UncompressedBytes))
	c.compressedBytes.Add(int64(m.CompressedBytes))
	c.writtenRecords.Add(int64(m.NumRecords)) // last, since finalRatio waits for it
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (c *compression) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	c.uncompressedBytes.Add(int64(m.UncompressedBytes))
	c.compressedBytes.Add(int64(m.CompressedBytes))
}

// ratio returns the compression ratio of the batches so far, or 1 if there are none.
func (c *compression) ratio() float64 {
	return float64(max(c.uncompressedBytes.Load(), 1)) / float64(max(c.compressedBytes.Load(), 1))
}

// finalRatio returns the ratio once it covers so many written records. franz-go reports a written
// batch from a goroutine of its own, which may run after Flush has returned.
func (c *compression) finalRatio(written int64) float64 {
	deadline := time.Now().Add(maxReportWait)
	for c.writtenRecords.Load() < written && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond)
	}
	return c.ratio()
}
