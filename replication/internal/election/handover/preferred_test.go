package handover_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// TestBalanceAfterRestart: a broker that was killed and comes back under load leads
// again what it should, and no write fails for it but with an error after which it is
// certain not to be there.
func TestBalanceAfterRestart(t *testing.T) {
	c := hosttest.NewBalancing(t, 3, testutil.QuickTimings, policies.Balance{Interval: 50 * time.Millisecond})
	topic := c.Create("orders", 6)
	for p := range int32(6) {
		c.AwaitLedBy(topic, p, metadata.NodeID(1+p%3))
	}
	c.Nodes[0].Stop()
	for _, n := range c.Nodes[1:] {
		for _, p := range []int32{0, 3} {
			testutil.Eventually(t, "another leader", func() bool {
				info, known := n.Host.Leaders.Leader(topic.ID, p)
				return known && info.Node != 1
			})
		}
	}
	c.Nodes[0].Start()
	before, _ := c.Nodes[1].Host.Leaders.Leader(topic.ID, 0)
	stop := c.Load(topic, 0)
	c.AwaitReady()
	for p := range int32(6) {
		c.AwaitLedBy(topic, p, metadata.NodeID(1+p%3))
	}
	n, unknown := stop()
	after, _ := c.Nodes[1].Host.Leaders.Leader(topic.ID, 0)
	if n == 0 && unknown == nil {
		t.Error("nothing was acknowledged")
	}
	// On a busy machine, a spurious election may leave an outcome unknown.
	if unknown != nil && after.Term == before.Term+1 {
		t.Errorf("after one move and no other election: %v", unknown)
	}
}

// TestAstray: what is moved back, and what is left where it is.
func TestAstray(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.Create("orders", 10) // of which the first is preferred to lead 0, 3, 6 and 9
		for p := range int32(10) {
			c.AwaitInSync(topic, p)
			testutil.Eventually(t, "the preferred leader", func() bool { return c.Nodes[0].Move(topic, p, metadata.NodeID(1+p%3)) == nil })
		}
		second := c.Nodes[1].Host
		astray := func() int { return len(second.Mover.Due()) }
		none := func() bool { return astray() == 0 }
		testutil.Eventually(t, "every partition to be led by its preferred replica", none)
		testutil.Eventually(t, "the second to lead", func() bool { return c.Nodes[1].Move(topic, 0, 2) == nil })
		c.AwaitInSync(topic, 0)
		for percentage, want := range map[int]int{0: 1, 24: 1, 25: 0, 100: 0} { // one of four is missed
			second.Mover.SetPercentage(percentage)
			testutil.Eventually(t, fmt.Sprintf("%d to be moved with %d%% allowed", want, percentage), func() bool { return astray() == want })
		}
		second.Mover.SetPercentage(0)
		testutil.Eventually(t, "the third to leave alone what is not its own", func() bool { return len(c.Nodes[2].Host.Mover.Due()) == 0 })
		c.Nodes[0].RejectMethod(transport.MethodRaftHandOver) // takes nothing over
		testutil.Eventually(t, "the second to lead another", func() bool { return c.Nodes[1].Move(topic, 3, 2) == nil })
		c.AwaitInSync(topic, 3)
		testutil.Eventually(t, "two to be moved", func() bool { return astray() == 2 })
		second.Mover.Round(t.Context())
		if count := c.Nodes[1].Logs.Count("leadership stays"); count > 1 {
			t.Errorf("%d leaderships were offered to a broker that takes none", count)
		}
		c.Nodes[0].Stop()
		testutil.Eventually(t, "the first to be down", func() bool { return !second.Leaders.Up(1) })
		if !none() {
			t.Error("partitions are to be led by a broker that is down")
		}
	})
}
