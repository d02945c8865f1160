package membership_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/placement/membership"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

// slowDisk delays each sync of a partition's files on a node.
func slowDisk(n *hosttest.Node, d time.Duration) {
	n.FS.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "/topics/", Repeat: true, Do: func() { time.Sleep(d) }})
}

// A new replica's disk is slower than the others, and the partition is written without a pause. The
// replica never holds everything that is committed at that moment, but follows closely, and the
// move completes.
func TestSlowReplicaGetsItsVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 4)
		topic := c.CreateOn("orders", 1, 2, 3)
		for i, n := range c.Nodes {
			slowDisk(n, []time.Duration{5, 5, 5, 23}[i]*time.Millisecond)
		}
		stop := c.Load(topic, 0)
		c.Reassign(topic, 1, 2, 4)
		c.AwaitAssignment(topic, 1, 2, 4)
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
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.MoveLeaderTo(topic, 1)
		c.AwaitInSync(topic, 0)
		n := c.Nodes[1]
		n.Stop()
		testutil.Must(t, vfs.WriteFile(n.FS, n.ReplicaDir(topic, 0)+"/manifest", []byte("nobody can read this")))
		n.Start()
		testutil.Eventually(t, "the replica to be out of its group", func() bool { return n.Host.ReplicaFailed(topic.ID, 0) != nil })
		time.Sleep(time.Second) // several times as long as an idle follower is left in peace
		c.Reassign(topic, 1, 2)
		time.Sleep(10 * time.Second)
		c.ProduceMany(topic, 10, 20)
	})
}

// The leader's broker restarts so fast that there is no election in between. It has lost its
// directory, and a second replica its votes. The others know that this broker led and that it is
// up, but that does not make it a leader: no possible last copy may be replaced, and the partition
// can be recovered.
func TestLeaderIsBackWithoutItsReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.MoveLeaderTo(topic, 1)
		c.AwaitLedBy(topic, 0, 1)
		c.Nodes[2].Stop()
		c.ProduceMany(topic, 10, 20) // on the first two
		leader, voteless := c.Nodes[0], c.Nodes[1]
		c.AwaitRecords(topic, voteless.ID, 20)
		old := c.Incarnation(topic, voteless.ID)
		leader.Kill() // without a word
		leader.Stop()
		voteless.Stop()
		c.Network.RestoreAll()
		leader.RemoveFiles(topic, "folder")
		voteless.RemoveFiles(topic, "votes")
		leader.Start()
		voteless.Start()
		c.Nodes[2].Start()
		time.Sleep(time.Minute)
		for _, n := range c.Nodes {
			if info, known := n.Host.Leaders.Leader(topic.ID, 0); known {
				t.Errorf("node %d takes %d for the leader", n.ID, info.Node)
			}
		}
		if c.Incarnation(topic, voteless.ID) != old || voteless.Quarantined() > 0 {
			t.Error("a replica was replaced while there was no leader")
		}
		c.MustRecover(c.Nodes[4], topic, raftutil.NoLeader)
		c.AwaitAssignment(topic, 1, 2, 3)
		c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
	})
}

// A broker that has lost its votes knows the leader. That leader restarts without its replica
// before it can tell the others.
func TestLastCopyIsNotReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 5, raftutil.Timings{Heartbeat: 5 * time.Second, Commit: testutil.QuickTimings.Commit})
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.MoveLeaderTo(topic, 1)
		leader, voteless := c.Nodes[0], c.Nodes[1]
		c.AwaitRecords(topic, voteless.ID, 10)
		old := c.Incarnation(topic, voteless.ID)
		voteless.Stop()
		voteless.RemoveFiles(topic, "votes")
		c.Nodes[2].Stop() // what is left has no majority, and does not know it yet
		voteless.Start()
		voteless.AwaitFailure(topic, 0, replicaset.ErrLostReplica)
		testutil.Eventually(t, "it to know the leader", func() bool {
			info, known := voteless.Host.Leaders.Leader(topic.ID, 0)
			return known && info.Node == leader.ID
		})
		leader.Kill()
		leader.Stop()
		leader.RemoveFiles(topic, "folder")
		c.Network.RestoreAll()
		leader.Start()
		leader.RejectMethod(transport.MethodGossip)
		time.Sleep(time.Minute)
		if _, known := voteless.Host.Leaders.Leader(topic.ID, 0); !known {
			t.Error("it has heard that nobody leads")
		}
		if c.Incarnation(topic, voteless.ID) != old || voteless.Quarantined() > 0 {
			t.Error("a replica was replaced while there was no leader")
		}
	})
}

