package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// slowDisk delays each sync of a partition's files on a node.
func (n *hostNode) slowDisk(d time.Duration) {
	n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "/topics/", Repeat: true, Do: func() { time.Sleep(d) }})
}

// A new replica's disk is slower than the others, and the partition is written without a pause. The
// replica never holds everything that is committed at that moment, but follows closely, and the
// move completes.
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

// A replica has failed while its broker runs. Nothing is being written, so it has acknowledged
// everything. The group must not shrink to two members that include it, because they would never
// have a majority.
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

// The leader's broker restarts so fast that there is no election in between. It has lost its
// directory, and a second replica its votes. The others know that this broker led and that it is
// up, but that does not make it a leader: no possible last copy may be replaced, and the partition
// can be recovered.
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
			if info, known := n.host.Leaders.Leader(topic.ID, 0); known {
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

// A broker that has lost its votes knows the leader. That leader restarts without its replica
// before it can tell the others.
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
			info, known := voteless.host.Leaders.Leader(topic.ID, 0)
			return known && info.Node == leader.id
		})
		leader.die()
		leader.stop()
		leader.takeAway(topic, "folder")
		c.network.RestoreAll()
		leader.start()
		leader.deaf(transport.MethodGossip)
		time.Sleep(time.Minute)
		if _, known := voteless.host.Leaders.Leader(topic.ID, 0); !known {
			t.Error("it has heard that nobody leads")
		}
		if c.incarnation(topic, voteless.id) != old || voteless.quarantined() > 0 {
			t.Error("a replica was replaced while there was no leader")
		}
	})
}

// Nothing was written for a long time. With production timings, the followers of an idle partition
// respond only every few seconds.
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

// A move is canceled while the entry that removes a replica waits for a slow disk. In the end the
// group has that replica.
func TestMoveIsCancelledWhileItIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, 1)
		c.inSync(topic, 0)
		c.nodes[0].slowDisk(time.Second)
		c.reassign(topic, 1, 2)
		time.Sleep(100 * time.Millisecond)
		c.reassign(topic)
		time.Sleep(5 * time.Second)
		c.settledOn(topic, 1, 2, 3)
	})
}

// A leader that missed the latest metadata change has removed one replica and added another, while
// the partition counts as settled. The next check corrects that, and the partition can be moved.
func TestDriftedGroupIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, 1)
		leader := replica.Inspect(c.leader(topic, 0)).Raft()
		stranger := transport.ServerID(4, 4)
		testutil.Must(t, leader.RemoveServer(raftutil.ServerIDs(topic.Partitions[0].Replicas)[2], 0, 0).Error(),
			leader.AddNonvoter(stranger, raft.ServerAddress(stranger), 0, 0).Error())
		time.Sleep(2 * membership.DriftInterval)
		c.settledOn(topic, 1, 2, 3)
		c.produceMany(topic, 10, 20)
		c.reassign(topic, 1, 2, 4)
		c.settledOn(topic, 1, 2, 4)
		c.holds(topic, 4, 20)
	})
}

// The leader has to leave, and its preferred successor is too slow to take over while the partition
// is being written. Another replica takes over.
func TestLeavingLeaderSkipsASlowSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic := c.createOn("orders", 1, 2, 3)
		c.ledHere(topic, 1)
		for i, n := range c.nodes {
			n.slowDisk([]time.Duration{20, 20, 20, 300}[i] * time.Millisecond)
		}
		stop := c.load(topic, 0)
		c.reassign(topic, 4, 2, 3)
		c.settledOn(topic, 4, 2, 3)
		if _, err := stop(); err != nil {
			t.Errorf("an acknowledgement was lost: %v", err)
		}
	})
}

// between cuts or restores the links between a node and others, in both directions.
func (n *hostNode) between(change func(from, to string), others ...*hostNode) {
	for _, other := range others {
		a, b := transporttest.Host(hostAddress(n.id)), transporttest.Host(hostAddress(other.id))
		change(a, b)
		change(b, a)
	}
}

