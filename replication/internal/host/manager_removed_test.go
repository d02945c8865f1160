package host

import (
	"errors"
	"io/fs"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/manager"
	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// The deletion of a removed replica is retried after it fails.
func TestRemovedReplicaThatCannotBeDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 5)
		n := c.nodes[2]
		fault := n.fs.Inject(crashfs.Fault{Op: crashfs.OpRemove, PathContains: "/topics/orders", Err: fs.ErrPermission, Repeat: true})
		c.reassign(topic, 1, 2)
		testutil.Eventually(t, "the replica to be closed", func() bool {
			_, runs := n.host.Partition(topic.ID, 0)
			return !runs
		})
		fault.Remove()
		c.settledOn(topic, 1, 2)
	})
}

// The directory is deleted when the group confirms that the replica is no longer a member, and not
// before.
func TestReplicaRemovedWhileItsBrokerWasDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, 1)
		n := c.nodes[2]
		n.stop()
		c.reassign(topic, 1, 2, 4)
		c.settledOn(topic, 1, 2, 4)
		leader := c.nodes[0].host
		leader.Mux.Handle(transport.MethodReplicaState, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
		n.start()
		c.ready()
		time.Sleep(2 * manager.AskInterval)
		if _, err := n.fs.Stat(n.folder(topic, 0)); err != nil {
			t.Errorf("its folder is gone before the group was asked: %v", err)
		}
		leader.Mux.Handle(transport.MethodReplicaState, leader.States.Handler(leader.context))
		c.settledOn(topic, 1, 2, 4)
		if kept := n.quarantined(); kept != 0 {
			t.Errorf("%d folders are set aside", kept)
		}
		c.equal(topic, 0, 10, 1, 2, 4)
	})
}

// The group still counts a replica that the metadata does not know. A majority may depend on it.
func TestMemberThatTheMetadataForgotIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, 1)
		n := c.nodes[2]
		n.stop()
		l, err := log.Create(log.Options{FS: n.fs.Mount(), Dir: n.folder(topic, 0), Identity: log.Identity{Cluster: c.nodes[0].host.Node.ClusterID(),
			Topic: topic.Name, TopicID: topic.ID, Incarnation: 7}})
		testutil.Must(t, err)
		testutil.Must(t, l.Close())
		id, group := transport.ServerID(3, 7), c.leader(topic, 0)
		testutil.Must(t, replica.Inspect(group).Raft().AddNonvoter(id, raft.ServerAddress(id), 0, 0).Error())
		n.start()
		c.ready()
		for range 2 * membership.DriftInterval / membership.StepInterval {
			_, err := n.fs.Stat(n.folder(topic, 0))
			if err != nil && slices.Contains(group.CommittedIDs(), id) {
				t.Fatalf("the folder of a member is gone: %v", err)
			}
			time.Sleep(membership.StepInterval)
		}
		c.settledOn(topic, 1, 2) // the leader puts the group right, and then it can go
	})
}

// The partition is recovered while a directory waits for a leader to confirm its removal. It may
// hold records that the surviving log lacks.
func TestRemovedReplicaOfARecoveredPartitionIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.holds(topic, 3, 10)
		n := c.nodes[2]
		n.stop()
		c.reassign(topic, 1, 2)
		c.settledOn(topic, 1, 2)
		c.nodes[1].stop()
		c.leaderless(c.nodes[0], topic)
		n.start()
		testutil.Eventually(t, "the folder to be found", func() bool { return manager.Inspect(n.host.Reconciler).RemovedReplicas() == 1 })
		c.recovered(c.nodes[0], topic, raftutil.NoLeader, 2)
		testutil.Eventually(t, "the folder to be dealt with", func() bool { return manager.Inspect(n.host.Reconciler).RemovedReplicas() == 0 })
		if kept := n.setAside(topic); kept != 1 {
			t.Errorf("%d folders are set aside, want 1", kept)
		}
	})
}

// The metadata is recovered on a broker that has not heard of a move. The broker with the only
// replica was partitioned away, keeps running, and receives a snapshot that does not list it.
func TestReplicaOfAForgottenMoveIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		topic := c.createOn("orders", 2)
		c.produceMany(topic, 0, 10)
		survivor, only := c.nodes[0], c.nodes[4]
		survivor.stop()
		c.reassign(topic, only.id)
		c.settledOn(topic, only.id)
		only.between(c.network.Cut, c.nodes[:4]...)
		for _, n := range c.nodes[1:4] {
			n.stop()
		}
		testutil.Must(t, survivor.recoverMetadata(2, 3, 4))
		survivor.start()
		survivor.lengthenMetadata(20) // beyond the end of the other log
		survivor.snapshotMetadata()
		c.network.RestoreAll()
		testutil.Eventually(t, "the move to be forgotten", func() bool {
			return !datadir.IsAssigned(only.host.Meta.View(), only.id, transport.GroupID{Topic: topic.ID})
		})
		time.Sleep(2 * manager.AskInterval)
		if _, err := only.fs.Stat(only.folder(topic, 0)); err != nil {
			t.Errorf("the only copy is gone: %v", err)
		}
	})
}

