package manager_test

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/host/manager"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/placement/membership"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// The deletion of a removed replica is retried after it fails.
func TestRemovedReplicaThatCannotBeDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 5)
		n := c.Nodes[2]
		fault := n.FS.Inject(crashfs.Fault{Op: crashfs.OpRemove, PathContains: "/topics/orders", Err: fs.ErrPermission, Repeat: true})
		c.Reassign(topic, 1, 2)
		testutil.Eventually(t, "the replica to be closed", func() bool {
			_, runs := n.Host.Partition(topic.ID, 0)
			return !runs
		})
		fault.Remove()
		c.AwaitAssignment(topic, 1, 2)
	})
}

// The directory is deleted when the group confirms that the replica is no longer a member, and not
// before.
func TestReplicaRemovedWhileItsBrokerWasDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 4)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.MoveLeaderTo(topic, 1)
		n := c.Nodes[2]
		n.Stop()
		c.Reassign(topic, 1, 2, 4)
		c.AwaitAssignment(topic, 1, 2, 4)
		leader := c.Nodes[0].Host
		leader.Mux.Handle(transport.MethodReplicaState, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
		n.Start()
		c.AwaitReady()
		time.Sleep(2 * manager.AskInterval)
		if _, err := n.FS.Stat(n.ReplicaDir(topic, 0)); err != nil {
			t.Errorf("its folder is gone before the group was asked: %v", err)
		}
		leader.Mux.Handle(transport.MethodReplicaState, leader.States.Handler(t.Context()))
		c.AwaitAssignment(topic, 1, 2, 4)
		if kept := n.Quarantined(); kept != 0 {
			t.Errorf("%d folders are set aside", kept)
		}
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 4)
	})
}

// The group still counts a replica that the metadata does not know. A majority may depend on it.
func TestMemberThatTheMetadataForgotIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1, 2)
		c.ProduceMany(topic, 0, 10)
		c.MoveLeaderTo(topic, 1)
		n := c.Nodes[2]
		n.Stop()
		l, err := log.Create(log.Options{FS: n.FS.Mount(), Dir: n.ReplicaDir(topic, 0), Identity: log.Identity{Cluster: c.Nodes[0].Host.Node.ClusterID(),
			Topic: topic.Name, TopicID: topic.ID, Incarnation: 7}})
		testutil.Must(t, err)
		testutil.Must(t, l.Close())
		id, group := raftgroup.ServerID(3, 7), c.Leader(topic, 0)
		testutil.Must(t, replica.Inspect(group).Raft().AddNonvoter(id, raft.ServerAddress(id), 0, 0).Error())
		n.Start()
		c.AwaitReady()
		for range 2 * membership.DriftInterval / timing.Step {
			_, err := n.FS.Stat(n.ReplicaDir(topic, 0))
			if err != nil && slices.Contains(group.CommittedIDs(), id) {
				t.Fatalf("the folder of a member is gone: %v", err)
			}
			time.Sleep(timing.Step)
		}
		c.AwaitAssignment(topic, 1, 2) // the leader puts the group right, and then it can go
	})
}

// The partition is recovered while a directory waits for a leader to confirm its removal. It may
// hold records that the surviving log lacks.
func TestRemovedReplicaOfARecoveredPartitionIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.AwaitRecords(topic, 3, 10)
		n := c.Nodes[2]
		n.Stop()
		c.Reassign(topic, 1, 2)
		c.AwaitAssignment(topic, 1, 2)
		c.Nodes[1].Stop()
		c.AwaitLeaderless(c.Nodes[0], topic)
		n.Start()
		testutil.Eventually(t, "the folder to be found", func() bool { return manager.Inspect(n.Host.Reconciler).RemovedReplicas() == 1 })
		c.MustRecover(c.Nodes[0], topic, raftutil.NoLeader, 2)
		testutil.Eventually(t, "the folder to be dealt with", func() bool { return manager.Inspect(n.Host.Reconciler).RemovedReplicas() == 0 })
		if kept := n.QuarantinedOf(topic); kept != 1 {
			t.Errorf("%d folders are set aside, want 1", kept)
		}
	})
}

// The metadata is recovered on a broker that has not heard of a move. The broker with the only
// replica was partitioned away, keeps running, and receives a snapshot that does not list it.
func TestReplicaOfAForgottenMoveIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		topic := c.CreateOn("orders", 2)
		c.ProduceMany(topic, 0, 10)
		survivor, only := c.Nodes[0], c.Nodes[4]
		survivor.Stop()
		c.Reassign(topic, only.ID)
		c.AwaitAssignment(topic, only.ID)
		only.ChangeLinks(c.Network.Cut, c.Nodes[:4]...)
		for _, n := range c.Nodes[1:4] {
			n.Stop()
		}
		testutil.Must(t, survivor.RecoverMetadata(2, 3, 4))
		survivor.Start()
		survivor.LengthenMetadata(20) // beyond the end of the other log
		survivor.SnapshotMetadata()
		c.Network.RestoreAll()
		testutil.Eventually(t, "the move to be forgotten", func() bool {
			return !datadir.IsAssigned(only.Host.Meta.View(), only.ID, transport.GroupID{Topic: topic.ID})
		})
		time.Sleep(2 * manager.AskInterval)
		if _, err := only.FS.Stat(only.ReplicaDir(topic, 0)); err != nil {
			t.Errorf("the only copy is gone: %v", err)
		}
	})
}

