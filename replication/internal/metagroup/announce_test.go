package metagroup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// TestLeaderThatWasCutOffLeavesItsSuccessorAlone covers the seconds in which a leader has stepped down
// and its connections are still open. The peers' last hellos then show shorter logs and no other leader.
func TestLeaderThatWasCutOffLeavesItsSuccessorAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		net.timings = raftutil.Timings{} // as in a real broker
		_, former, others := net.trio()
		former.create("orders")
		formerRaft := former.group.current().raft
		formerTerm := formerRaft.CurrentTerm()

		net.network.Isolate(transporttest.Host(former.address), transporttest.Host(others[0].address), transporttest.Host(others[1].address))
		time.Sleep(3 * timing.Disconnect)
		if term := formerRaft.CurrentTerm(); term != formerTerm {
			t.Errorf("without a majority, the former leader went from term %d to %d", formerTerm, term)
		}

		successor := net.leader()
		successorRaft := successor.group.current().raft
		successorTerm := successorRaft.CurrentTerm()

		net.network.RestoreAll()
		testutil.Eventually(t, "the former leader to follow", func() bool { return formerRaft.Leader() != "" })
		if term := successorRaft.CurrentTerm(); term != successorTerm || !successor.group.Leads() {
			t.Errorf("the return has cost the successor its term %d; it is in term %d", successorTerm, term)
		}
	})
}
