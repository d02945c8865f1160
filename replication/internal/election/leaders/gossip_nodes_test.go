package leaders_test

import (
	"context"
	"encoding/binary"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// That includes partitions without a replica on the broker, whose leaders have nothing new to
// report (docs/internals/metadata.md).
func TestRestartedBrokerHearsOfAllLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1)
		c.Produce(topic, 0, 1)
		n := c.Nodes[2]
		knows := func() bool {
			info, known := n.Host.Leaders.Leader(topic.ID, 0)
			return known && info.Node == 1
		}
		testutil.Eventually(t, "the third broker to know the leader", knows)
		n.Stop()
		n.Start()
		testutil.Eventually(t, "it to know the leader again", knows)
	})
}

// A client without topic ids takes a leader epoch below the one that it knows for stale, and stays
// with the old leader (docs/internals/metadata.md).
func TestRecreatedTopicGoesOnInLaterTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		topic := c.Create("orders", 1)
		for range 3 { // an election each
			c.Leader(topic, 0)
			n.Stop()
			n.Start()
		}
		last := c.Leader(topic, 0).Leadership().Term
		testutil.Eventually(t, "the term to be announced", func() bool { return n.Host.Leaders.LastTerm(topic.ID, 0) == last })
		c.Remove(topic)
		again := c.Create("orders", 1)
		if term := c.Leader(again, 0).Leadership().Term; term <= last {
			t.Errorf("the new topic has a leader of term %d, the old one had one of %d", term, last)
		}
	})
}

// Brokers without a replica forget them too, and do not learn them again from a report in flight.
func TestLeadersOfDeletedTopicsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1, 2)
		c.Produce(topic, 0, 1)
		from, to := c.Nodes[0].Host, c.Nodes[2].Host
		knows := func() bool { return to.Leaders.LastTerm(topic.ID, 0) != 0 }
		testutil.Eventually(t, "the leader to be known everywhere", knows)
		c.Nodes[1].Stop() // so that the deletion does not finish
		c.Remove(topic)
		testutil.Eventually(t, "it to be forgotten", func() bool { return !knows() })
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		// A report on partition 0: no leader (-1), term 99, sequence 1, no in-sync nodes.
		late, err := binary.Append(topic.ID[:], binary.BigEndian, struct {
			Partition, Node int32
			Term, Sequence  uint64
			InSync          uint16
		}{0, -1, 99, 1, 0})
		testutil.Must(t, err)
		if _, err := from.Mux.Call(ctx, 3, transport.Control, transport.MethodGossip, late); err != nil {
			t.Fatal(err)
		}
		if knows() {
			t.Error("it learned who led a deleted topic")
		}
	})
}
