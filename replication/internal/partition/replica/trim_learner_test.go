package replica

import (
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// TestTrimWaitsForLearners (docs/internals/raft.md#retention): a non-voter needs every entry too.
// If files were removed without it, it would get one snapshot after another and never catch up.
func TestTrimWaitsForLearners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.SteadyTimings)
		testutil.Must(t, g.leader().append(1))
		g.awaitInSync()
		learner := raftgroup.ServerID(9, 9)
		testutil.Eventually(t, "the learner to hold everything back", func() bool {
			n := g.ready()
			if n == nil {
				return false
			}
			p := n.partition
			if through, _ := p.acknowledged(p.Leadership().Term); through == 0 {
				return false // its followers have not spoken yet
			}
			members, _ := p.Membership()
			testutil.Must(t, members.AddNonvoter(learner))
			if through, slowest := p.acknowledged(p.Leadership().Term); through != 0 || slowest != learner {
				t.Errorf("files may go through entry %d, which %s has acknowledged", through, slowest)
			}
			return true
		})
	})
}
