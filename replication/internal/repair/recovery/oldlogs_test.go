package recovery_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/repair/recovery"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// givenUpDisks returns a cluster whose metadata was recovered on broker 1, which has 10 records.
// Brokers 2 and 3 were given up, and have come back with 20.
func givenUpDisks(t *testing.T) (*hosttest.Cluster, *metadata.Topic) {
	c := hosttest.New(t, 3)
	topic := c.CreateOn("orders", 1, 2, 3)
	c.ProduceMany(topic, 0, 10)
	c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)

	survivor, givenUp := c.Nodes[0], c.Nodes[1:]
	survivor.Stop()
	c.ProduceMany(topic, 10, 20)
	c.AwaitEqualLogs(topic, 0, 20, 2, 3)
	for _, n := range givenUp {
		n.Stop()
	}

	testutil.Must(t, survivor.RecoverMetadata(2, 3))
	survivor.Start()
	survivor.AwaitReplica(topic, 0)
	for _, n := range givenUp {
		n.Start()
		n.AwaitFailure(topic, 0, replicastore.ErrOldLog)
	}
	return c, topic
}

// plan returns what a node knows of the replicas of partition 0, once all their brokers answer.
func plan(t *testing.T, at *hosttest.Node, topic *metadata.Topic) (found *recovery.Candidates) {
	t.Helper()
	testutil.Eventually(t, "all brokers to answer", func() bool {
		var err error
		found, err = at.Host.Recovery.Candidates(t.Context(), topic.ID, 0)
		if err != nil {
			return false
		}
		for _, r := range found.Replicas {
			if !r.Up {
				return false
			}
		}
		return true
	})
	return found
}

// delayReport makes a node report its log of the topic late. Only that report changes the directory.
func delayReport(n *hosttest.Node, topic *metadata.Topic, delay time.Duration) {
	n.FS.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: n.ReplicaDir(topic, 0), Do: func() { time.Sleep(delay) }})
}

func TestLongestLogIsOnAGivenUpDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := givenUpDisks(t)
		want := map[metadata.NodeID]segment.Offset{1: 10, 2: 20, 3: 20}
		for _, at := range c.Nodes {
			found := plan(t, at, topic)
			for _, r := range found.Replicas {
				if !r.Known || r.End != want[r.Node] || r.OldLog != (r.Node != 1) {
					t.Errorf("broker %d shows %+v, want a log that ends at %d", at.ID, r, want[r.Node])
				}
			}
			if best, _ := found.Best(); best.Node != 2 {
				t.Errorf("broker %d would take the log of broker %d", at.ID, best.Node)
			}
		}
		if _, err := c.Recover(c.Nodes[0], topic, raftutil.NoLeader); !errors.Is(err, recovery.ErrMayRun) {
			t.Fatalf("recovered while processes may run on copies of the old disks: %v", err)
		}

		// The log that was shown is used, although the other two are reported long before it.
		delayReport(c.Nodes[1], topic, 7*time.Second)
		c.MustRecover(c.Nodes[0], topic, raftutil.NoLeader, 2, 3)
		now, _ := c.Nodes[0].Host.Meta.View().Topic(topic.ID)
		if now.Partitions[0].Recovery.Survivor != topic.Partitions[0].Replicas[1].Incarnation {
			t.Error("the log of broker 2 was not taken")
		}
		c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
	})
}

func TestShorterLogCanBeChosen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := givenUpDisks(t)
		c.MustRecover(c.Nodes[0], topic, 1, 2, 3)
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
	})
}

// The log that the plan takes is not reported in time. No shorter one is taken in its place.
func TestRecoveryWaitsForTheLogOfItsPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := givenUpDisks(t)
		plan(t, c.Nodes[0], topic)
		for _, n := range c.Nodes[1:] {
			delayReport(n, topic, testutil.Timeout+time.Second)
		}

		if _, err := c.Recover(c.Nodes[0], topic, raftutil.NoLeader, 2, 3); !errors.Is(err, recovery.ErrRecoveryWaits) {
			t.Fatalf("the recovery did not wait: %v", err)
		}
		c.MustRecover(c.Nodes[0], topic, raftutil.NoLeader, 2, 3)
		c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
	})
}

// A recovery also works if the brokers do not say beforehand where their logs end.
func TestOldLogWithAnUnknownEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := givenUpDisks(t)
		for _, n := range c.Nodes[1:] {
			answer := n.Host.States.Handler(t.Context())
			n.Host.Mux.Handle(transport.MethodReplicaState, func(r *transport.Request) {
				if _, _, err := raftutil.DecodeGroupAndNode(r.Body); err != nil {
					r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
					return
				}
				answer(r)
			})
			delayReport(n, topic, time.Second)
		}

		for _, r := range plan(t, c.Nodes[0], topic).Replicas[1:] {
			if r.Known || !r.OldLog {
				t.Errorf("%+v is shown, want an old log with an unknown end", r)
			}
		}
		c.MustRecover(c.Nodes[0], topic, raftutil.NoLeader, 2, 3)
		c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
	})
}

// reset makes a stopped node a new incarnation, and starts it.
func reset(n *hosttest.Node, topic *metadata.Topic) {
	n.Cluster.Helper()
	testutil.Must(n.Cluster, hosttest.ResetNode(n.FS, "/data", n.ID))
	n.Start()
	n.AwaitFailure(topic, 0, replicastore.ErrOldLog)
}

func TestOnlyLogIsOnAResetDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, topic := hosttest.StoppedNode(t)
		reset(n, topic)
		n.Cluster.MustRecover(n.Cluster.Nodes[0], topic, raftutil.NoLeader, n.ID)
		n.Cluster.AwaitEqualLogs(topic, 0, 5, n.ID)
	})
}

// Broker 2 has 20 records from before a recovery. The partition has 12 since, which are its history.
func TestLogFromBeforeARecoveryLoses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
		heir, stale, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		heir.Stop()
		c.ProduceMany(topic, 10, 20)
		stale.Stop()
		third.Stop()

		heir.Start()
		c.MustRecover(heir, topic, raftutil.NoLeader, 2, 3)
		c.ProduceMany(topic, 10, 12)
		third.Start()
		c.AwaitEqualLogs(topic, 0, 12, 1, 3)
		c.AwaitReady()

		// Without the heir the partition has no leader, so the stale log stays in place.
		heir.Stop()
		c.AwaitLeaderless(third, topic)
		reset(stale, topic)

		found, err := third.Host.Recovery.Candidates(t.Context(), topic.ID, 0)
		testutil.Must(t, err)
		if best, _ := found.Best(); best.Node != third.ID || found.Replicas[1].End != 20 {
			t.Errorf("the plan takes broker %d of %+v", best.Node, found.Replicas)
		}
		c.MustRecover(third, topic, raftutil.NoLeader, 1, 2)
		c.AwaitEqualLogs(topic, 0, 12, 2, 3)
	})
}
