package host

import (
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestFullDiskLeadsNothing: a leader without space has another replica elected at once, and
// writes go on while its disk is full.
func TestFullDiskLeadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.create("events", 1)
		c.produceMany(topic, 0, 20)
		node := c.ledBy(topic, 0)
		n := c.nodes[node-1]
		c.inSync(topic, 0) // and connected: nobody could lead instead
		poisoned := replica.Inspect(partitionOn(t, n, topic)).Poisoned()
		full := n.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Err: vfs.ErrNoSpace, Repeat: true})
		if _, err := testutil.Await(t.Context(), c.leader(topic, 0).Propose(t.Context(), testutil.Batch(-1, -1, -1, 20), replica.Guard{})); err == nil {
			t.Error("acknowledged without space")
		}
		testutil.Eventually(t, "another leader", func() bool {
			now := c.ledBy(topic, 0)
			return now != node && now != raftutil.NoLeader
		})
		if failed, handedOver := poisoned(); !failed || !handedOver {
			t.Error("the leader did not look for a successor")
		}
		if n.logs.Has("to campaign: " + transport.ErrGroupClosed.Error()) {
			t.Error("the leader could not ask for an election")
		}
		c.produce(topic, 0, 21)
		full.Remove()
		c.inSync(topic, 0)
	})
}
