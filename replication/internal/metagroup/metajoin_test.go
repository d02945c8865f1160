package metagroup

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestMetaJoinThroughAFollower: the leader hears of a newcomer by its registration,
// which a follower has passed on, and introduces itself while the newcomer's replica
// does not run yet. The newcomer knows only the follower.
func TestMetaJoinThroughAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		leader := net.leader()
		follower := nodes[int(leader.id)%3]
		newcomer := net.add(4, follower.address)
		var early atomic.Bool                                                                                 // the leader was there before the newcomer's replica
		newcomer.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "raft.model", Nth: 2, Do: func() { // raft starts
			ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
			defer cancel()
			met := syncutil.Poll(ctx, raftutil.TransferPoll, func() bool { return leader.mux.Up(newcomer.id) }) == nil
			for range 50 { // it introduces itself, and is answered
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

// TestMetaTellsWhoHasIntroducedItself: a newcomer is told of brokers by themselves
// before its view lists any.
func TestMetaTellsWhoHasIntroducedItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestCluster(t).add(1).start()
		n.serves()
		n.group.peers.Record(transport.GroupUp{Replica: transport.ServerID(9, 1)})
		if !n.group.otherNodes(nil)[9] {
			t.Error("a broker that introduced itself is not told that this replica runs")
		}
	})
}
