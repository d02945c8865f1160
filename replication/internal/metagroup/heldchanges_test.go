package metagroup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/testutil"
)

// TestMetaMembersAreHeldToo: the same in the metadata group, whose leader would give a
// follower that has lost its vote another one at once.
func TestMetaMembersAreHeldToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		net.timings.Heartbeat = testutil.LongTimings.Heartbeat // another leader would not be held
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
		m.changesPaused.Store(true)
		for _, s := range in.raft.GetConfiguration().Configuration().Servers {
			if s.ID != in.id {
				testutil.Must(t, in.raft.DemoteVoter(s.ID, 0, testutil.Timeout).Error())
				break
			}
		}
		for end := time.Now().Add(3 * leaderInterval); time.Now().Before(end); {
			if voters() != 2 {
				t.Fatal("a vote was given while the leadership is handed over")
			}
			testutil.Pause()
		}
		m.changesPaused.Store(false)
		testutil.Eventually(t, "the vote", func() bool { return voters() == 3 || in.raft.State() != raft.Leader })
	})
}
