package host

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/manager"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// createOn creates a topic of one partition with replicas on these nodes.
func (c *hosts) createOn(name string, nodes ...metadata.NodeID) *metadata.Topic {
	c.Helper()
	var p metadata.Partition
	for _, n := range nodes {
		b, _ := c.running().host.Meta.View().Broker(n)
		p.Replicas = append(p.Replicas, metadata.Replica{Node: n, Incarnation: uint64(datadir.NewIncarnation()), NodeIncarnation: b.Incarnation})
	}
	c.change(&metadata.CreateTopic{Name: name, ID: segment.NewTopicID(), Partitions: []metadata.Partition{p}, Internal: strings.HasPrefix(name, "__")})
	topic, ok := c.running().host.Meta.View().TopicNamed(name)
	if !ok {
		c.Fatalf("topic %s is not there after its creation", name)
	}
	return topic
}

// reassign gives the topic's partition replicas on these nodes. Without any, it cancels the last
// move.
func (c *hosts) reassign(topic *metadata.Topic, nodes ...metadata.NodeID) {
	c.Helper()
	testutil.Eventually(c.T, "the change of the replicas", func() bool {
		view := c.running().host.Meta.View()
		now, _ := view.Topic(topic.ID)
		change := view.Reassign(now, 0, nodes, func() uint64 { return uint64(datadir.NewIncarnation()) })
		if len(nodes) == 0 {
			change, _ = view.CancelReassignment(now, 0)
		}
		ctx, cancel := context.WithTimeout(c.Context(), testutil.Timeout)
		defer cancel()
		_, _, err := c.running().host.Meta.Change(ctx, change)
		return err == nil
	})
}

// settledOn waits until the metadata places the partition on these nodes, its group has exactly
// these voters, and no other running node has a replica or directory.
func (c *hosts) settledOn(topic *metadata.Topic, nodes ...metadata.NodeID) {
	c.Helper()
	testutil.Eventually(c.T, fmt.Sprintf("the replicas to be on %v", nodes), func() bool {
		for _, n := range c.nodes {
			if n.host != nil && !n.settledOn(topic, nodes) {
				return false
			}
		}
		return true
	})
}

func (n *hostNode) settledOn(topic *metadata.Topic, nodes []metadata.NodeID) bool {
	now, ok := n.host.Meta.View().Topic(topic.ID)
	if !ok || !now.Partitions[0].IsSettled() {
		return false
	}
	want := raftutil.ServerIDs(now.Partitions[0].Replicas)
	var on []metadata.NodeID
	for _, r := range now.Partitions[0].Replicas {
		on = append(on, r.Node)
	}
	p, runs := n.host.Partition(topic.ID, 0)
	if !slices.Equal(on, nodes) || runs != slices.Contains(nodes, n.id) {
		return false
	}
	if !runs {
		_, err := n.fs.Mount().Stat(n.folder(topic, 0))
		return err != nil
	}
	group := replica.Inspect(p).Raft()
	if group == nil {
		return false
	}
	servers := group.GetConfiguration().Configuration().Servers
	return len(servers) == len(want) && !slices.ContainsFunc(servers, func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || !slices.Contains(want, s.ID)
	})
}

// holds waits until a node has committed as many records as were acknowledged.
func (c *hosts) holds(topic *metadata.Topic, node metadata.NodeID, count uint64) {
	c.Helper()
	testutil.Eventually(c.T, fmt.Sprintf("node %d to hold %d records", node, count), func() bool {
		p, ok := c.nodes[node-1].host.Partition(topic.ID, 0)
		return ok && uint64(p.Log().HighWatermark()) >= count
	})
}

// Under load, a partition moves to other nodes, and its leader is among those that leave. The new
// nodes have everything acknowledged and the old ones nothing, also after all have restarted.
func TestMovePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2, 3)
		c.produce(topic, 0, 0)
		for v := range uint64(50) {
			c.produce(topic, 0, v+1)
		}
		c.reassign(topic, 4, 5, 3)
		c.produceMany(topic, 51, 60)
		c.settledOn(topic, 4, 5, 3)
		c.produceMany(topic, 60, 70)
		for _, node := range []metadata.NodeID{3, 4, 5} {
			c.holds(topic, node, 70)
		}
		for _, n := range c.nodes {
			n.stop()
		}
		for _, n := range c.nodes {
			n.start()
		}
		c.ready()
		c.produceMany(topic, 70, 75)
		c.settledOn(topic, 4, 5, 3)
		c.reassign(topic, 1, 2, 3) // a node that had it before gets it again, as another replica
		c.settledOn(topic, 1, 2, 3)
		c.produceMany(topic, 75, 80)
		for _, node := range []metadata.NodeID{1, 2, 3} {
			c.holds(topic, node, 80)
		}
	})
}

// produceMany appends values [from, to), each at its own offset.
func (c *hosts) produceMany(topic *metadata.Topic, from, to uint64) {
	c.Helper()
	for v := from; v < to; v++ {
		if base := c.produce(topic, 0, v); uint64(base) < v {
			c.Fatalf("value %d is at offset %d", v, base)
		}
	}
}

