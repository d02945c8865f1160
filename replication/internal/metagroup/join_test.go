package metagroup

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// TestJoinThroughAFollower has a follower relay a new node's registration. The leader sends its
// hello before the new replica runs, and the new node knows only the follower.
func TestJoinThroughAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		leader := net.leader()
		follower := nodes[int(leader.id)%3]
		newcomer := net.add(4, follower.address)
		var early atomic.Bool // the leader's hello came before the new replica ran
		// Raft starts
		newcomer.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "raft.model", Nth: 2, Do: func() {
			ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
			defer cancel()
			met := syncutil.Poll(ctx, raftutil.TransferPoll, func() bool { return leader.mux.Up(newcomer.id) }) == nil
			for range 50 { // hellos are exchanged
				testutil.Pause()
			}
			early.Store(met)
		}})
		newcomer.start()
		newcomer.serves()
		if !early.Load() {
			t.Error("the newcomer's replica ran before the leader introduced itself: the test proves nothing")
		}
	})
}

// TestCrashWhileJoining cuts the power at changes that a joining node makes on its disk. The node
// must end up serving in the cluster that it joined, as one voter.
func TestCrashWhileJoining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for nth, crashed := 1, true; crashed; nth += 2 {
			net := newTestCluster(t)
			first := net.add(1).start()
			first.serves()
			second := net.add(2, "host1:1")
			crashed = second.crashing(nth)
			second.start()
			net.settled()
			second.create("kept")
			if second.node.ClusterID() != first.node.ClusterID() || first.group.View().BrokerCount() != 2 {
				t.Fatalf("crash at change %d: cluster %s", nth, second.node.ClusterID())
			}
			net.sameState()
			first.stop()
			second.stop()
		}
	})
}

func TestSecondBrokerWithOneID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		owner := nodes[1].node.Incarnation()
		twin := &testNode{net: net, id: 2, address: "twin:1", list: nodes[0].list, logs: &testutil.LogBuffer{}}
		twin.wipe()
		net.nodes[102] = twin
		defer delete(net.nodes, 102)
		defer twin.stop()
		twin.start()
		testutil.Eventually(t, "one short line that says so", func() bool {
			return twin.logs.Has(`msg="waiting: node id 2 belongs to the running broker at host2:1: give this broker another --node-id and an empty`)
		})
		nodes[1].create("still-served")
		if b, _ := nodes[0].group.View().Broker(2); b.Incarnation != owner {
			t.Error("the newcomer took the id over")
		}
		if twin.node.ClusterID() != "" {
			t.Error("the refused broker wrote the cluster id")
		}
		nodes[1].stop() // now the id is free, for a start that has not met its owner
		twin.stop().start()
		testutil.Eventually(t, "the newcomer to take the id over", func() bool {
			b, _ := nodes[0].group.View().Broker(2)
			return b.Incarnation == twin.node.Incarnation()
		})
		twin.serves()
	})
}

func TestFourthBrokerJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		net.bootstrapped(3)
		fourth := net.add(4, "host2:1") // its own address need not be in the list
		fourth.start()
		net.settled()
		fourth.create("from-the-fourth")
		net.sameState()
		fourth.stop()
		fourth.list = nil // it knows its cluster now
		fourth.start().serves()
	})
}