// Two brokers cannot reach the metadata leader while a move is canceled, and one of them becomes
// the partition's leader. It must not continue the move, because the other deletes its replica as
// soon as it learns that the replica has left.
func TestLeaderThatMissedACancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		id, _ := c.nodes[0].host.Meta.Leader()
		controller, first, behind, target := c.nodes[id-1], c.nodes[id%5], c.nodes[(id+1)%5], c.nodes[(id+2)%5]
		topic := c.createOn("orders", first.id, behind.id)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, first.id)
		target.between(c.network.Cut, first, behind)
		c.reassign(topic, target.id)
		target.hasReplica(topic, 0)
		testutil.Eventually(t, "the move to be known", func() bool { return countUnsettled(behind.host.Meta.View()) == 1 })
		controller.between(c.network.Cut, behind, target)
		meta := controller.host.Meta
		now, _ := meta.View().Topic(topic.ID)
		back, _ := meta.View().CancelReassignment(now, 0)
		_, _, err := meta.Change(t.Context(), back)
		testutil.Must(t, err)
		testutil.Eventually(t, "the move to be taken back", func() bool { return countUnsettled(meta.View()) == 0 })
		testutil.Eventually(t, "the other leader", func() bool { return first.host.MoveLeader(t.Context(), topic.ID, 0, behind.id) == nil })
		target.between(c.network.Restore, first, behind)
		time.Sleep(membership.DriftInterval) // time for all steps
		c.produceMany(topic, 10, 20)
		c.network.RestoreAll()
		c.settledOn(topic, first.id, behind.id)
		c.equal(topic, 0, 20, first.id, behind.id)
	})
}

// A leader is partitioned from its group, which continues under another leader. After the move is
// canceled, the members that the old leader knows equal the target. If it reported that, the only
// voter would be deleted.
func TestDeposedLeaderReportsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 5, testutil.LongTimings)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		id, _ := c.nodes[0].host.Meta.Leader()
		old, next, third, target := c.nodes[id%5], c.nodes[(id+1)%5], c.nodes[(id+2)%5], c.nodes[(id+3)%5]
		topic := c.createOn("orders", old.id, next.id, third.id)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, old.id)
		c.equal(topic, 0, 10, old.id, next.id, third.id)
		old.between(c.network.Cut, target)
		old.between(c.network.Drop, next, third)
		testutil.Must(t, replica.Inspect(partitionOn(t, next, topic)).Transport().Campaign(t.Context()))
		c.reassign(topic, target.id)
		only := partitionOn(t, target, topic)
		testutil.Eventually(t, "the new replica to be alone", func() bool { return len(only.CommittedIDs()) == 1 })
		c.reassign(topic, old.id, next.id, third.id)
		time.Sleep(membership.DriftInterval)
		c.network.RestoreAll()
		c.settledOn(topic, old.id, next.id, third.id)
		c.equal(topic, 0, 10, old.id, next.id, third.id)
	})
}

// M5: a leader changes no members before an entry of its own term is committed. Otherwise its
// change and one of its predecessor could both find a majority.
func TestNoChangeBeforeTheFirstCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.LongTimings)
		topic := c.createOn("orders", 1, 2)
		c.produceMany(topic, 0, 5)
		c.ledHere(topic, 1)
		c.equal(topic, 0, 5, 1, 2)
		p := partitionOn(t, c.nodes[1], topic)
		before := p.Log().ConfigurationIndex()
		c.nodes[0].fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "/topics/", Do: func() { time.Sleep(time.Second) }})
		p.StartElection(func() {})
		testutil.Eventually(t, "the election", func() bool { return p.Leadership().Leader })
		c.reassign(topic, 1, 2, 3)
		time.Sleep(2 * membership.StepInterval) // virtual
		members, committed := p.Membership()
		if !committed {
			t.Fatal("the new leader does not know that the configuration is committed")
		}
		err := members.AddNonvoter(transport.ServerID(9, 9))
		if p.Leadership().Ready {
			t.Fatal("the leader is ready without its follower")
		}
		if err == nil || p.Log().ConfigurationIndex() != before {
			t.Errorf("the members were changed (%v)", err)
		}
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 5, 1, 2, 3)
	})
}