// A partition with one replica gets three, and outlives its first broker.
func TestRaiseReplicationFactor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1)
		c.produceMany(topic, 0, 20)
		c.reassign(topic, 1, 2, 3)
		c.settledOn(topic, 1, 2, 3)
		for _, node := range []metadata.NodeID{2, 3} {
			c.holds(topic, node, 20)
		}
		c.nodes[0].stop()
		c.produceMany(topic, 20, 25)
		c.nodes[0].start()
		c.ready()
		c.reassign(topic, 2)
		c.settledOn(topic, 2)
		c.produceMany(topic, 25, 30)
	})
}

// While the new replica's node is down no replica leaves, and the move can be canceled.
func TestMoveWaitsAndIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.nodes[3].stop()
		c.reassign(topic, 2, 3, 4)
		c.produceMany(topic, 10, 20)
		for _, n := range c.nodes[:3] {
			p, ok := n.host.Partition(topic.ID, 0)
			if !ok || len(replica.Inspect(p).Raft().GetConfiguration().Configuration().Servers) != 3 {
				t.Errorf("node %d: the group has changed while the new node is down", n.id)
			}
		}
		c.reassign(topic)
		c.settledOn(topic, 2, 3, 1)
		c.nodes[3].start()
		c.ready()
		c.settledOn(topic, 2, 3, 1)
		c.produceMany(topic, 20, 30)
	})
}

// Every node crashes once while partitions move, and loses its unsynced writes. No acknowledged
// record is lost.
func TestMoveSurvivesCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic := c.createOn("orders", 1, 2, 3)
		next := uint64(0)
		produce := func() { c.produceMany(topic, next, next+5); next += 5 }
		produce()
		for i, victim := range c.nodes {
			target := []metadata.NodeID{2, 3, 4}
			if i%2 == 1 {
				target = []metadata.NodeID{1, 2, 3}
			}
			c.reassign(topic, target...)
			produce()
			victim.fs.Crash(crashfs.CrashOptions{})
			victim.stop()
			produce()
			victim.start()
			c.ready()
			c.settledOn(topic, target...)
			for _, node := range target {
				c.holds(topic, node, next)
			}
		}
	})
}

// A new replica of a trimmed log is filled by a snapshot transfer.
func TestMoveOfATrimmedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		c.policy = func(*metadata.Topic) replica.Policy {
			return replica.Policy{SegmentBytes: 4 << 10, Delete: true, Retention: log.Retention{Age: -1, Bytes: 8 << 10}}
		}
		c.retentionInterval, c.retentionWait = 10*time.Millisecond, 50*time.Millisecond
		for _, n := range c.nodes {
			n.stop()
			n.start()
		}
		c.ready()
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 300)
		testutil.Eventually(t, "the log to be trimmed", func() bool { return c.leader(topic, 0).Log().FirstIndex() > 100 })
		c.reassign(topic, 4, 2, 3)
		c.settledOn(topic, 4, 2, 3)
		c.holds(topic, 4, 300)
		if p, _ := c.nodes[3].host.Partition(topic.ID, 0); p.Log().FirstIndex() <= 100 {
			t.Errorf("the new replica's log begins at %d", p.Log().FirstIndex())
		}
		c.produceMany(topic, 300, 310)
		c.nodes[3].stop()
		c.nodes[3].start()
		c.ready()
		c.holds(topic, 4, 310)
	})
}

// A node that has removed its replica still knows who leads the partition. The leader may have
// reported that before the removal, and does not repeat it.
func TestMovedAwayIsStillKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 2)
		topic := c.createOn("t", 1)
		c.produce(topic, 0, 1)
		c.reassign(topic, 2)
		c.settledOn(topic, 2)
		first := c.nodes[0].host
		knows := func() bool {
			info, known := first.Leaders.Leader(topic.ID, 0)
			return known && info.Node == 2
		}
		testutil.Eventually(t, "the first to know the leader", knows)
		manager.Inspect(first.Reconciler).Forget(transport.GroupID{Topic: topic.ID}) // as the removal of the folder does
		if !knows() {
			t.Error("it has forgotten the leader")
		}
	})
}

// A replica that was down while another joined its group does not know the new one. It must still
// vote for it when the third is gone.
func TestVoteForANewcomer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 5)
		for _, n := range c.nodes[:3] {
			c.holds(topic, n.id, 5)
		}
		c.nodes[0].stop()
		c.produceMany(topic, 5, 10)
		c.reassign(topic, 1, 3, 4)
		c.settledOn(topic, 1, 3, 4)
		c.produceMany(topic, 10, 15)
		c.holds(topic, 4, 15)
		c.nodes[2].stop()
		c.nodes[0].start()
		c.produceMany(topic, 15, 20)
		c.equal(topic, 0, 20, 1, 4)
	})
}

// countUnsettled returns the number of partitions whose replicas are being changed.
func countUnsettled(view *metadata.View) (count int) {
	for topic := range view.Topics() {
		for _, p := range topic.Partitions {
			if !p.IsSettled() && !p.IsRecovering() {
				count++
			}
		}
	}
	return count
}
