package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
)

// fakeFuture is a resolved future.
type fakeFuture struct {
	raft.ApplyFuture
	err      error
	response any
}

func (f fakeFuture) Error() error  { return f.err }
func (f fakeFuture) Response() any { return f.response }

// TestOnlyWhatWasNeverAppendedIsDefinitelyRejected: a definite error means that the record will
// never be read (K1), so it takes one of the three errors that raft returns before it appends. Any
// other error, including those of later raft versions, is an unknown outcome.
func TestOnlyWhatWasNeverAppendedIsDefinitelyRejected(t *testing.T) {
	for name, row := range map[string]struct {
		future fakeFuture
		want   error
	}{
		"not leader":              {fakeFuture{err: raft.ErrNotLeader}, ErrNotLeader},
		"transfer":                {fakeFuture{err: raft.ErrLeadershipTransferInProgress}, ErrNotLeader},
		"not enqueued":            {fakeFuture{err: raft.ErrEnqueueTimeout}, ErrNotLeader},
		"leadership lost":         {fakeFuture{err: raft.ErrLeadershipLost}, ErrUnknownOutcome},
		"aborted by a restore":    {fakeFuture{err: raft.ErrAbortedByRestore}, ErrUnknownOutcome},
		"shut down":               {fakeFuture{err: raft.ErrRaftShutdown}, ErrUnknownOutcome},
		"failed StoreLogs":        {fakeFuture{err: errors.New("disk")}, ErrUnknownOutcome},
		"state machine failed":    {fakeFuture{response: applied{err: errors.New("unknown entry")}}, ErrUnknownOutcome},
		"state machine is silent": {fakeFuture{}, ErrUnknownOutcome},
	} {
		_, err := outcome(row.future)
		if !errors.Is(err, row.want) || errors.Is(err, ErrNotLeader) != (row.want == ErrNotLeader) {
			t.Errorf("%s: %v, want %v", name, err, row.want)
		}
	}
	var refused *VoidError
	_, err := outcome(fakeFuture{response: applied{void: &segment.Void{Code: segment.VoidStaleTerm}}})
	if !errors.As(err, &refused) || refused.Void.Code != segment.VoidStaleTerm {
		t.Errorf("void: %v, want one for the stale term", err)
	}
	for _, response := range []applied{{base: 7}, {void: &segment.Void{Code: segment.VoidDuplicate, Offset: 7}}} {
		result, err := outcome(fakeFuture{response: response})
		if want := (Result{Base: 7, Duplicate: response.void != nil}); err != nil || result != want {
			t.Errorf("%+v: %+v, %v, want %+v", response, result, err, want)
		}
	}
}

// TestLostLeadershipIsUnknown: the leader's entry reaches the followers, their responses are lost,
// and the next leader commits it.
func TestLostLeadershipIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		testutil.Eventually(t, "an entry that the next leader has", func() bool {
			read := loseLeadership(g)
			g.network.RestoreAll()
			g.awaitInSync()
			// It has none if the leader still waited for a lost response to an earlier request:
			// only one is in flight at a time, so the entry was never sent.
			return len(read) == 1 && read[0] == 77
		})
	})
}

// loseLeadership has a leader lose its place before it hears that its entry is held by others,
// and returns what the next one has.
func loseLeadership(g *testGroup) map[segment.Offset]uint64 {
	t := g.t
	n := g.leader()
	next, other := g.nodes[int(n.id)%3], g.nodes[(int(n.id)+1)%3]
	for _, f := range []*testNode{next, other} {
		g.network.Drop(transporttest.Host(f.address), transporttest.Host(n.address))
	}
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	last := n.partition.Log().LastIndex()
	p := n.partition.Propose(ctx, testutil.Batch(-1, -1, -1, 77), Guard{})
	testutil.Eventually(t, "an entry at both followers", func() bool {
		return next.partition.Log().LastIndex() > last && other.partition.Log().LastIndex() > last
	})
	testutil.Eventually(t, "the next leader", func() bool {
		if in := next.partition.current(); in != nil && !next.role().Leader {
			_ = in.transport.Campaign(ctx)
		}
		return next.role().Ready
	})
	read := testutil.Values(t, next.partition.Log())
	_, err := testutil.Await(ctx, p)
	if err == nil || len(read) > 0 && (!errors.Is(err, ErrUnknownOutcome) || errors.Is(err, ErrNotLeader)) {
		t.Errorf("the old leader said %v, want %v", err, ErrUnknownOutcome)
	}
	return read
}
