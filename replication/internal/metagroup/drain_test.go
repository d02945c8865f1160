package metagroup

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// TestUnregisteredBroker: it leaves the metadata group, with a vote and while it is
// down; its disk joins again as a new broker, and never runs as the old one.
func TestUnregisteredBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		gone := nodes[2]
		old := gone.node.Incarnation()
		gone.stop()
		testutil.Eventually(t, "the broker to be forgotten", func() bool {
			_, err := nodes[0].change(&metadata.UnregisterBroker{Node: 3, Incarnation: old})
			return err == nil
		})
		testutil.Eventually(t, "two voters", func() bool {
			voters, others := nodes[0].voters()
			return len(voters) == 2 && len(others) == 0
		})
		for _, n := range nodes[:2] {
			testutil.Eventually(t, "nobody to dial it", func() bool {
				_, dialled := n.group.config.Mux.Status(gone.id)
				return !dialled
			})
		}
		gone.logs = &testutil.LogBuffer{}
		gone.start()
		net.settled()
		before := transport.ServerID(3, uint64(old))
		if gone.node.Incarnation() == old || gone.ranAs(before) {
			t.Errorf("it was incarnation %s again", old)
		}
		voters, _ := nodes[0].voters()
		for _, id := range voters {
			if id == raft.ServerID(before) {
				t.Errorf("voters are %v", voters)
			}
		}
		net.sameState()
	})
}
