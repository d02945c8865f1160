package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// TestNobodyLeavesBeforeThatIsCommitted (docs/internals/raft.md#deleting-a-replica): the leader has
// written that a replica leaves, and the other one that stays cannot. Until a majority has it, the
// next leader may know nothing of it, and count on the replica: it must not be deleted.
func TestNobodyLeavesBeforeThatIsCommitted(t *testing.T) {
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
		now, _ := c.running().host.Meta().View().Topic(topic.ID)
		if _, err := leaves.fs.Stat(leaves.folder(topic, 0)); err != nil || now.Partitions[0].IsSettled() {
			t.Errorf("it has left (%t) and its folder is gone (%v), and a majority does not know it", now.Partitions[0].IsSettled(), err)
		}
		release()
		c.settledOn(topic, nodes[:2]...)
		c.produceMany(topic, 10, 15)
	})
}

// nodeOf is the node of a replica.
func nodeOf(p *replica.Replica) metadata.NodeID {
	for _, r := range p.Assignment() {
		if raftutil.ServerIDs([]metadata.Replica{r})[0] == p.ServerID() {
			return r.Node
		}
	}
	return raftutil.NoLeader
}

// TestLeftReplicaStaysUntilTheNodeCaughtUp (docs/internals/raft.md#deleting-a-replica): what a
// broker that starts has heard of the metadata so far says that its replica has left. It is removed
// only once this start knows what the metadata's leader knows.
func TestLeftReplicaStaysUntilTheNodeCaughtUp(t *testing.T) {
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
			now, ok := n.host.Meta().View().Topic(topic.ID)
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
