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

// TestLeftReplicaThatCannotBeRemoved: it is tried again.
func TestLeftReplicaThatCannotBeRemoved(t *testing.T) {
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

// TestReplicaLeftWhileItsBrokerWasDown: its folder is deleted when the group says that it is no
// member, and not before.
func TestReplicaLeftWhileItsBrokerWasDown(t *testing.T) {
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
		leader.mux.Handle(transport.MethodReplicaState, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
		n.start()
		c.ready()
		time.Sleep(2 * manager.AskInterval)
		if _, err := n.fs.Stat(n.folder(topic, 0)); err != nil {
			t.Errorf("its folder is gone before the group was asked: %v", err)
		}
		leader.mux.Handle(transport.MethodReplicaState, leader.states.Handler(leader.context))
		c.settledOn(topic, 1, 2, 4)
		if kept := n.quarantined(); kept != 0 {
			t.Errorf("%d folders are set aside", kept)
		}
		c.equal(topic, 0, 10, 1, 2, 4)
	})
}

// TestMemberThatTheMetadataForgotIsKept: the group still counts a replica that the metadata does
// not know. It may be all that a majority rests on.
func TestMemberThatTheMetadataForgotIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, 1)
		n := c.nodes[2]
		n.stop()
		l, err := log.Create(log.Options{FS: n.fs.Mount(), Dir: n.folder(topic, 0), Identity: log.Identity{Cluster: c.nodes[0].host.ClusterID(),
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

// TestLeftReplicaOfARecoveredPartitionIsKept: the partition is recovered while a folder waits for
// the word of a leader. It may have what the log that goes on lacks.
func TestLeftReplicaOfARecoveredPartitionIsKept(t *testing.T) {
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
		testutil.Eventually(t, "the folder to be found", func() bool { return manager.Inspect(n.host.reconciler).RemovedReplicas() == 1 })
		c.recovered(c.nodes[0], topic, raftutil.NoLeader, 2)
		testutil.Eventually(t, "the folder to be dealt with", func() bool { return manager.Inspect(n.host.reconciler).RemovedReplicas() == 0 })
		if kept := n.setAside(topic); kept != 1 {
			t.Errorf("%d folders are set aside, want 1", kept)
		}
	})
}

// TestReplicaOfAForgottenMoveIsKept: the metadata is recovered on a broker that has not heard of a
// move. The one with the only replica was cut off, runs on, and is sent a snapshot without it.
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
			return !datadir.IsAssigned(only.host.Meta().View(), only.id, transport.GroupID{Topic: topic.ID})
		})
		time.Sleep(2 * manager.AskInterval)
		if _, err := only.fs.Stat(only.folder(topic, 0)); err != nil {
			t.Errorf("the only copy is gone: %v", err)
		}
	})
}

// TestForgottenReplicaOutlivesARecovery: as above, and the partition is recovered too, from an old
// log. Recovered metadata uses indexes again: by them the forgotten replica came after that
// recovery, and has left since.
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
		testutil.Eventually(t, "the replica to be stopped", func() bool { return len(only.host.replicas.OfTopic(topic.ID)) == 0 })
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
		_, _, err := n.host.Meta().Change(n.cluster.Context(), &metadata.AllocateProducerIDs{Node: n.id, Count: 1})
		testutil.Must(n.cluster, err)
	}
}

// snapshotMetadata leaves a snapshot for those that are behind this node, and no entries.
func (n *hostNode) snapshotMetadata() {
	n.cluster.Helper()
	group := n.host.Meta().Raft()
	config := group.ReloadableConfig()
	config.TrailingLogs = 1
	testutil.Must(n.cluster, group.ReloadConfig(config))
	testutil.Must(n.cluster, group.Snapshot().Error())
}
