package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
)

func TestElectionWaitsForASlotAndReturnsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, raftutil.Timings{})
		g.stop()
		g.elections = make(ElectionSlots, 1)
		g.elections <- struct{}{}
		for _, n := range g.nodes {
			n.start()
		}
		leaders := func() (count int) {
			<-time.After(raftutil.LeaderlessTimeout / 2)
			for _, n := range g.nodes {
				if n.partition.Leadership().Ready {
					count++
				}
			}
			return count
		}
		leaders() // the nodes connect meanwhile
		for _, n := range g.nodes {
			n.broadcastStatus()
		}
		if leaders() != 0 {
			t.Fatal("a replica was elected without a slot")
		}
		<-g.elections
		if count := leaders(); count != 1 || len(g.elections) != 0 {
			t.Errorf("%d leaders hold %d slots", count, len(g.elections))
		}
	})
}
