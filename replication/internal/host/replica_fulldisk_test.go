package host_test

import (
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

// TestFullDiskLeadsNothing: a leader without space has another replica elected at once, and
// writes go on while its disk is full.
func TestFullDiskLeadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.Create("events", 1)
		c.ProduceMany(topic, 0, 20)
		node := c.LedBy(topic, 0)
		n := c.Nodes[node-1]
		c.AwaitInSync(topic, 0) // and connected: no other could lead instead
		poisoned := replica.Inspect(hosttest.PartitionOn(t, n, topic)).Poisoned()
		full := n.FS.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Err: vfs.ErrNoSpace, Repeat: true})
		if _, err := testutil.Await(t.Context(), c.Leader(topic, 0).Propose(t.Context(), testutil.Batch(-1, -1, -1, 20), replica.Guard{})); err == nil {
			t.Error("acknowledged without space")
		}
		testutil.Eventually(t, "another leader", func() bool {
			now := c.LedBy(topic, 0)
			return now != node && now != raftutil.NoLeader
		})
		if failed, handedOver := poisoned(); !failed || !handedOver {
			t.Error("the leader did not look for a successor")
		}
		if n.Logs.Has("to campaign: " + raftgroup.ErrGroupClosed.Error()) {
			t.Error("the leader could not ask for an election")
		}
		c.Produce(topic, 0, 21)
		full.Remove()
		c.AwaitInSync(topic, 0)
	})
}
