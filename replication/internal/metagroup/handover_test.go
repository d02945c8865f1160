package metagroup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// TestStoppingNodeDoesNotCampaign covers the moment after a stopping leader's handover,
// when no node knows a leader. If it campaigned then, the term would stay on its disk, above its
// successor's, and depose the successor at the next start. In the soak test that cost three seconds
// without a leader.
func TestStoppingNodeDoesNotCampaign(t *testing.T) {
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
					m.peers.Record(raftgroup.GroupUp{Replica: s.ID, LastTerm: own.LastTerm})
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

// TestHandoverPausesMembershipChanges checks that a handover pauses membership changes too. The
// leader would otherwise promote a demoted follower again at once.
func TestHandoverPausesMembershipChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		net.timings.Heartbeat = testutil.LongTimings.Heartbeat // another leader would not be paused
		nodes := net.bootstrapped(3)
		var m *Group
		testutil.Eventually(t, "a leader", func() bool {
			for _, n := range nodes {
				if n.group.Leads() {
					m = n.group
				}
			}
			return m != nil
		})
		in := m.current()
		voters := func() int { return len(raftutil.VoterIDs(in.raft.GetConfiguration().Configuration().Servers)) }
		testutil.Eventually(t, "three voters", func() bool { return voters() == 3 })
		m.changes.paused.Store(true)
		for _, s := range in.raft.GetConfiguration().Configuration().Servers {
			if s.ID != in.id {
				testutil.Must(t, in.raft.DemoteVoter(s.ID, 0, testutil.Timeout).Error())
				break
			}
		}
		for end := time.Now().Add(3 * timing.Step); time.Now().Before(end); {
			if voters() != 2 {
				t.Fatal("a vote was given while the leadership is handed over")
			}
			testutil.Pause()
		}
		m.changes.paused.Store(false)
		testutil.Eventually(t, "the vote", func() bool { return voters() == 3 || in.raft.State() != raft.Leader })
	})
}

// TestHandoverPausesChanges checks that no change enters the log during a handover, or the
// successor would lack it and lose the election. The next leader commits it.
func TestHandoverPausesChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestCluster(t).add(1).start()
		n.serves()
		n.group.changes.paused.Store(true)
		done := make(chan error, 1)
		last := n.group.current().raft.LastIndex()
		go func() {
			_, err := n.change(&metadata.AllocateProducerIDs{Node: 1, Count: 10})
			done <- err
		}()
		for range 50 {
			testutil.Pause()
		}
		if now := n.group.current().raft.LastIndex(); now != last {
			t.Errorf("the log has grown from %d to %d", last, now)
		}
		n.group.changes.paused.Store(false)
		testutil.Must(t, <-done)
	})
}
