package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// confirm calls Confirm for a term, with a timeout.
func (n *testNode) confirm(l Leadership, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return n.partition.Confirm(ctx, l.Term)
}

// away takes a node off the network: silently, or with connections that are reset and
// refused, as those of a process that died.
func (n *testNode) away(reset bool) {
	for _, peer := range n.group.others(n) {
		a, b := transporttest.Host(n.address), transporttest.Host(peer.address)
		if reset {
			n.group.network.Cut(a, b)
			continue
		}
		n.group.network.Drop(a, b)
		n.group.network.Drop(b, a)
	}
}

// electAnother elects another node at once, as the failure detector does. That node must hold
// everything acknowledged, or it would lose the election.
func (n *testNode) electAnother(t *testing.T) (next *testNode) {
	t.Helper()
	next = n.group.others(n)[0]
	testutil.Must(t, next.partition.current().transport.Campaign(t.Context()))
	testutil.Eventually(t, "the next leader", func() bool { return next.role().Ready })
	return next
}

// TestLeaderConfirms: a leader is confirmed every time, and one that was disconnected but not
// replaced is confirmed as soon as it is back.
func TestLeaderConfirms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		n := g.leader()
		for range 10 {
			testutil.Must(t, n.confirm(n.role(), testutil.Timeout))
			<-time.After(7 * time.Second)
		}
		n.away(false)
		if err := n.confirm(n.role(), time.Second); !errors.Is(err, ErrNotLeader) {
			t.Errorf("while nobody hears it: %v", err)
		}
		g.network.RestoreAll()
		testutil.Eventually(t, "the leader is confirmed", func() bool { return n.confirm(n.role(), time.Second) == nil })
		g.awaitInSync()
	})
}

// TestReplacedLeaderIsNotConfirmed (N1, T2): the old leader believes that it leads, before and
// after its successor acknowledges a batch that it lacks. It must never report the log end, whether
// disconnected or back. The successor was elected at once, within any lease of the old leader.
func TestReplacedLeaderIsNotConfirmed(t *testing.T) {
	for name, reset := range map[string]bool{"silent": false, "reset": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newTimedTestGroup(t, testutil.LongTimings)
				old := g.leader()
				testutil.Must(t, old.append(1))
				g.awaitInSync()
				term := old.role()
				testutil.Must(t, old.confirm(term, testutil.Timeout)) // as late as can be
				old.away(reset)
				began := time.Now()
				next := old.electAnother(t)
				testutil.Must(t, next.append(2))
				if took := time.Since(began); took > testutil.LongTimings.Heartbeat/2 {
					t.Fatalf("the next leader was elected after %v, when the old one's lease may be over", took)
				}
				stale := func(when string) {
					t.Helper()
					if old.role() != term {
						t.Fatalf("%s it knows that it is none (%+v): the test proves nothing", when, old.role())
					}
					if err := old.confirm(term, 100*time.Millisecond); !errors.Is(err, ErrNotLeader) {
						t.Errorf("%s it is confirmed: %v", when, err)
					}
				}
				stale("while it is away")
				held := make(chan error, 1)
				go func() { held <- old.confirm(term, testutil.Timeout) }()
				g.network.RestoreAll()
				if err := <-held; !errors.Is(err, ErrNotLeader) {
					t.Errorf("held until it is back, it is confirmed: %v", err)
				}
				if err := old.confirm(term, time.Second); !errors.Is(err, ErrNotLeader) {
					t.Errorf("when it is back it is confirmed: %v", err)
				}
				testutil.Must(t, next.confirm(next.role(), testutil.Timeout))
				g.awaitInSync()
			})
		})
	}
}

// TestPausedLeaderIsNotConfirmed (T2): a process that resumes finds responses to old heartbeats in
// its buffers, which confirm a leadership that has since ended. Here the network delays them
// instead.
func TestPausedLeaderIsNotConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		old := g.leader()
		testutil.Must(t, old.append(1))
		g.awaitInSync()
		term := old.role()
		const late = time.Second
		for _, peer := range g.others(old) {
			g.network.Delay(transporttest.Host(peer.address), transporttest.Host(old.address), late)
		}
		asked := make(chan error, 1) // the responses are stale when they arrive
		go func() { asked <- old.confirm(term, testutil.Timeout) }()
		<-time.After(late / 10)
		next := old.electAnother(t)
		testutil.Must(t, next.append(2))
		if old.role() != term {
			t.Fatalf("it knows that it is none (%+v): the test proves nothing", old.role())
		}
		if err := old.confirm(term, testutil.Timeout); !errors.Is(err, ErrNotLeader) {
			t.Errorf("answers to what was asked before confirm it: %v", err)
		}
		<-asked // either is right: it led when it was asked
		g.network.RestoreAll()
		g.awaitInSync()
	})
}

// TestConfirmAsksForReadyLeaders: other replicas are rejected at once, including an elected leader
// whose log may not yet show what its predecessor acknowledged.
func TestConfirmAsksForReadyLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		n := g.leader()
		ready := n.role()
		testutil.Must(t, n.confirm(ready, testutil.Timeout))
		if err := g.others(n)[0].confirm(ready, testutil.Timeout); !errors.Is(err, ErrNotLeader) {
			t.Errorf("a follower: %v", err)
		}
		if err := n.confirm(Leadership{Term: ready.Term + 1}, testutil.Timeout); !errors.Is(err, ErrNotLeader) {
			t.Errorf("another term: %v", err)
		}
		n.partition.leadership.Store(&Leadership{Leader: true, Term: ready.Term})
		if err := n.confirm(ready, testutil.Timeout); !errors.Is(err, ErrNotLeader) {
			t.Errorf("a leader that is not ready: %v", err)
		}
	})
}
