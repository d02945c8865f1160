package failover_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// The two old followers need the vote of a fourth replica, which does not know that it has one.
func TestLeaderDiesBeforeAReplicaLearnsOfItsPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 4, raftutil.Timings{})
		leader, follower, promoted := c.Nodes[0], c.Nodes[1], c.Nodes[3]
		topic := c.CreateOn("t", 1, 2, 3)
		c.MoveLeaderTo(topic, leader.ID)

		c.Network.Delay("broker1", "broker4", 100*time.Millisecond)
		c.Reassign(topic, 1, 2, 3, 4)
		testutil.Eventually(t, "the promotion", func() bool { return len(hosttest.PartitionOn(t, follower, topic).Voters()) == 4 })
		promoted.RejectMethod(transport.MethodRaftAppend)
		promoted.RejectMethod(transport.MethodRaftAppendPipelined)
		leader.Stop()

		time.Sleep(time.Second)
		if _, knows := hosttest.PartitionOn(t, promoted, topic).VoterState(); knows {
			t.Fatal("the replica has learned of its promotion")
		}
		if _, next := hosttest.PartitionOn(t, follower, topic).Follows(); next == "" || raftutil.RunsOn(next, leader.ID) {
			t.Errorf("the leader is %q", next)
		}
	})
}
