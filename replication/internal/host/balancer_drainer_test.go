package host

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// change makes a change of the metadata and waits until all running nodes know it.
func (c *hosts) change(cmd metadata.Command) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), testutil.Timeout)
	defer cancel()
	_, index, err := c.running().host.Meta.Change(ctx, cmd)
	testutil.Must(c, err)
	for _, n := range c.nodes {
		if n.host != nil {
			testutil.Must(c, n.host.Meta.WaitView(ctx, func(v *metadata.View) bool { return v.Index() >= index }))
		}
	}
}

// leadsNothing waits until no node believes that this one leads a partition, while
// every partition is led.
func (c *hosts) leadsNothing(topic *metadata.Topic, node metadata.NodeID) {
	c.Helper()
	for _, n := range c.nodes {
		if n.host == nil {
			continue
		}
		for p := range topic.Partitions {
			testutil.Eventually(c.T, "another leader", func() bool {
				info, known := n.host.Leaders.Leader(topic.ID, int32(p))
				return known && info.Node != node && info.Node != raftutil.NoLeader
			})
		}
	}
}

// TestDrain: under load a drained broker gives away what it leads and gets nothing
// back, neither from the balance nor by a restart of its own or of the others; when
// the mark is gone it leads again what it should.
func TestDrain(t *testing.T) {
	c := newHostsWith(t, 3, testutil.PatientTimings)
	topic := c.create("orders", 6)
	for p := range int32(6) {
		c.inSync(topic, p)
		testutil.Eventually(t, "the preferred leader", func() bool { return c.nodes[1].move(topic, p, metadata.NodeID(1+p%3)) == nil })
	}
	before, _ := c.nodes[1].host.Leaders.Leader(topic.ID, 0)
	stop := c.load(topic, 0)
	c.change(&metadata.DrainBroker{Node: 1, Drained: true})
	c.leadsNothing(topic, 1)
	after, _ := c.nodes[1].host.Leaders.Leader(topic.ID, 0)
	n, unknown := stop()
	if n == 0 {
		t.Error("nothing was acknowledged")
	}
	// An election that nobody asked for, on a busy machine, may leave an outcome open.
	if unknown != nil && after.Term == before.Term+1 {
		t.Errorf("after one move and no other election: %v", unknown)
	}
	for p := range int32(6) {
		c.inSync(topic, p)
	}
	for _, n := range c.nodes[1:] {
		for _, to := range n.host.Preferred.Due(n.host.Meta.View()) {
			if to == 1 {
				t.Errorf("the balance gives the drained broker %v", to)
			}
		}
	}
	c.nodes[0].stop()
	c.nodes[0].start()
	c.ready()
	c.nodes[1].stop() // the drained one may win the elections: it is one of two
	c.leadsOnly(topic, 3)
	c.nodes[1].start()
	c.ready()
	c.leadsNothing(topic, 1)
	c.change(&metadata.DrainBroker{Node: 1})
	for p := range int32(6) {
		testutil.Eventually(t, "the balance to give back what it should lead", func() bool {
			for _, n := range c.nodes {
				n.host.Preferred.Round(t.Context())
			}
			return c.ledBy(topic, p) == metadata.NodeID(1+p%3)
		})
	}
}

// leadsOnly waits until a node leads everything, as far as the nodes know that run.
func (c *hosts) leadsOnly(topic *metadata.Topic, node metadata.NodeID) {
	c.Helper()
	for _, n := range c.nodes {
		if n.host == nil {
			continue
		}
		for p := range topic.Partitions {
			testutil.Eventually(c.T, "the only leader", func() bool {
				info, known := n.host.Leaders.Leader(topic.ID, int32(p))
				return known && info.Node == node
			})
		}
	}
}

// TestStopHandsOverToWhoIsNotDrained: and to a drained broker only if there is no other.
func TestStopHandsOverToWhoIsNotDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.create("orders", 1)
		c.inSync(topic, 0)
		testutil.Eventually(t, "the first to lead", func() bool { return c.nodes[1].move(topic, 0, 1) == nil })
		c.change(&metadata.DrainBroker{Node: 2, Drained: true}) // the next in order
		hand := func(from *hostNode, to metadata.NodeID) {
			t.Helper()
			c.inSync(topic, 0)
			p, _ := from.host.Partition(topic.ID, 0)
			testutil.Eventually(t, "the hand-over", func() bool { return from.host.Mover.HandOver(t.Context(), p) == nil })
			testutil.Eventually(t, "the next leader", func() bool {
				info, known := from.host.Leaders.Leader(topic.ID, 0)
				return known && info.Node == to
			})
		}
		hand(c.nodes[0], 3)
		c.nodes[0].stop()
		testutil.Eventually(t, "the first to be down", func() bool { return !c.nodes[2].host.Leaders.Up(1) })
		p, _ := c.nodes[2].host.Partition(topic.ID, 0)
		term := p.Leadership().Term
		testutil.Eventually(t, "the hand-over to the drained broker", func() bool { return c.nodes[2].host.Mover.HandOver(t.Context(), p) == nil })
		testutil.Eventually(t, "another term", func() bool {
			info, known := c.nodes[1].host.Leaders.Leader(topic.ID, 0)
			return known && info.Term > term
		})
	})
}

// TestUnregisteredBrokerIsNotMissed: nobody dials it, writes to it or asks about it any more,
// nor does a broker that was down when it was unregistered.
func TestUnregisteredBrokerIsNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		gone, away := c.nodes[4], c.nodes[3]
		incarnation := gone.host.Node.Incarnation()
		gone.stop()
		away.stop()
		c.change(&metadata.UnregisterBroker{Node: gone.id, Incarnation: incarnation})
		away.start()
		for _, n := range c.nodes[:4] {
			testutil.Eventually(t, "the broker to be forgotten", func() bool {
				_, dialled := n.host.Mux.Status(gone.id)
				return !dialled && !n.host.Leaders.Missed(gone.id)
			})
		}
	})
}
