package host

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/balancer"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// moveAdded gives partition 1 replicas on these nodes, and waits until it has no others.
func (c *hosts) moveAdded(topic *metadata.Topic, nodes ...metadata.NodeID) {
	c.Helper()
	meta := c.running().host.Meta()
	_, _, err := meta.Change(c.patience(), meta.View().Reassign(c.latest(topic), 1, nodes, func() uint64 { return uint64(datadir.NewIncarnation()) }))
	testutil.Must(c, err)
	testutil.Eventually(c.T, "the move", func() bool { return c.latest(topic).Partitions[1].IsSettled() })
}

// removesAdded waits until the folder of partition 1 is deleted, and not set aside.
func (n *hostNode) removesAdded(topic *metadata.Topic) {
	n.cluster.Helper()
	testutil.Eventually(n.cluster.T, fmt.Sprintf("node %d to remove the folder", n.id), func() bool {
		_, err := n.fs.Mount().Stat(n.folder(topic, 1))
		return err != nil
	})
	if n.quarantined() > 0 {
		n.cluster.Errorf("node %d has set a folder aside", n.id)
	}
}

// TestAddedPartitionMoves: from a broker that runs and one that is down, and back to both.
func TestAddedPartitionMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic, away := c.createOn("orders", 1), c.nodes[2]
		c.addOn(topic, 2, 3, 4)
		c.produce(topic, 1, 0)
		c.equal(topic, 1, 1, 2, 3, 4)
		away.stop()
		c.moveAdded(topic, 1, 4)
		c.produce(topic, 1, 1)
		away.start()
		away.removesAdded(topic)
		c.nodes[1].removesAdded(topic)
		c.moveAdded(topic, 2, 3)
		for _, n := range c.nodes {
			n.stop()
			n.start()
		}
		c.produce(topic, 1, 2)
		c.equal(topic, 1, 3, 2, 3)
	})
}

// TestDecommissionAfterAnAddition: the broker is down, and has never made its replica.
func TestDecommissionAfterAnAddition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic, gone, meta := c.createOn("orders", 1), c.nodes[3], c.nodes[0].host.Meta()
		broker, _ := meta.View().Broker(gone.id)
		forget := &metadata.UnregisterBroker{Node: gone.id, Incarnation: broker.Incarnation}
		gone.stop()
		c.addOn(topic, 4, 2, 3)
		c.produce(topic, 1, 0)
		c.change(&metadata.DrainBroker{Node: gone.id, Drained: true})
		if meta.View().Try(forget) == nil {
			t.Fatal("a broker with a replica can be forgotten")
		}
		c.moveAdded(topic, 1, 2, 3)
		c.change(forget)
		c.produce(topic, 1, 1)
		c.equal(topic, 1, 2, 1, 2, 3)
	})
}

// TestAddedPartitionsAreRebalanced: a new broker gets two of four, so at least one that was added.
func TestAddedPartitionsAreRebalanced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		c.nodes[0].stop()
		c.rebalance = balancer.Rebalance{Fill: true, Quiet: 200 * time.Millisecond, Bytes: 1}
		c.nodes[0].start()
		c.ready()
		topic := c.createOn("orders", 1)
		for range 3 {
			c.addOn(topic, 1)
		}
		for p := range int32(4) {
			c.produce(topic, p, 0)
		}
		c.join()
		testutil.Eventually(t, "the new broker to have its share", func() bool {
			view := c.running().host.Meta().View()
			b, ok := view.Broker(2)
			return ok && b.Filled && view.ReplicaCounts()[2] == 2 && countUnsettled(view) == 0
		})
		for i, p := range c.latest(topic).Partitions {
			c.produce(topic, int32(i), 1)
			c.equal(topic, int32(i), 2, p.Replicas[0].Node)
		}
	})
}

// TestViewFromBeforeAnAddition: a loop that has read the view, and then the replicas of its node,
// may find one that was added in between.
func TestViewFromBeforeAnAddition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		topic, h := c.createOn("orders", 1), c.nodes[0].host
		before := h.Meta().View()
		c.addOn(topic, 1)
		c.produce(topic, 1, 0)
		h.start(membership.New(membership.Config{
			Replicas: h.replicas, Metadata: staleMetadata{h.meta, before}, Logger: h.logger,
			Leaders: publishSpy{h.leaders, func() { t.Error("a partition has drifted from a view that does not know it") }},
		}).Run)
		time.Sleep(2 * membership.DriftInterval) // virtual
	})
}

// staleMetadata is a metadata group whose view never changes.
type staleMetadata struct {
	membership.Metadata
	view *metadata.View
}

func (m staleMetadata) View() *metadata.View { return m.view }

// publishSpy sees each partition for which a membership.Controller considers a step.
type publishSpy struct {
	membership.Leaders
	published func()
}

func (s publishSpy) Publish(*replica.Replica) { s.published() }
