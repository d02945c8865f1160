package host_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/network/copyrate"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// rebuildRate copies a partition to an empty broker that is 40 ms away, with no producers, and returns the
// bytes a second. setRate is the operator's rate, or 0.
func rebuildRate(t *testing.T, segmentBytes, setRate int64) (rate float64) {
	const (
		batches    = 400
		batchBytes = 250_000
	)

	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 2, testutil.SteadyTimings)
		c.Policy = func(*metadata.Topic) policies.Topic { return policies.Topic{SegmentBytes: segmentBytes} }
		setRoundTrip(c, c.Nodes[1], 40*time.Millisecond, 64<<20)
		for _, n := range c.Nodes {
			n.Stop()
			testutil.Must(t, n.TryStart(func(config *host.Config) {
				config.CopyRates = func(*metadata.View) (give, take int64) { return setRate, setRate }
			}))
		}
		c.AwaitReady()

		topic := c.CreateOn("orders", 1)
		leader := c.Leader(topic, 0)
		for value := range uint64(batches) {
			_, err := testutil.Await(t.Context(), leader.Propose(t.Context(), hosttest.PaddedBatch(value, batchBytes), replica.Guard{}))
			testutil.Must(t, err)
		}
		time.Sleep(5 * copyrate.Period)

		c.Reassign(topic, 1, 2)
		copied := hosttest.PartitionOn(t, c.Nodes[1], topic)
		arrived := func() int64 { return max(copied.SnapshotBytes(), copied.Log().Size()) }

		// The first and the last part of a copy take some round trips, however large it is.
		testutil.Eventually(t, "a fifth of the copy", func() bool { return arrived() > batches*batchBytes/5 })
		begun, before := time.Now(), arrived()
		testutil.Eventually(t, "most of the copy", func() bool { return arrived() > batches*batchBytes*4/5 })
		rate = float64(arrived()-before) / time.Since(begun).Seconds()

		c.AwaitRecords(topic, 2, batches)
	})

	t.Logf("%.0f MB/s", rate/1e6)
	return rate
}

func TestRebuildRate(t *testing.T) {
	for name, segmentBytes := range map[string]int64{"as files": 16 << 20, "as entries": 1 << 30} {
		t.Run(name+" fills a long link", func(t *testing.T) {
			rate := rebuildRate(t, segmentBytes, 0)
			if rate < 250e6 {
				t.Errorf("%.0f MB/s, and a window in each round trip would be 400", rate/1e6)
			}
		})

		t.Run(name+" keeps to the operator's rate", func(t *testing.T) {
			const setRate = 20e6
			rate := rebuildRate(t, segmentBytes, setRate)
			if rate < 0.9*setRate || rate > 1.05*setRate {
				t.Errorf("%.1f MB/s, want %.1f", rate/1e6, setRate/1e6)
			}
		})
	}
}
