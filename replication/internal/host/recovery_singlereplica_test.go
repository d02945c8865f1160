package host

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/recovery"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// The only replica of a partition has its log, but has lost its votes. The other brokers still take
// its broker for the leader, since they have heard of no other. That broker reports the failure,
// and the partition can be recovered.
func TestRecoverOnlyReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 2)
		c.produceMany(topic, 0, 20)
		only, other := c.nodes[1], c.nodes[0]
		testutil.Eventually(t, "another broker to know the leader", func() bool {
			info, known := other.host.Leaders.Leader(topic.ID, 0)
			return known && info.Node == 2
		})
		only.stop()
		testutil.Must(t, only.fs.Remove("/data/votes.log"))
		only.start()
		only.failedWith(topic, 0, replicaset.ErrLostReplica)
		if info := c.recovered(other, topic, raftutil.NoLeader); info.Node != 2 {
			t.Errorf("broker %d leads", info.Node)
		}
		c.holds(topic, metadata.NodeID(2), 20)
		c.produceMany(topic, 20, 25)
	})
}

// The only replica has lost its directory. Every broker says so at once, and no recovery begins
// that could not end.
func TestNothingToRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 2)
		c.produceMany(topic, 0, 5)
		only := c.nodes[1]
		only.stop()
		testutil.Must(t, only.fs.RemoveAll(only.folder(topic, 0)))
		only.start()
		only.failedWith(topic, 0, replicaset.ErrLostReplica)
		for _, n := range c.nodes {
			testutil.Eventually(t, "the refusal", func() bool {
				_, err := c.recover(n, topic, raftutil.NoLeader)
				return errors.Is(err, recovery.ErrNoSurvivor)
			})
		}
		if now, _ := only.host.Meta.View().Topic(topic.ID); now.Partitions[0].IsRecovering() {
			t.Error("a recovery has begun")
		}
	})
}
