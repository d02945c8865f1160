package host

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestLostWhileItLeads: the folder of a leader is removed under load. The next segment
// cannot be made in it, which is no fault of the disk: the replica alone stops, others lead,
// and it is replaced.
func TestLostWhileItLeads(t *testing.T) {
	c := newHosts(t, 3)
	c.policy = func(*metadata.Topic) replica.Policy { return replica.Policy{SegmentBytes: 4 << 10} }
	for _, n := range c.nodes {
		n.stop()
		n.start()
	}
	c.ready()
	topic := c.createOn("orders", 1, 2, 3)
	c.produceMany(topic, 0, 10)
	leader := c.leader(topic, 0)
	node, _, err := transport.ParseServerID(leader.ServerID())
	testutil.Must(t, err)
	n := c.nodes[node-1]
	old := c.incarnation(topic, node)
	testutil.Must(t, n.fs.RemoveAll(n.folder(topic, 0)))
	next := uint64(10)
	for c.incarnation(topic, node) == old {
		c.produceMany(topic, next, next+10)
		next += 10
	}
	c.produceMany(topic, next, next+10)
	c.settledOn(topic, 1, 2, 3)
	c.equal(topic, 0, next+10, 1, 2, 3)
	if n.logs.Has("storage failed") {
		t.Error("the broker ended for it")
	}
}

// TestNewReplicaCountsForNothing: neither the lost replica, whatever it acknowledged a
// moment ago, nor the new one, which cannot be made yet, is in sync; and the group keeps
// its voters meanwhile.
func TestNewReplicaCountsForNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newQuickHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		var n *hostNode
		for _, follower := range c.nodes {
			follower.hasReplica(topic, 0)
			if p, _ := follower.host.Partition(topic.ID, 0); !p.Leadership().Leader {
				n = follower
			}
		}
		old := c.incarnation(topic, n.id)
		full := n.fs.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: "/topics/orders", Err: vfs.ErrNoSpace, Repeat: true})
		testutil.Must(t, n.fs.RemoveAll(n.folder(topic, 0)))
		testutil.Eventually(t, "another replica", func() bool { return c.incarnation(topic, n.id) != old })
		testutil.Eventually(t, "the leader to know of it", func() bool {
			p := c.leader(topic, 0)
			on, _ := p.ReplicaOn(n.id)
			return on.Incarnation == c.incarnation(topic, n.id)
		})
		p := c.leader(topic, 0)
		if in := p.InSyncNodes(func(metadata.NodeID) bool { return true }); slices.Contains(in, n.id) {
			t.Errorf("in sync: %v, node %d lost its replica", in, n.id)
		}
		c.produceMany(topic, 10, 20)
		if servers := replica.Inspect(c.leader(topic, 0)).Raft().GetConfiguration().Configuration().Servers; len(raftutil.VoterIDs(servers)) != 3 {
			t.Errorf("the group is %v before the new replica holds anything", servers)
		}
		full.Remove()
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 20, 1, 2, 3)
	})
}

// TestAnotherDiesWhileOneIsReplaced (M6): the new replica is being taught when one of the
// two that know everything dies; later the other one does.
func TestAnotherDiesWhileOneIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		next := uint64(0)
		produce := func() { c.produceMany(topic, next, next+10); next += 10 }
		produce()
		for _, victim := range []int{0, 2} {
			n := c.nodes[1]
			n.hasReplica(topic, 0)
			old := c.incarnation(topic, 2)
			n.stop()
			testutil.Must(t, n.fs.RemoveAll(n.folder(topic, 0)))
			n.start()
			testutil.Eventually(t, "another replica", func() bool { return c.incarnation(topic, 2) != old })
			c.nodes[victim].fs.Crash(crashfs.CrashOptions{})
			c.nodes[victim].stop()
			c.nodes[victim].start()
			produce()
			c.settledOn(topic, 1, 2, 3)
			c.equal(topic, 0, next, 1, 2, 3)
		}
	})
}

// TestLostWhileMoved: a partition is moved while one of the replicas that stay, and one of
// those that leave, are lost.
func TestLostWhileMoved(t *testing.T) {
	for _, lost := range []metadata.NodeID{1, 2} {
		t.Run(fmt.Sprintf("node %d", lost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 4)
				topic := c.createOn("orders", 1, 2, 3)
				c.produceMany(topic, 0, 10)
				n := c.nodes[lost-1]
				n.hasReplica(topic, 0)
				c.nodes[3].stop() // it is to get a replica, so that nobody leaves yet
				c.reassign(topic, 4, 2, 3)
				n.stop()
				testutil.Must(t, n.fs.RemoveAll(n.folder(topic, 0)))
				n.start()
				c.produceMany(topic, 10, 20)
				c.nodes[3].start()
				c.ready()
				c.settledOn(topic, 4, 2, 3)
				c.produceMany(topic, 20, 30)
				c.equal(topic, 0, 30, 2, 3, 4)
				testutil.Eventually(t, "nothing to be out of its group", func() bool { return len(n.host.replicas.Failures()) == 0 })
			})
		})
	}
}

// TestLostReplicaOfADeletedTopic: what is left of it goes with the topic, votes included, and
// the node stops cleanly as if nothing had been.
func TestLostReplicaOfADeletedTopic(t *testing.T) {
	for _, what := range []string{"folder", "votes"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 3)
				topic := c.createOn("orders", 2) // never replaced
				c.produceMany(topic, 0, 5)
				n := c.nodes[1]
				n.stop()
				n.takeAway(topic, what)
				n.start()
				n.failedWith(topic, 0, replicaset.ErrLostReplica)
				c.remove(topic)
				testutil.Eventually(t, "the delete record to go", func() bool {
					_, there := c.nodes[0].host.Meta().View().Deletion(topic.ID)
					return !there
				})
				testutil.Eventually(t, "the replica to be forgotten", func() bool {
					return len(n.host.replicas.Failures()) == 0 && len(n.host.votes.Groups()) == 0
				})
				again := c.createOn("orders", 1, 2, 3)
				c.produceMany(again, 0, 5)
				c.equal(again, 0, 5, 1, 2, 3)
				if _, err := n.fs.Stat(n.folder(topic, 0)); err == nil {
					t.Error("its folder is there")
				}
			})
		})
	}
}

// TestReplacedThoughItRuns: the metadata has the last word. A replica that runs and has
// nothing wrong with it stops when another one takes its place.
func TestReplacedThoughItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		n := c.nodes[1]
		n.hasReplica(topic, 0)
		c.change(&metadata.ReplaceReplicas{Node: 2, NodeIncarnation: n.host.Incarnation(), Lost: []metadata.LostReplica{
			{Topic: topic.ID, Incarnation: c.incarnation(topic, 2), Successor: 0x77}}})
		c.produceMany(topic, 10, 20)
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 20, 1, 2, 3)
		if c.incarnation(topic, 2) != 0x77 || n.quarantined() != 1 {
			t.Errorf("node 2 has %x, and %d folders are kept", c.incarnation(topic, 2), n.quarantined())
		}
	})
}
