package replica

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

// TestPoisonedFollowerSaysNothing: after a failed append raft's cached last entry may be wrong.
// Raft keeps responding, but its acknowledgements and votes must reach no peer until it is
// restarted.
func TestPoisonedFollowerSaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		leader := g.leader()
		follower := g.nodes[int(leader.id)%3]
		in := follower.partition.current()
		if !in.enter() { // keeps raft running after the failure, while close waits
			t.Fatal("the instance is closing")
		}
		leave := sync.OnceFunc(in.leave)
		t.Cleanup(leave)
		follower.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Err: vfs.ErrNoSpace, Nth: 1})
		leader.partition.Propose(t.Context(), testutil.Batch(-1, -1, -1, 1), Guard{})
		testutil.Eventually(t, "the follower's append to fail", func() bool { return in.failure.Load() != nil })

		facade, id := leader.partition.current().transport, g.replicaID(follower)
		term := uint64(leader.role().Term)
		header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte(leader.partition.ServerID()), Addr: []byte(leader.partition.ServerID())}
		var vote raft.RequestVoteResponse
		var remote *transport.RemoteError
		err := facade.RequestVote(id, raft.ServerAddress(id), &raft.RequestVoteRequest{RPCHeader: header, Term: term}, &vote)
		if !errors.As(err, &remote) || remote.Code != raftgroup.CodeGroupUnknown {
			t.Errorf("a vote of the poisoned follower: %+v, %v, want the answer of a group that is not here", vote, err)
		}
		var preVote raft.RequestPreVoteResponse
		err = facade.RequestPreVote(id, raft.ServerAddress(id), &raft.RequestPreVoteRequest{RPCHeader: header, Term: term + 1}, &preVote)
		if !errors.As(err, &remote) || remote.Code != raftgroup.CodeGroupUnknown {
			t.Errorf("a pre-vote of the poisoned follower: %+v, %v", preVote, err)
		}
		acknowledged := make(chan error, 1)
		go func() { // it is held until the next instance is there
			var resp raft.AppendEntriesResponse
			acknowledged <- facade.AppendEntries(id, raft.ServerAddress(id), &raft.AppendEntriesRequest{RPCHeader: header, Term: term}, &resp)
		}()
		select {
		case err := <-acknowledged:
			t.Fatalf("the poisoned follower acknowledged a request (%v)", err)
		case <-time.After(200 * time.Millisecond): // raft responds within microseconds
		}
		leave()
		testutil.Must(t, <-acknowledged)
		g.awaitInSync()
	})
}

// TestRoleOfAnInstanceThatIsNotTheCurrentOneWaits: raft may win an election before the instance is
// the replica's current one. It must still become a ready leader.
func TestRoleOfAnInstanceThatIsNotTheCurrentOneWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.SteadyTimings)
		n := g.leader()
		p := n.partition
		p.replaceInstance(nil)
		p.background.Wait()
		in, err := p.newInstance()
		testutil.Must(t, err)
		testutil.Eventually(t, "raft to lead", func() bool {
			_ = in.transport.Campaign(t.Context())
			return in.raft.State() == raft.Leader
		})
		for range 20 { // its no-op is applied meanwhile
			testutil.Pause()
		}
		p.run(in)
		testutil.Eventually(t, "a ready leader", func() bool { return n.role().Ready })
		g.awaitInSync()
	})
}