// As above, but the partition is recovered too, from an old log. Recovered metadata reuses indexes,
// by which the forgotten replica appears to have joined after that recovery and left since.
func TestForgottenReplicaOutlivesARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
		survivor, only := c.Nodes[0], c.Nodes[4]
		survivor.Stop()
		only.LengthenMetadata(30)
		c.Reassign(topic, only.ID)
		c.AwaitAssignment(topic, only.ID)
		c.ProduceMany(topic, 10, 20)
		only.ChangeLinks(c.Network.Cut, c.Nodes[:4]...)
		for _, n := range c.Nodes[1:4] {
			n.Stop()
		}
		testutil.Must(t, survivor.RecoverMetadata(2, 3, 4))
		survivor.Start()
		survivor.AwaitReplica(topic, 0)
		c.MustRecover(survivor, topic, raftutil.NoLeader, 2, 3)
		survivor.LengthenMetadata(50) // beyond the end of the other log
		c.Reassign(topic, survivor.ID)
		testutil.Eventually(t, "the heir to be alone", func() bool { return survivor.HasAssignment(topic, []metadata.NodeID{survivor.ID}) })
		survivor.SnapshotMetadata()
		c.Network.RestoreAll()
		testutil.Eventually(t, "the replica to be stopped", func() bool { return len(only.Host.Replicas.OfTopic(topic.ID)) == 0 })
		time.Sleep(2 * manager.AskInterval)
		if _, err := only.FS.Stat(only.ReplicaDir(topic, 0)); err != nil && only.QuarantinedOf(topic) == 0 {
			t.Errorf("the only copy of ten records is gone: %v", err)
		}
	})
}

// The leader has written the removal of a replica, and the other remaining replicas cannot. Until a
// majority has that entry, the next leader may not know it and may count on the replica, so it must
// not be deleted (docs/internals/raft.md#deleting-a-replica).
func TestReplicaStaysUntilItsRemovalIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 4, testutil.LongTimings)
		topic := c.CreateOn("orders", 1, 2, 3, 4)
		c.ProduceMany(topic, 0, 10)
		for node := metadata.NodeID(1); node <= 4; node++ {
			c.AwaitRecords(topic, node, 10)
		}
		leader := c.Leader(topic, 0)
		var nodes []metadata.NodeID // leader, two that stay, one that leaves
		for _, r := range append([]metadata.Replica{{Node: nodeOf(leader)}}, topic.Partitions[0].Replicas...) {
			if len(nodes) == 0 || r.Node != nodes[0] {
				nodes = append(nodes, r.Node)
			}
		}
		leaves := c.Nodes[nodes[3]-1]
		releaseSecond := testutil.Stall(t, c.Nodes[nodes[1]-1].FS, "/topics/")
		releaseThird := testutil.Stall(t, c.Nodes[nodes[2]-1].FS, "/topics/")
		c.Reassign(topic, nodes[:3]...)
		testutil.Eventually(t, "the leader to have written it", func() bool {
			return len(replica.Inspect(leader).Raft().GetConfiguration().Configuration().Servers) == 3
		})
		<-time.After(10 * timing.Step) // as often has the leader looked whether it is done
		now, _ := c.Running().Host.Meta.View().Topic(topic.ID)
		if _, err := leaves.FS.Stat(leaves.ReplicaDir(topic, 0)); err != nil || now.Partitions[0].IsSettled() {
			t.Errorf("it has left (%t) and its folder is gone (%v), and a majority does not know it", now.Partitions[0].IsSettled(), err)
		}
		releaseSecond()
		releaseThird()
		c.AwaitAssignment(topic, nodes[:3]...)
		c.ProduceMany(topic, 10, 15)
	})
}

// nodeOf returns the node of a replica.
func nodeOf(p *replica.Replica) metadata.NodeID {
	for _, r := range p.Assignment() {
		if raftutil.ServerIDs([]metadata.Replica{r})[0] == p.ServerID() {
			return r.Node
		}
	}
	return raftutil.NoLeader
}

// The part of the metadata that a starting broker has seen says that its replica was removed. The
// replica is deleted only once this start has caught up with the metadata leader
// (docs/internals/raft.md#deleting-a-replica).
func TestRemovedReplicaStaysUntilTheNodeCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 5)
		n := c.Nodes[2]
		n.AwaitReplica(topic, 0)
		n.Stop()
		var hear []func()
		for _, peer := range c.Nodes[:2] {
			hear = append(hear, peer.RejectMethod(transport.MethodReadIndex))
		}
		n.Start()
		n.AwaitReplica(topic, 0)
		c.Reassign(topic, 1, 2)
		testutil.Eventually(t, "the node to hear that its replica has left", func() bool {
			now, ok := n.Host.Meta.View().Topic(topic.ID)
			return ok && now.Partitions[0].IsSettled() && len(now.Partitions[0].Replicas) == 2
		})
		n.AwaitReconcile()
		if _, err := n.FS.Stat(n.ReplicaDir(topic, 0)); err != nil {
			t.Errorf("its folder is gone before the node caught up: %v", err)
		}
		for _, h := range hear {
			h()
		}
		c.AwaitAssignment(topic, 1, 2)
	})
}

// A file system that ignores case lists the replicas of orders under Orders, if that topic came first.
func TestRemovedReplicaListedInAnotherCase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 5)
		c.MoveLeaderTo(topic, 1)
		n := c.Nodes[2]
		n.Stop()
		c.Reassign(topic, 1, 2)
		c.AwaitAssignment(topic, 1, 2)

		// The test's disk tells case apart, so a second directory stands for the other spelling.
		testutil.Must(t, n.FS.MkdirAll(strings.Replace(n.ReplicaDir(topic, 0), "orders", "Orders", 1)))
		n.Start()
		c.AwaitReady()
		if kept := n.Quarantined(); kept != 0 {
			t.Errorf("%d folders are set aside", kept)
		}
	})
}
