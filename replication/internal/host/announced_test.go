package host

import (
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport"
)

// TestOnlyReadyLeadersAreAnnounced (docs/internals/metadata.md): clients that are sent to a leader
// which does not know yet what was acknowledged before it would be refused there.
func TestOnlyReadyLeadersAreAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		h, p, group := c.nodes[0].host, c.leader(topic, 0), transport.GroupID{Topic: topic.ID}
		testutil.Eventually(t, "the leadership to be known", func() bool { _, known := h.Leader(topic.ID, 0); return known })
		before, _ := h.leaders.get(group)
		elected := replica.Leadership{Leader: true, Term: before.Term + 5}
		replica.Inspect(p).StoreLeadership(&elected)
		h.announce(p)
		if now, _ := h.leaders.get(group); now.Term != before.Term {
			t.Errorf("announced before it is ready: %+v", now)
		}
		ready := replica.Leadership{Leader: true, Ready: true, Term: elected.Term}
		replica.Inspect(p).StoreLeadership(&ready)
		h.announce(p)
		if now, _ := h.leaders.get(group); now.Term != elected.Term {
			t.Errorf("not announced when it is ready: %+v", now)
		}
	})
}

// TestRestartedBrokerHearsOfAllLeaders (docs/internals/metadata.md): also of partitions of which it
// has no replica, and whose leaders have no news.
func TestRestartedBrokerHearsOfAllLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1)
		c.produce(topic, 0, 1)
		n := c.nodes[2]
		knows := func() bool {
			info, known := n.host.Leader(topic.ID, 0)
			return known && info.Node == 1
		}
		testutil.Eventually(t, "the third broker to know the leader", knows)
		n.stop()
		n.start()
		testutil.Eventually(t, "it to know the leader again", knows)
	})
}

// TestRecreatedTopicGoesOnInLaterTerms (docs/internals/metadata.md): a client without topic ids
// takes a leader epoch below the one that it knows for old news, and stays with a leader that is
// none.
func TestRecreatedTopicGoesOnInLaterTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		topic := c.create("orders", 1)
		for range 3 { // an election each
			c.leader(topic, 0)
			n.stop()
			n.start()
		}
		last := c.leader(topic, 0).Leadership().Term
		testutil.Eventually(t, "the term to be announced", func() bool { return n.host.LastTerm(topic.ID, 0) == last })
		c.remove(topic)
		again := c.create("orders", 1)
		if term := c.leader(again, 0).Leadership().Term; term <= last {
			t.Errorf("the new topic has a leader of term %d, the old one had one of %d", term, last)
		}
	})
}