// As above, but the partition is recovered too, from an old log. Recovered metadata reuses indexes,
// by which the forgotten replica appears to have joined after that recovery and left since.
func TestForgottenReplicaOutlivesARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.equal(topic, 0, 10, 1, 2, 3)
		survivor, only := c.nodes[0], c.nodes[4]
		survivor.stop()
		only.lengthenMetadata(30)
		c.reassign(topic, only.id)
		c.settledOn(topic, only.id)
		c.produceMany(topic, 10, 20)
		only.between(c.network.Cut, c.nodes[:4]...)
		for _, n := range c.nodes[1:4] {
			n.stop()
		}
		testutil.Must(t, survivor.recoverMetadata(2, 3, 4))
		survivor.start()
		survivor.hasReplica(topic, 0)
		c.recovered(survivor, topic, raftutil.NoLeader, 2, 3)
		survivor.lengthenMetadata(50) // beyond the end of the other log
		c.reassign(topic, survivor.id)
		testutil.Eventually(t, "the heir to be alone", func() bool { return survivor.settledOn(topic, []metadata.NodeID{survivor.id}) })
		survivor.snapshotMetadata()
		c.network.RestoreAll()
		testutil.Eventually(t, "the replica to be stopped", func() bool { return len(only.host.Replicas.OfTopic(topic.ID)) == 0 })
		time.Sleep(2 * manager.AskInterval)
		if _, err := only.fs.Stat(only.folder(topic, 0)); err != nil && only.setAside(topic) == 0 {
			t.Errorf("the only copy of ten records is gone: %v", err)
		}
	})
}

// lengthenMetadata adds entries to the log of the metadata group.
func (n *hostNode) lengthenMetadata(entries int) {
	n.cluster.Helper()
	for range entries {
		_, _, err := n.host.Meta.Change(n.cluster.Context(), &metadata.AllocateProducerIDs{Node: n.id, Count: 1})
		testutil.Must(n.cluster, err)
	}
}

// snapshotMetadata compacts the metadata log, so that lagging nodes get a snapshot and no entries.
func (n *hostNode) snapshotMetadata() {
	n.cluster.Helper()
	group := n.host.Meta.Raft()
	config := group.ReloadableConfig()
	config.TrailingLogs = 1
	testutil.Must(n.cluster, group.ReloadConfig(config))
	testutil.Must(n.cluster, group.Snapshot().Error())
}

// The leader has written the removal of a replica, and the other remaining replica cannot. Until a
// majority has that entry, the next leader may not know it and may count on the replica, so it must
// not be deleted (docs/internals/raft.md#deleting-a-replica).
func TestReplicaStaysUntilItsRemovalIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.LongTimings)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		for node := metadata.NodeID(1); node <= 3; node++ {
			c.holds(topic, node, 10)
		}
		leader := c.leader(topic, 0)
		var nodes []metadata.NodeID // leader, one that stays, one that leaves
		for _, r := range append([]metadata.Replica{{Node: nodeOf(leader)}}, topic.Partitions[0].Replicas...) {
			if len(nodes) == 0 || r.Node != nodes[0] {
				nodes = append(nodes, r.Node)
			}
		}
		stays, leaves := c.nodes[nodes[1]-1], c.nodes[nodes[2]-1]
		release := testutil.Stall(t, stays.fs, "/topics/")
		c.reassign(topic, nodes[:2]...)
		testutil.Eventually(t, "the leader to have written it", func() bool {
			return len(replica.Inspect(leader).Raft().GetConfiguration().Configuration().Servers) == 2
		})
		<-time.After(10 * membership.StepInterval) // as often has the leader looked whether it is done
		now, _ := c.running().host.Meta.View().Topic(topic.ID)
		if _, err := leaves.fs.Stat(leaves.folder(topic, 0)); err != nil || now.Partitions[0].IsSettled() {
			t.Errorf("it has left (%t) and its folder is gone (%v), and a majority does not know it", now.Partitions[0].IsSettled(), err)
		}
		release()
		c.settledOn(topic, nodes[:2]...)
		c.produceMany(topic, 10, 15)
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
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 5)
		n := c.nodes[2]
		n.hasReplica(topic, 0)
		n.stop()
		var hear []func()
		for _, peer := range c.nodes[:2] {
			hear = append(hear, peer.deaf(transport.MethodReadIndex))
		}
		n.start()
		n.hasReplica(topic, 0)
		c.reassign(topic, 1, 2)
		testutil.Eventually(t, "the node to hear that its replica has left", func() bool {
			now, ok := n.host.Meta.View().Topic(topic.ID)
			return ok && now.Partitions[0].IsSettled() && len(now.Partitions[0].Replicas) == 2
		})
		n.reconciled()
		if _, err := n.fs.Stat(n.folder(topic, 0)); err != nil {
			t.Errorf("its folder is gone before the node caught up: %v", err)
		}
		for _, h := range hear {
			h()
		}
		c.settledOn(topic, 1, 2)
	})
}
