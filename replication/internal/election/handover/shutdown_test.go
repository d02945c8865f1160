package handover_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// handOver has a node begin its stop until it leads nothing of a topic.
func handOver(n *hosttest.Node, topic *metadata.Topic) {
	n.Cluster.Helper()
	testutil.Eventually(n.Cluster.T, "the node to lead nothing", func() bool { // the machine may be too busy for the hand-over's clocks
		ctx, cancel := context.WithTimeout(n.Cluster.Context(), testutil.Timeout)
		defer cancel()
		n.Host.Mover.HandOverAll(ctx)
		for p := range topic.Partitions {
			by := n.Cluster.LedBy(topic, int32(p))
			if by == n.ID || by == raftutil.NoLeader {
				return false
			}
		}
		return true
	})
}

// TestStoppingBrokerTakesNoLeadership: one that hands over what it leads is given
// nothing in that moment, neither by the balance of another broker nor by one that stops
// at the same time.
func TestStoppingBrokerTakesNoLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.Create("orders", 3)
		for p := range int32(3) {
			c.AwaitInSync(topic, p)
		}
		first, second := c.Nodes[0], c.Nodes[1]
		handOver(first, topic)
		testutil.Eventually(t, "the refusal", func() bool { // a busy machine may hold an election in between
			err := second.Move(topic, 0, first.ID)
			// Nil also from a node that has not heard yet who leads since the hand-over.
			if err == nil && c.LedBy(topic, 0) == first.ID {
				t.Fatal("a broker that stops took a leadership over")
			}
			return errors.Is(err, replica.ErrStopping)
		})
		for p := range int32(3) {
			c.Produce(topic, p, 0)
		}
		handOver(second, topic) // the first comes before the third in the order of a partition
		for p := range int32(3) {
			testutil.Eventually(t, "the third to lead", func() bool { return c.LedBy(topic, p) == 3 })
		}
	})
}

// TestRetiredReplicaIsTheLastChoice: it agrees that a leader is missed, and no peer waits for
// it to stand.
func TestRetiredReplicaIsTheLastChoice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.Create("orders", 1)
		c.AwaitInSync(topic, 0)
		var ends []raftgroup.GroupUp
		for i, n := range c.Nodes {
			p := hosttest.PartitionOn(t, n, topic)
			if i == 0 { // the preferred
				p.Retire()
			}
			st, ok := p.VoterState()
			if !ok {
				t.Fatalf("the replica on node %d does not agree", n.ID)
			}
			ends = append(ends, st.GroupUp)
		}
		// The failure detector lets the longest log campaign first.
		if !raftutil.Longer(ends[1], ends[0]) || !raftutil.Longer(ends[2], ends[0]) {
			t.Errorf("the retired replica does not report the shortest log: %+v", ends)
		}
	})
}
