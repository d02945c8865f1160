package host_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// idleCommit is raft's own time to tell an idle follower what is committed: far longer
// than any of these tests may take.
const idleCommit = time.Minute

// withSlowCommits runs a test in virtual time on a cluster with a topic of which every
// replica knows everything.
func withSlowCommits(t *testing.T, test func(c *hosttest.Cluster, topic *metadata.Topic)) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{Heartbeat: time.Second, Commit: idleCommit})
		topic := c.Create("events", 3)
		for p := range topic.Partitions {
			c.Produce(topic, int32(p), 1)
			for _, n := range c.Nodes {
				knows(n, topic, int32(p), 1)
			}
		}
		test(c, topic)
	})
}

// knows waits until the node's replica knows of records that they are committed, and
// returns how long that took.
func knows(n *hosttest.Node, topic *metadata.Topic, p int32, records int) time.Duration {
	n.Cluster.Helper()
	began := time.Now()
	n.AwaitReplica(topic, p)
	testutil.Eventually(n.Cluster.T, "the high watermark", func() bool {
		r, ok := n.Host.Partition(topic.ID, p)
		return ok && int(r.Log().HighWatermark()) == records
	})
	return time.Since(began)
}

// follower is a node that does not lead the first partition.
func follower(c *hosttest.Cluster, topic *metadata.Topic) *hosttest.Node {
	c.Helper()
	leader := c.Leader(topic, 0)
	for _, n := range c.Nodes {
		if r, ok := n.Host.Partition(topic.ID, 0); ok && r != leader {
			return n
		}
	}
	c.Fatal("no follower")
	return nil
}

// TestFollowerHearsOfCommitsAfterARestart: no entry is on its way that would tell it.
func TestFollowerHearsOfCommitsAfterARestart(t *testing.T) {
	withSlowCommits(t, func(c *hosttest.Cluster, topic *metadata.Topic) {
		n := follower(c, topic)
		n.Stop()
		n.Start()
		if took := knows(n, topic, 0, 1); took > 2*time.Second {
			t.Errorf("the restarted follower knows what is committed after %v", took)
		}
	})
}

// TestFollowerReturnsAfterAMinute: it has what was written meanwhile 200 ms after it
// runs again. For that it must have heard of its registration with the metadata too.
func TestFollowerReturnsAfterAMinute(t *testing.T) {
	withSlowCommits(t, func(c *hosttest.Cluster, topic *metadata.Topic) {
		n := follower(c, topic)
		n.Stop()
		c.Produce(topic, 0, 2)
		time.Sleep(time.Minute)
		n.Start()
		if took := knows(n, topic, 0, 2); took > 200*time.Millisecond {
			t.Errorf("entries after %v", took)
		}
	})
}

// countInSync is how many replicas of the first partition are in sync, as all brokers say.
func countInSync(c *hosttest.Cluster, topic *metadata.Topic) int {
	info, _ := c.Running().Host.Leaders.Leader(topic.ID, 0)
	return len(info.InSync)
}

// TestIdleFollowersAreInSync: the followers of an idle partition stay in sync, and one
// that was away is in sync as soon as it is back, also where raft has nothing to say to it.
func TestIdleFollowersAreInSync(t *testing.T) {
	withSlowCommits(t, func(c *hosttest.Cluster, topic *metadata.Topic) {
		time.Sleep(time.Minute / 2)
		if got := countInSync(c, topic); got != 3 {
			t.Fatalf("in sync after half a minute in which nothing happened: %d replicas", got)
		}
		n := follower(c, topic)
		n.Stop()
		testutil.Eventually(t, "the follower to be missed", func() bool { return countInSync(c, topic) == 2 })
		time.Sleep(2 * progress.InSyncLag)
		n.Start()
		knows(n, topic, 0, 1)
		began := time.Now()
		testutil.Eventually(t, "the follower to be in sync", func() bool { return countInSync(c, topic) == 3 })
		if took := time.Since(began); took > 200*time.Millisecond {
			t.Errorf("in sync %v after it knew everything", took)
		}
	})
}