// Nothing was written for a long time. With production timings, the followers of an idle partition
// respond only every few seconds.
func TestIdlePartitionMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 4, raftutil.Timings{})
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		time.Sleep(time.Minute)
		c.Reassign(topic, 1, 2, 4)
		c.AwaitAssignment(topic, 1, 2, 4)
	})
}

// A move is canceled while the entry that removes a replica waits for a slow disk. In the end the
// group has that replica.
func TestMoveIsCancelledWhileItIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.MoveLeaderTo(topic, 1)
		c.AwaitInSync(topic, 0)
		slowDisk(c.Nodes[0], time.Second)
		c.Reassign(topic, 1, 2)
		time.Sleep(100 * time.Millisecond)
		c.Reassign(topic)
		time.Sleep(5 * time.Second)
		c.AwaitAssignment(topic, 1, 2, 3)
	})
}

// A leader that missed the latest metadata change has removed one replica and added another, while
// the partition counts as settled. The next check corrects that, and the partition can be moved.
func TestDriftedGroupIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 4)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.MoveLeaderTo(topic, 1)
		leader := replica.Inspect(c.Leader(topic, 0)).Raft()
		stranger := raftgroup.ServerID(4, 4)
		testutil.Must(t, leader.RemoveServer(raftutil.ServerIDs(topic.Partitions[0].Replicas)[2], 0, 0).Error(),
			leader.AddNonvoter(stranger, raft.ServerAddress(stranger), 0, 0).Error())
		time.Sleep(2 * membership.DriftInterval)
		c.AwaitAssignment(topic, 1, 2, 3)
		c.ProduceMany(topic, 10, 20)
		c.Reassign(topic, 1, 2, 4)
		c.AwaitAssignment(topic, 1, 2, 4)
		c.AwaitRecords(topic, 4, 20)
	})
}

// The leader has to leave, and its preferred successor is too slow to take over while the partition
// is being written. Another replica takes over.
func TestLeavingLeaderSkipsASlowSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 4)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.MoveLeaderTo(topic, 1)
		for i, n := range c.Nodes {
			slowDisk(n, []time.Duration{20, 20, 20, 300}[i]*time.Millisecond)
		}
		stop := c.Load(topic, 0)
		c.Reassign(topic, 4, 2, 3)
		c.AwaitAssignment(topic, 4, 2, 3)
		if _, err := stop(); err != nil {
			t.Errorf("an acknowledgement was lost: %v", err)
		}
	})
}

