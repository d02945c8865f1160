package host

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/balancer"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// everywhereLedBy waits until every node says so of a partition.
func (c *hosts) everywhereLedBy(topic *metadata.Topic, p int32, node metadata.NodeID) {
	c.Helper()
	for _, n := range c.nodes {
		testutil.Eventually(c.T, "the preferred leader", func() bool {
			info, known := n.host.Leaders.Leader(topic.ID, p)
			return known && info.Node == node
		})
	}
}

// TestBalanceAfterRestart: a broker that was killed and comes back under load leads
// again what it should, and no write fails for it but with an error after which it is
// certain not to be there.
func TestBalanceAfterRestart(t *testing.T) {
	c := newHostsOf(t, 3, testutil.QuickTimings, balancer.Balance{Interval: 50 * time.Millisecond})
	topic := c.create("orders", 6)
	for p := range int32(6) {
		c.everywhereLedBy(topic, p, metadata.NodeID(1+p%3))
	}
	c.nodes[0].stop()
	for _, n := range c.nodes[1:] {
		for _, p := range []int32{0, 3} {
			testutil.Eventually(t, "another leader", func() bool {
				info, known := n.host.Leaders.Leader(topic.ID, p)
				return known && info.Node != 1
			})
		}
	}
	c.nodes[0].start()
	before, _ := c.nodes[1].host.Leaders.Leader(topic.ID, 0)
	stop := c.load(topic, 0)
	c.ready()
	for p := range int32(6) {
		c.everywhereLedBy(topic, p, metadata.NodeID(1+p%3))
	}
	n, unknown := stop()
	after, _ := c.nodes[1].host.Leaders.Leader(topic.ID, 0)
	if n == 0 && unknown == nil {
		t.Error("nothing was acknowledged")
	}
	// An election that nobody asked for, on a busy machine, may leave an outcome open.
	if unknown != nil && after.Term == before.Term+1 {
		t.Errorf("after one move and no other election: %v", unknown)
	}
}

// TestAstray: what is moved back, and what is left where it is.
func TestAstray(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.create("orders", 10) // of which the first is preferred to lead 0, 3, 6 and 9
		for p := range int32(10) {
			c.inSync(topic, p)
			testutil.Eventually(t, "the preferred leader", func() bool { return c.nodes[0].move(topic, p, metadata.NodeID(1+p%3)) == nil })
		}
		second := c.nodes[1].host
		astray := func() int { return len(second.Preferred.Due(second.Meta.View())) }
		none := func() bool { return astray() == 0 }
		testutil.Eventually(t, "every partition to be led by its preferred replica", none)
		testutil.Eventually(t, "the second to lead", func() bool { return c.nodes[1].move(topic, 0, 2) == nil })
		c.inSync(topic, 0)
		for percentage, want := range map[int]int{0: 1, 24: 1, 25: 0, 100: 0} { // one of four is missed
			second.config.Balance.Percentage = percentage
			testutil.Eventually(t, fmt.Sprintf("%d to be moved with %d%% allowed", want, percentage), func() bool { return astray() == want })
		}
		second.config.Balance.Percentage = 0
		testutil.Eventually(t, "the third to leave alone what is not its own", func() bool { return len(c.nodes[2].host.Preferred.Due(second.Meta.View())) == 0 })
		c.nodes[0].deaf(transport.MethodRaftHandOver) // takes nothing over
		testutil.Eventually(t, "the second to lead another", func() bool { return c.nodes[1].move(topic, 3, 2) == nil })
		c.inSync(topic, 3)
		testutil.Eventually(t, "two to be moved", func() bool { return astray() == 2 })
		second.Preferred.Round(t.Context())
		if count := c.nodes[1].logs.Count("leadership does not go back"); count > 1 {
			t.Errorf("%d leaderships were offered to a broker that takes none", count)
		}
		c.nodes[0].stop()
		testutil.Eventually(t, "the first to be down", func() bool { return !second.Leaders.Up(1) })
		if !none() {
			t.Error("partitions are to be led by a broker that is down")
		}
	})
}
