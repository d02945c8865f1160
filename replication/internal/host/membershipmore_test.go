package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// slowDisk makes each sync of a partition's files on a node take so long.
func (n *hostNode) slowDisk(d time.Duration) {
	n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "/topics/", Repeat: true, Do: func() { time.Sleep(d) }})
}

// TestSlowReplicaGetsItsVote: the disk of a new replica is slower than those of the others,
// and the partition is written to without a pause. At no moment does it hold all that is
// committed by then; it follows closely all the same, and the move comes to its end.
func TestSlowReplicaGetsItsVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic := c.createOn("orders", 1, 2, 3)
		for i, n := range c.nodes {
			n.slowDisk([]time.Duration{5, 5, 5, 23}[i] * time.Millisecond)
		}
		stop := c.load(topic, 0)
		c.reassign(topic, 1, 2, 4)
		c.settledOn(topic, 1, 2, 4)
		if _, err := stop(); err != nil {
			t.Errorf("an acknowledgement was lost: %v", err)
		}
	})
}

// TestReplicaThatFailedIsNoMajority: a replica is out of its group, and its broker runs.
// Nothing is written, so that it acknowledged all there is while it still could. The group
// is not cut down to two of which it is one: they would have no majority, and never would.
func TestReplicaThatFailedIsNoMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, 1)
		c.inSync(topic, 0)
		n := c.nodes[1]
		n.stop()
		testutil.Must(t, vfs.WriteFile(n.fs, n.folder(topic, 0)+"/manifest", []byte("nobody can read this")))
		n.start()
		testutil.Eventually(t, "the replica to be out of its group", func() bool { return n.host.ReplicaFailed(topic.ID, 0) != nil })
		time.Sleep(time.Second) // several times as long as an idle follower is left in peace
		c.reassign(topic, 1, 2)
		time.Sleep(10 * time.Second)
		c.produceMany(topic, 10, 20)
	})
}

// ledHere waits until a node leads the topic's first partition.
func (c *hosts) ledHere(topic *metadata.Topic, node metadata.NodeID) {
	c.Helper()
	testutil.Eventually(c.T, "the leader", func() bool {
		p, ok := c.nodes[node-1].host.Partition(topic.ID, 0)
		if ok && p.Leadership().Ready {
			return true
		}
		_ = c.nodes[node-1].move(topic, 0, node)
		return false
	})
}

// TestLeaderIsBackWithoutItsReplica: the leader's broker ends and starts again, so fast that
// nobody was elected in between; it has lost its folder, and a second replica its votes. The
// others know that this broker led, and that it is there. That is no leader: nothing may be
// replaced that may be the last copy, and the partition can be recovered.
func TestLeaderIsBackWithoutItsReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, 1)
		c.everywhereLedBy(topic, 0, 1)
		c.nodes[2].stop()
		c.produceMany(topic, 10, 20) // on the first two
		leader, voteless := c.nodes[0], c.nodes[1]
		c.holds(topic, voteless.id, 20)
		old := c.incarnation(topic, voteless.id)
		leader.die() // without a word
		leader.stop()
		voteless.stop()
		c.network.RestoreAll()
		leader.takeAway(topic, "folder")
		voteless.takeAway(topic, "votes")
		leader.start()
		voteless.start()
		c.nodes[2].start()
		time.Sleep(time.Minute)
		for _, n := range c.nodes {
			if info, known := n.host.Leader(topic.ID, 0); known {
				t.Errorf("node %d takes %d for the leader", n.id, info.Node)
			}
		}
		if c.incarnation(topic, voteless.id) != old || voteless.quarantined() > 0 {
			t.Error("a replica was replaced while there was no leader")
		}
		c.recovered(c.nodes[4], topic, raftutil.NoLeader)
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 20, 1, 2, 3)
	})
}

// TestLastCopyIsNotReplaced: a broker that has lost its votes knows who leads. That one ends,
// and is back without its replica, before anybody hears that from it.
func TestLastCopyIsNotReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 5, raftutil.Timings{Heartbeat: 5 * time.Second, Commit: testutil.QuickTimings.Commit})
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, 1)
		leader, voteless := c.nodes[0], c.nodes[1]
		c.holds(topic, voteless.id, 10)
		old := c.incarnation(topic, voteless.id)
		voteless.stop()
		voteless.takeAway(topic, "votes")
		c.nodes[2].stop() // what is left has no majority, and does not know it yet
		voteless.start()
		voteless.failedWith(topic, 0, replicaset.ErrLostReplica)
		testutil.Eventually(t, "it to know the leader", func() bool {
			info, known := voteless.host.Leader(topic.ID, 0)
			return known && info.Node == leader.id
		})
		leader.die()
		leader.stop()
		leader.takeAway(topic, "folder")
		c.network.RestoreAll()
		leader.start()
		leader.deaf(transport.MethodGossip)
		time.Sleep(time.Minute)
		if _, known := voteless.host.Leader(topic.ID, 0); !known {
			t.Error("it has heard that nobody leads")
		}
		if c.incarnation(topic, voteless.id) != old || voteless.quarantined() > 0 {
			t.Error("a replica was replaced while there was no leader")
		}
	})
}

// TestIdlePartitionMoves: nothing was written for long, and followers of an idle partition
// acknowledge something every few seconds only, with the clocks that brokers have.
func TestIdlePartitionMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 4, raftutil.Timings{})
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		time.Sleep(time.Minute)
		c.reassign(topic, 1, 2, 4)
		c.settledOn(topic, 1, 2, 4)
	})
}
