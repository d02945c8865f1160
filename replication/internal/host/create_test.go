package host

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/testutil"
)

// TestFirstReplicaIsMadeDuringAMove: a broker is down from before a topic is created until its
// partition is to be there alone. It must not begin a group of its own, for which the others
// would delete what they have.
func TestFirstReplicaIsMadeDuringAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		late := c.nodes[2]
		late.stop()
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		first, err := partitionOn(t, c.nodes[0], topic).Log().Payload(1)
		testutil.Must(t, err)
		c.reassign(topic, 3)
		c.nodes[0].stop()
		c.nodes[1].stop()
		late.start()
		late.hasReplica(topic, 0)
		time.Sleep(membership.DriftInterval) // virtual: time to elect itself
		c.nodes[0].start()
		c.nodes[1].start()
		c.ready()
		c.settledOn(topic, 3)
		if got := testutil.Values(t, c.leader(topic, 0).Log()); len(got) != 10 {
			t.Errorf("%d of 10 acknowledged records are left", len(got))
		}
		if got, err := partitionOn(t, late, topic).Log().Payload(1); err != nil || !bytes.Equal(got, first) {
			t.Errorf("its first entry is %q (%v), that of the group %q", got, err, first)
		}
	})
}

// TestFirstReplicaIsMadeAfterAMove: the metadata no longer knows with whom the group began.
func TestFirstReplicaIsMadeAfterAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		late := c.nodes[2]
		late.stop()
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.reassign(topic, 1, 3, 4)
		testutil.Eventually(t, "the move to end", func() bool {
			now, _ := c.running().host.Meta().View().Topic(topic.ID)
			return now.Partitions[0].IsSettled()
		})
		late.start()
		c.ready()
		c.equal(topic, 0, 10, 1, 3, 4)
		want, err := partitionOn(t, c.nodes[0], topic).Log().Payload(1)
		testutil.Must(t, err)
		got, err := partitionOn(t, late, topic).Log().Payload(1)
		testutil.Must(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("its first entry is %q, that of the group %q", got, want)
		}
	})
}

// TestVotersStandInOrderOfPreference: the first entry has them by node, and the lowest would
// inherit all that a dead broker led.
func TestVotersStandInOrderOfPreference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 2, 3, 1)
		got, _ := c.leader(topic, 0).VoterState()
		if want := raftutil.ServerIDs(topic.Partitions[0].Replicas); !slices.Equal(got.Voters, want) {
			t.Errorf("voters %v, want %v", got.Voters, want)
		}
	})
}
