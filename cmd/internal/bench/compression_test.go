package bench

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestBatchThatIsReportedAfterTheRun(t *testing.T) {
	for name, test := range map[string]struct {
		delay time.Duration
		ratio float64
	}{
		"counts":                   {delay: maxReportWait / 2, ratio: 4},
		"is not awaited for hours": {delay: time.Hour, ratio: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRun(t.Context(), Config{})
				defer r.close()
				r.main, r.begin = &r.acknowledge, time.Now()

				time.Sleep(time.Second)
				r.sent.Add(10)
				r.records.Add(10)
				r.end(errDone)
				r.workers.Go(func() {
					time.Sleep(test.delay)
					batch := kgo.ProduceBatchMetrics{NumRecords: 10, UncompressedBytes: 400, CompressedBytes: 100}
					r.compression.OnProduceBatchWritten(kgo.BrokerMetadata{}, "orders", 0, batch)
				})

				got, err := r.watch(r.awaited)

				if err != nil || got.CompressionRatio != test.ratio {
					t.Errorf("the ratio is %v, want %v; error: %v", got.CompressionRatio, test.ratio, err)
				}
				if got.Seconds != 1 {
					t.Errorf("a run of one second took %v s", got.Seconds)
				}
			})
		})
	}
}
