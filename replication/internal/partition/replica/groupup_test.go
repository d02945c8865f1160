package replica

import (
	"bytes"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
)

// TestStuckGroupHoldsUpNoOther: raft's main goroutine of one group does not accept the request to
// campaign, as in a slow sync. The handler of group-up messages iterates over all groups and must
// not wait for it. Goroutines must neither pile up with further messages nor outlive the replica.
func TestStuckGroupHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		n := g.leader()
		for _, peer := range g.nodes {
			if peer != n {
				peer.stop()
			}
		}
		p := n.partition
		in := p.current()
		in.raft.Shutdown() // from now on raft reads nothing from the transport
		testutil.Eventually(t, "raft's end", func() bool {
			_, leader := in.raft.LeaderWithID()
			return in.raft.State() == raft.Shutdown && leader == ""
		})
		began := time.Now()
		for index := range segment.Index(5) {
			for _, peer := range g.nodes {
				if peer != n {
					p.PeerUp(raftgroup.GroupUp{Group: g.id, Replica: g.replicaID(peer), LastIndex: index})
				}
			}
		}
		if waited := time.Since(began); waited >= timing.Campaign {
			t.Errorf("hearing of peers took %v", waited)
		}
		var running int
		testutil.Eventually(t, "a campaign", func() bool {
			stacks := make([]byte, 1<<20)
			stacks = stacks[:runtime.Stack(stacks, true)]
			running = bytes.Count(stacks, []byte(".(*Replica).campaign("))
			return running > 0
		})
		if running != 1 {
			t.Errorf("%d campaigns of one replica at a time", running)
		}
		n.stop()
		if p.election.campaigning {
			t.Error("the campaign goes on behind the replica's end")
		}
	})
}
