package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport/transporttest"
)

// between cuts or restores the ways between a node and others, in both directions.
func (n *hostNode) between(change func(from, to string), others ...*hostNode) {
	for _, other := range others {
		a, b := transporttest.Host(hostAddress(n.id)), transporttest.Host(hostAddress(other.id))
		change(a, b)
		change(b, a)
	}
}

// TestLeaderThatMissedACancellation: two brokers do not reach the metadata's leader while a move
// is taken back, and one of them comes to lead the partition. It must not go on with the move:
// the other deletes its replica as soon as it hears that this has left.
func TestLeaderThatMissedACancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		id, _ := c.nodes[0].host.Meta().Leader()
		controller, first, behind, target := c.nodes[id-1], c.nodes[id%5], c.nodes[(id+1)%5], c.nodes[(id+2)%5]
		topic := c.createOn("orders", first.id, behind.id)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, first.id)
		target.between(c.network.Cut, first, behind)
		c.reassign(topic, target.id)
		target.hasReplica(topic, 0)
		testutil.Eventually(t, "the move to be known", func() bool { return countUnsettled(behind.host.Meta().View()) == 1 })
		controller.between(c.network.Cut, behind, target)
		meta := controller.host.Meta()
		now, _ := meta.View().Topic(topic.ID)
		back, _ := meta.View().CancelReassignment(now, 0)
		_, _, err := meta.Change(t.Context(), back)
		testutil.Must(t, err)
		testutil.Eventually(t, "the move to be taken back", func() bool { return countUnsettled(meta.View()) == 0 })
		testutil.Eventually(t, "the other leader", func() bool { return first.host.MoveLeader(t.Context(), topic.ID, 0, behind.id) == nil })
		target.between(c.network.Restore, first, behind)
		time.Sleep(membership.DriftInterval) // time for all steps
		c.produceMany(topic, 10, 20)
		c.network.RestoreAll()
		c.settledOn(topic, first.id, behind.id)
		c.equal(topic, 0, 20, first.id, behind.id)
	})
}

// TestDeposedLeaderReportsNothing: a leader is cut off from its group, which moves on under
// another. When the move is taken back, the members that it knows are those that are wanted. If it
// said so, the only voter would be deleted.
func TestDeposedLeaderReportsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 5, testutil.LongTimings)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		id, _ := c.nodes[0].host.Meta().Leader()
		old, next, third, target := c.nodes[id%5], c.nodes[(id+1)%5], c.nodes[(id+2)%5], c.nodes[(id+3)%5]
		topic := c.createOn("orders", old.id, next.id, third.id)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, old.id)
		c.equal(topic, 0, 10, old.id, next.id, third.id)
		old.between(c.network.Cut, target)
		old.between(c.network.Drop, next, third)
		testutil.Must(t, replica.Inspect(partitionOn(t, next, topic)).Transport().Campaign(t.Context()))
		c.reassign(topic, target.id)
		only := partitionOn(t, target, topic)
		testutil.Eventually(t, "the new replica to be alone", func() bool { return len(only.CommittedIDs()) == 1 })
		c.reassign(topic, old.id, next.id, third.id)
		time.Sleep(membership.DriftInterval)
		c.network.RestoreAll()
		c.settledOn(topic, old.id, next.id, third.id)
		c.equal(topic, 0, 10, old.id, next.id, third.id)
	})
}