// Two brokers cannot reach the metadata leader while a move is canceled, and one of them becomes
// the partition's leader. It must not continue the move, because the other deletes its replica as
// soon as it learns that the replica has left.
func TestLeaderThatMissedACancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		id, _ := c.Nodes[0].Host.Meta.Leader()
		controller, first, behind, target := c.Nodes[id-1], c.Nodes[id%5], c.Nodes[(id+1)%5], c.Nodes[(id+2)%5]
		topic := c.CreateOn("orders", first.ID, behind.ID)
		c.ProduceMany(topic, 0, 10)
		c.MoveLeaderTo(topic, first.ID)
		target.ChangeLinks(c.Network.Cut, first, behind)
		c.Reassign(topic, target.ID)
		target.AwaitReplica(topic, 0)
		testutil.Eventually(t, "the move to be known", func() bool { return hosttest.CountUnsettled(behind.Host.Meta.View()) == 1 })
		controller.ChangeLinks(c.Network.Cut, behind, target)
		meta := controller.Host.Meta
		now, _ := meta.View().Topic(topic.ID)
		back, _ := meta.View().CancelReassignment(now, 0)
		_, _, err := meta.Change(t.Context(), back)
		testutil.Must(t, err)
		testutil.Eventually(t, "the move to be taken back", func() bool { return hosttest.CountUnsettled(meta.View()) == 0 })
		testutil.Eventually(t, "the other leader", func() bool { return first.Host.MoveLeader(t.Context(), topic.ID, 0, behind.ID) == nil })
		target.ChangeLinks(c.Network.Restore, first, behind)
		time.Sleep(membership.DriftInterval) // time for all steps
		c.ProduceMany(topic, 10, 20)
		c.Network.RestoreAll()
		c.AwaitAssignment(topic, first.ID, behind.ID)
		c.AwaitEqualLogs(topic, 0, 20, first.ID, behind.ID)
	})
}

// A leader is partitioned from its group, which continues under another leader. After the move is
// canceled, the members that the old leader knows equal the target. If it reported that, the only
// voter would be deleted.
func TestDeposedLeaderReportsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 5, testutil.LongTimings)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		id, _ := c.Nodes[0].Host.Meta.Leader()
		old, next, third, target := c.Nodes[id%5], c.Nodes[(id+1)%5], c.Nodes[(id+2)%5], c.Nodes[(id+3)%5]
		topic := c.CreateOn("orders", old.ID, next.ID, third.ID)
		c.ProduceMany(topic, 0, 10)
		c.MoveLeaderTo(topic, old.ID)
		c.AwaitEqualLogs(topic, 0, 10, old.ID, next.ID, third.ID)
		old.ChangeLinks(c.Network.Cut, target)
		old.ChangeLinks(c.Network.Drop, next, third)
		testutil.Must(t, replica.Inspect(hosttest.PartitionOn(t, next, topic)).Transport().Campaign(t.Context()))
		c.Reassign(topic, target.ID)
		only := hosttest.PartitionOn(t, target, topic)
		testutil.Eventually(t, "the new replica to be alone", func() bool { return len(only.CommittedIDs()) == 1 })
		c.Reassign(topic, old.ID, next.ID, third.ID)
		time.Sleep(membership.DriftInterval)
		c.Network.RestoreAll()
		c.AwaitAssignment(topic, old.ID, next.ID, third.ID)
		c.AwaitEqualLogs(topic, 0, 10, old.ID, next.ID, third.ID)
	})
}

// M5: a leader changes no members before an entry of its own term is committed. Otherwise its
// change and one of its predecessor could both find a majority.
func TestNoChangeBeforeTheFirstCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.LongTimings)
		topic := c.CreateOn("orders", 1, 2)
		c.ProduceMany(topic, 0, 5)
		c.MoveLeaderTo(topic, 1)
		c.AwaitEqualLogs(topic, 0, 5, 1, 2)
		p := hosttest.PartitionOn(t, c.Nodes[1], topic)
		before := p.Log().ConfigurationIndex()
		c.Nodes[0].FS.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "/topics/", Do: func() { time.Sleep(time.Second) }})
		p.StartElection(func() {})
		testutil.Eventually(t, "the election", func() bool { return p.Leadership().Leader })
		c.Reassign(topic, 1, 2, 3)
		time.Sleep(2 * timing.Step) // virtual
		members, committed := p.Membership()
		if !committed {
			t.Fatal("the new leader does not know that the configuration is committed")
		}
		err := members.AddNonvoter(raftgroup.ServerID(9, 9))
		if p.Leadership().Ready {
			t.Fatal("the leader is ready without its follower")
		}
		if err == nil || p.Log().ConfigurationIndex() != before {
			t.Errorf("the members were changed (%v)", err)
		}
		c.AwaitAssignment(topic, 1, 2, 3)
		c.AwaitEqualLogs(topic, 0, 5, 1, 2, 3)
	})
}
