package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport"
)

// TestMoveIsCancelledWhileItIsWritten: a replica is on its way out, and the entry that says so
// waits for a slow disk, when the move is taken back. The group has that replica in the end.
func TestMoveIsCancelledWhileItIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, 1)
		c.inSync(topic, 0)
		c.nodes[0].slowDisk(time.Second)
		c.reassign(topic, 1, 2)
		time.Sleep(100 * time.Millisecond)
		c.reassign(topic)
		time.Sleep(5 * time.Second)
		c.settledOn(topic, 1, 2, 3)
	})
}

// TestGroupIsPutRight: a leader that had not heard of the latest change of the metadata has
// removed one replica and taken in another, when everybody takes the partition for done. The next
// look puts that right, and the partition can be moved.
func TestGroupIsPutRight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.ledHere(topic, 1)
		leader := replica.Inspect(c.leader(topic, 0)).Raft()
		stranger := transport.ServerID(4, 4)
		testutil.Must(t, leader.RemoveServer(raftutil.ServerIDs(topic.Partitions[0].Replicas)[2], 0, 0).Error(),
			leader.AddNonvoter(stranger, raft.ServerAddress(stranger), 0, 0).Error())
		time.Sleep(2 * membership.DriftInterval)
		c.settledOn(topic, 1, 2, 3)
		c.produceMany(topic, 10, 20)
		c.reassign(topic, 1, 2, 4)
		c.settledOn(topic, 1, 2, 4)
		c.holds(topic, 4, 20)
	})
}

// TestLeaderLeavesToWhoCanLead: the leader is to leave, and the first in whose favour it could
// is too slow to take over while the partition is written to. Another one does.
func TestLeaderLeavesToWhoCanLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic := c.createOn("orders", 1, 2, 3)
		c.ledHere(topic, 1)
		for i, n := range c.nodes {
			n.slowDisk([]time.Duration{20, 20, 20, 300}[i] * time.Millisecond)
		}
		stop := c.load(topic, 0)
		c.reassign(topic, 4, 2, 3)
		c.settledOn(topic, 4, 2, 3)
		if _, err := stop(); err != nil {
			t.Errorf("an acknowledgement was lost: %v", err)
		}
	})
}
