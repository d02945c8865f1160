package suspend_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// rest is the longest that an idle follower keeps running.
const rest = 9 * time.Second

// group is a partition that node 1 leads.
type group struct {
	*hosttest.Cluster
	topic *metadata.Topic
}

// whenSuspended runs f on a group with one record, whose followers are suspended.
func whenSuspended(t *testing.T, f func(group)) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		g := group{c, c.CreateOn("quiet", 1, 2, 3)}
		c.Produce(g.topic, 0, 0)
		c.AwaitLedBy(g.topic, 0, 1)

		time.Sleep(rest)
		g.requireSuspended()
		f(g)
	})
}

func (g group) on(node int) *replica.Replica {
	return hosttest.PartitionOn(g.T, g.Nodes[node-1], g.topic)
}

func (g group) requireSuspended() {
	g.Helper()
	for node := 1; node <= 3; node++ {
		if got := replica.Inspect(g.on(node)).Suspended(); got == g.on(node).Leadership().Leader {
			g.Fatalf("node %d is suspended: %v", node, got)
		}
	}
}

func TestSuspendedFollowersStayInSyncAndConfirmTheLeader(t *testing.T) {
	whenSuspended(t, func(g group) {
		before := g.on(1).Leadership()
		time.Sleep(time.Minute)
		testutil.Must(g, g.on(1).Confirm(g.Context(), before.Term))

		g.AwaitInSync(g.topic, 0)
		g.requireSuspended()
	})
}

func TestWriteResumesTheFollowersWithoutAnElection(t *testing.T) {
	whenSuspended(t, func(g group) {
		before := g.on(1).Leadership()
		for value := uint64(1); value < 4; value++ {
			began := time.Now()
			g.Produce(g.topic, 0, value)
			if took := time.Since(began); took > 10*time.Millisecond {
				g.Errorf("the write took %v", took)
			}

			time.Sleep(rest)
			g.requireSuspended()
			g.AwaitEqualLogs(g.topic, 0, value+1, 1, 2, 3)
		}
		if after := g.on(1).Leadership(); after != before {
			g.Errorf("the leadership is %+v, and was %+v", after, before)
		}
	})
}

func TestSuspendedFollowersElectWithOneEntry(t *testing.T) {
	whenSuspended(t, func(g group) {
		began, last := time.Now(), g.on(1).Log().LastIndex()
		g.Nodes[0].Stop()

		l := g.Leader(g.topic, 0).Log()
		if took := time.Since(began); took > time.Second || l.LastIndex() != last+1 || l.HighWatermark() != 1 {
			g.Errorf("after %v the leader has %d more entries, and serves %d records", took, l.LastIndex()-last, l.HighWatermark())
		}
	})
}

func TestResumedFollowerKnowsItsLeaderAndTouchesNoFile(t *testing.T) {
	whenSuspended(t, func(g group) {
		// After a clean restart the last entry is not in memory.
		n := g.Nodes[1]
		testutil.Must(g, n.Host.Shutdown(g.Context()))
		n.Start()
		g.AwaitReady()
		time.Sleep(2 * rest)
		g.requireSuspended()

		fault := n.FS.Inject(crashfs.Fault{PathContains: "/quiet/", Repeat: true})
		defer fault.Remove()
		resumed := replica.Inspect(g.on(2)).Raft()
		if resumed == nil {
			g.Fatal("raft has not resumed")
		}
		_, leader := resumed.LeaderWithID()
		if resumed.State() != raft.Follower || leader != g.on(1).ServerID() || resumed.CommitIndex() != resumed.LastIndex() {
			g.Errorf("it follows %q: %v", leader, resumed.Stats())
		}
	})
}

func TestNewLeaderCountsAFollowerWhoseResponseIsOnItsWay(t *testing.T) {
	whenSuspended(t, func(g group) {
		// The follower cannot even store the term. It would otherwise accept a first request without entries.
		release := testutil.Stall(g.T, g.Nodes[2].FS, "/")
		defer release()
		testutil.Must(g, g.Nodes[0].Move(g.topic, 0, 2))

		up := g.Nodes[1].Host.Mux.Up
		atFirst := g.on(2).InSync(up)
		time.Sleep(time.Second)
		if later := g.on(2).InSync(up); atFirst != 3 || later != 2 {
			g.Errorf("%d replicas count as in sync, and then %d", atFirst, later)
		}
	})
}
