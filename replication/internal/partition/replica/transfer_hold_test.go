package replica

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

// TestProposalsAreHeld (docs/internals/failover.md#forced-elections): a proposal that arrives while
// the successor is asked to campaign is appended afterwards, by this leader if it still leads. If
// it were appended earlier, the successor would lack it and lose the election.
func TestProposalsAreHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		leader := g.leader()
		testutil.Must(t, leader.append(1))
		successor, asked, refuse := g.others(leader)[0], make(chan struct{}, 9), make(chan struct{})
		successor.mux.Handle(transport.MethodRaftHandOver, func(r *transport.Request) {
			asked <- struct{}{}
			<-refuse
			r.ReplyError(errors.New("deaf"))
		})
		p := leader.partition
		ended := make(chan error, 1)
		go func() { ended <- p.Transfer(t.Context(), successor.id, leader.mux.Up) }()
		<-asked
		last := p.Log().LastIndex()
		proposal := p.Propose(t.Context(), testutil.Batch(-1, -1, -1, 2), Guard{})
		synctest.Wait()
		if now := p.Log().LastIndex(); now != last || proposal.isDone() {
			t.Errorf("the log grew from %d to %d while the leadership was handed over", last, now)
		}
		close(refuse)
		if err := <-ended; err == nil {
			t.Error("the leadership moved to a replica that refused it")
		}
		_, err := testutil.Await(t.Context(), proposal)
		testutil.Must(t, err)
		g.awaitInSync()
	})
}

// TestMembersAreHeldToo (docs/internals/failover.md#forced-elections): while a leadership is handed
// over the members of the group do not change: the successor would miss the entry that says so, and
// lose the election.
func TestMembersAreHeldToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTimedTestGroup(t, testutil.LongTimings).leader().partition
		before := p.Log().ConfigurationIndex()
		members, _ := p.Membership()
		add := func() error { return members.AddNonvoter(raftgroup.ServerID(9, 9)) }
		testutil.Must(t, p.holdQueue(t.Context())) // as Transfer does
		if err := add(); err == nil || p.Log().ConfigurationIndex() != before {
			t.Errorf("a member was added during a transfer (%v)", err)
		}
		p.releaseQueue()
		testutil.Must(t, add())
		if p.Log().ConfigurationIndex() == before {
			t.Error("no member was added behind it")
		}
	})
}

// TestPeersHearOfTheNextInstance (docs/internals/failover.md#group-up): a follower had no space for
// a moment. What its leader holds for it comes as soon as its next instance runs, which says so,
// and not when the leader looks again by itself.
func TestPeersHearOfTheNextInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		leader := g.leader()
		testutil.Must(t, leader.append(1))
		g.awaitInSync()
		follower := g.others(leader)[0]
		old := follower.partition.current()
		fault := follower.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Err: vfs.ErrNoSpace, Nth: 1})
		began := time.Now()
		testutil.Must(t, leader.append(2))
		testutil.Eventually(t, "the append without space", func() bool { return fault.Fired() > 0 && follower.partition.current() != old })
		testutil.Eventually(t, "the follower to have everything", func() bool {
			return follower.partition.Log().LastIndex() == leader.partition.Log().LastIndex()
		})
		if took := time.Since(began); took > 2*restartDelay {
			t.Errorf("the follower was in step after %v, its next instance ran after %v", took, restartDelay)
		}
		g.awaitInSync()
	})
}
