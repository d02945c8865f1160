package host_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/simdisk"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// setRoundTrip delays the links between a node and all others. A connection to that node then carries
// tcpWindow bytes in a round trip.
func setRoundTrip(c *hosttest.Cluster, node *hosttest.Node, roundTrip time.Duration, tcpWindow int) {
	far := transporttest.Host(hosttest.Address(node.ID))
	for _, other := range c.Nodes {
		near := transporttest.Host(hosttest.Address(other.ID))
		c.Network.Delay(near, far, roundTrip/2)
		c.Network.Delay(far, near, roundTrip/2)
		c.Network.Widen(near, far, tcpWindow/2)
	}
}

// produceSteadily proposes a batch at each interval, without waiting for the one before, until the
// returned function is called.
func produceSteadily(t *testing.T, leader *replica.Replica, batchBytes int, interval time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for value := uint64(0); ctx.Err() == nil; value++ {
			leader.Propose(ctx, hosttest.PaddedBatch(value, batchBytes), replica.Guard{})
			<-tick.C
		}
	})

	return func() {
		cancel()
		running.Wait()
	}
}

func TestRestartedFollowerCatchesUpUnderLoad(t *testing.T) {
	for _, roundTrip := range []time.Duration{2 * time.Millisecond, 40 * time.Millisecond} {
		t.Run(fmt.Sprint(roundTrip), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { restartUnderLoad(t, roundTrip) })
		})
	}
}

// restartUnderLoad stops a distant follower for a while, under 40 MB/s.
func restartUnderLoad(t *testing.T, roundTrip time.Duration) {
	const (
		absence    = 1500 * time.Millisecond
		batchBytes = 80_000
		interval   = 2 * time.Millisecond
		tcpWindow  = 4 << 20 // the most by Linux's defaults
	)

	c := hosttest.NewWithTimings(t, 3, testutil.SteadyTimings)
	topic := c.CreateOn("orders", 1, 2, 3)
	c.MoveLeaderTo(topic, 1)
	c.AwaitInSync(topic, 0)
	leader := c.Leader(topic, 0)

	// The leader has timed the link while the follower was still near.
	time.Sleep(time.Second)
	follower := c.Nodes[2]
	follower.Stop()
	setRoundTrip(c, follower, roundTrip, tcpWindow)
	simdisk.SlowSyncs(follower.FS, 3*time.Millisecond)
	defer produceSteadily(t, leader, batchBytes, interval)()

	time.Sleep(absence)
	follower.Start()
	returned := time.Now()

	// A follower that keeps up lacks what is written in a few round trips.
	inStep := int64((3*roundTrip + 20*time.Millisecond) / interval)
	for leader.FollowerLag() > inStep {
		if time.Since(returned) > 2*absence {
			t.Fatalf("after twice its absence, the follower lacks %d batches", leader.FollowerLag())
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Logf("caught up in %.2f times its absence", float64(time.Since(returned))/float64(absence))
}
