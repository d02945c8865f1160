package metagroup

import (
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
)

// TestMetaStoppingNodeStandsForNoElection: a leader that stops has just handed its
// leadership over, and for a moment nobody knows a leader. The term of an election
// that it began then would stay on its disk, above its successor's, and depose that
// when the node comes back (seen in the soak: three seconds without a leader).
func TestMetaStoppingNodeStandsForNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		first := nodes[0]
		for _, other := range nodes[1:] {
			net.network.Isolate(transporttest.Host(first.address), transporttest.Host(other.address))
		}
		m := first.group
		in := m.current()
		testutil.Eventually(t, "the node to know no leader", func() bool {
			_, leader := in.raft.LeaderWithID()
			return leader == ""
		})
		own, err := in.groupUp()
		testutil.Must(t, err)
		stop := func(closed bool) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.closed = closed
		}
		campaigns := func() bool {
			for _, s := range in.raft.GetConfiguration().Configuration().Servers {
				if s.ID != in.id {
					m.peers.Record(transport.GroupUp{Replica: s.ID, LastTerm: own.LastTerm})
				}
			}
			return m.campaignIfFirst(in)
		}
		stop(true)
		if campaigns() {
			t.Error("a node that stops stood for an election")
		}
		stop(false)
		testutil.Eventually(t, "the node's turn", campaigns) // else the test proves nothing
	})
}
