package metagroup

import (
	"bytes"
	"context"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// TestLeaderIsReadyOnlyAfterItsBarrier covers a new leader that cannot commit yet. Its view
// may lack acknowledged changes, which commit with its first entry.
func TestLeaderIsReadyOnlyAfterItsBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, old, others := newTrio(t)
		next := others[0]
		in := next.group.current()
		before := in.raft.CurrentTerm()
		release := make(chan struct{})
		goOn := sync.OnceFunc(func() { close(release) })
		t.Cleanup(goOn) // before the nodes stop, which waits for their writes
		for _, n := range []*testNode{old, others[1]} {
			n.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "raft.model", Repeat: true, Do: func() {
				if in.raft.State() == raft.Leader { // votes are written before
					<-release
				}
			}})
		}
		testutil.Eventually(t, "another leader", func() bool {
			_ = in.transport.Campaign(t.Context())
			return in.raft.State() == raft.Leader && in.raft.CurrentTerm() > before
		})
		for looks := 0; in.raft.State() == raft.Leader; looks++ {
			if in.leads() {
				t.Fatal("ready, though nothing of its term can be committed")
			}
			if looks == 30 {
				break
			}
			testutil.Pause()
		}
		goOn()
		next.net.leader()
	})
}

// TestReadIndexNeedsAMajority covers a leader that does not know yet that it was deposed. Its
// read index would let a node believe that it has caught up.
func TestReadIndexNeedsAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, leader, others := newTrio(t)
		in := leader.group.current()
		host := func(n *testNode) string { return transporttest.Host(n.address) }
		net.network.Isolate(host(leader), host(others[0]), host(others[1]))
		for range 5 { // what was in flight arrives
			testutil.Pause()
		}
		led := in.leads()
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		if index, err := leader.group.serveReadIndex(ctx, transport.Peer{}, nil); err == nil {
			t.Errorf("a leader that reaches nobody answered with %x", index)
		}
		if !led {
			t.Log("leadership was lost at once: nothing was tested")
		}
		net.network.RestoreAll()
		net.settled()
	})
}

// TestReadIndexNeedsAReadyLeader covers a leader that becomes ready while a majority confirms
// it. The index that it read before is too old to return.
func TestReadIndexNeedsAReadyLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, leader, others := newTrio(t)
		in := leader.group.current()
		for _, n := range others { // long enough to become ready meanwhile
			net.network.Delay(transporttest.Host(leader.address), transporttest.Host(n.address), 40*time.Millisecond)
		}
		term := in.readyTerm.Swap(0)
		answered := make(chan error, 1)
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		go func() {
			_, err := leader.group.serveReadIndex(ctx, transport.Peer{}, nil)
			answered <- err
		}()
		testutil.Eventually(t, "an answer, or the question to the majority", func() bool {
			stacks := make([]byte, 1<<20)
			stacks = stacks[:runtime.Stack(stacks, true)]
			asks := slices.ContainsFunc(bytes.Split(stacks, []byte("\n\n")), func(stack []byte) bool {
				return bytes.Contains(stack, []byte(").readIndexHere(")) && bytes.Contains(stack, []byte(").await("))
			})
			return asks || len(answered) > 0
		})
		in.readyTerm.Store(term)
		if err := <-answered; err == nil {
			t.Error("the index of a view without acknowledged changes was given out")
		}
	})
}
