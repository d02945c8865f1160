package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
)

// hang makes every write and sync of a node's partitions hang until release.
func (n *testNode) hang() (release func()) { return testutil.Stall(n.group.t, n.fs, "/topics/") }

// others returns all nodes but one.
func (g *testGroup) others(one *testNode) []*testNode {
	first := int(one.id) % len(g.nodes)
	return []*testNode{g.nodes[first], g.nodes[(first+1)%len(g.nodes)]}
}

// append proposes one value and waits for the outcome.
func (n *testNode) append(v uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	_, err := testutil.Await(ctx, n.partition.Propose(ctx, testutil.Batch(-1, -1, -1, v), Guard{}))
	return err
}

// TestLeaderWithHungDiskIsReplaced (D15): its process is alive, it responds to pings, and raft's
// heartbeats would continue forever.
func TestLeaderWithHungDiskIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		old := g.leader()
		testutil.Must(t, old.append(1))
		term := old.role().Term
		release := old.hang()
		began := time.Now()
		const offered = 3 * maxAppendEntries // more than raft takes before it stores
		var proposals []*Proposal
		for i := range uint64(offered) {
			proposals = append(proposals, old.partition.Propose(t.Context(), testutil.Batch(-1, -1, -1, 100+i), Guard{}))
		}
		next := old
		testutil.Eventually(t, "the next leader", func() bool { next = g.ready(); return next != nil && next != old })
		if took := time.Since(began); took >= testutil.StuckReplaced || took < timing.Hang {
			t.Errorf("the leader with the hung disk was replaced after %v", took)
		}
		refused := 0
		for i, p := range proposals {
			select {
			case <-p.Done():
			default:
				t.Fatalf("batch %d waits for the disk", i)
			}
			_, err := p.Result()
			switch {
			case errors.Is(err, ErrNotLeader):
				refused++
			case !errors.Is(err, ErrUnknownOutcome), refused > 0:
				t.Fatalf("batch %d: %v, behind %d that were refused", i, err, refused)
			}
		}
		if refused == 0 || refused == offered {
			t.Errorf("%d of %d batches were never appended", refused, offered)
		}
		if err := old.append(2); !errors.Is(err, ErrNotLeader) {
			t.Errorf("a batch for the leader that gave up: %v, want %v", err, ErrNotLeader)
		}
		testutil.Must(t, next.append(3))
		<-time.After(time.Minute)
		if l := next.role(); !l.Ready || l.Term != term+1 {
			t.Errorf("while one disk hangs there was more than one election: %+v after term %d", l, term)
		}
		release()
		g.awaitInSync()
		for _, n := range g.nodes {
			if read := testutil.Values(t, n.partition.Log()); len(read) != 2 || read[0] != 1 || read[1] != 3 {
				t.Errorf("node %d has %v, want what was acknowledged", n.id, read)
			}
			if err := n.partition.Failed(); err != nil || n.fatalError() != nil {
				t.Errorf("node %d is out of its group: %v, %v", n.id, err, n.fatalError())
			}
		}
		testutil.Must(t, next.append(4))
	})
}

// TestHeartbeatsOfHungLeaderAreWithheld: the request to campaign is lost, and the followers time
// out.
func TestHeartbeatsOfHungLeaderAreWithheld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		old := g.leader()
		for _, n := range g.others(old) {
			n.mux.Handle(transport.MethodRaftHandOver, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
		}
		release := old.hang()
		began := time.Now()
		old.partition.Propose(t.Context(), testutil.Batch(-1, -1, -1, 1), Guard{})
		testutil.Eventually(t, "the next leader", func() bool { next := g.ready(); return next != nil && next != old })
		if took := time.Since(began); took >= testutil.StuckReplaced {
			t.Errorf("the leader with the hung disk was replaced after %v", took)
		}
		release()
		g.awaitInSync()
	})
}

// TestFirstSuccessorFails: the follower that holds most cannot be made to campaign.
func TestFirstSuccessorFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		old := g.leader()
		testutil.Must(t, old.append(1))
		var first raft.ServerID
		testutil.Eventually(t, "both followers to have acknowledged everything", func() bool {
			matches := old.partition.current().transport.Matches(old.role().Term)
			first = old.partition.successors(matches)[0]
			a, b := matches[g.replicaID(g.others(old)[0])], matches[g.replicaID(g.others(old)[1])]
			return a.Index == b.Index && a.Index == old.partition.Log().LastIndex()
		})
		for _, n := range g.others(old) {
			if g.replicaID(n) == first {
				n.mux.Handle(transport.MethodRaftHandOver, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
			}
		}
		release := old.hang()
		began := time.Now()
		old.partition.Propose(t.Context(), testutil.Batch(-1, -1, -1, 1), Guard{})
		testutil.Eventually(t, "the next leader", func() bool { next := g.ready(); return next != nil && next != old })
		if took := time.Since(began); took >= testutil.StuckReplaced {
			t.Errorf("the leader with the hung disk was replaced after %v", took)
		}
		release()
		g.awaitInSync()
	})
}

// TestHungDiskRecoversBeforeTheElection: no leader was elected meanwhile. The resigned term is over
// anyway, and the group continues in a later one.
func TestHungDiskRecoversBeforeTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		old := g.leader()
		term := old.role().Term
		for _, n := range g.others(old) {
			n.mux.Handle(transport.MethodRaftHandOver, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
		}
		release := old.hang()
		old.partition.Propose(t.Context(), testutil.Batch(-1, -1, -1, 1), Guard{})
		testutil.Eventually(t, "the leader to give up", func() bool { return !old.role().Leader })
		release()
		if err := old.append(2); !errors.Is(err, ErrNotLeader) {
			t.Errorf("a batch in the term that was given up: %v, want %v", err, ErrNotLeader)
		}
		late := newProposal(testutil.Batch(-1, -1, -1, 3), segment.Header{}, Guard{}) // offered when it still led
		testutil.Must(t, old.partition.queue.add(t.Context(), late))
		<-late.Done()
		if _, err := late.Result(); !errors.Is(err, ErrNotLeader) {
			t.Errorf("a batch that was queued in the term that was given up: %v, want %v", err, ErrNotLeader)
		}
		if next := g.leader(); next.role().Term <= term {
			t.Errorf("term %d leads again, it was given up", next.role().Term)
		}
		g.awaitInSync()
	})
}

// TestHungDiskRecoversAfterTheElection: by the time the second follower is asked to
// campaign, the first leads, and this replica follows it.
func TestHungDiskRecoversAfterTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		old := g.leader()
		testutil.Must(t, old.append(1))
		term := old.role().Term
		release := old.hang()
		hung := old.partition.Propose(t.Context(), testutil.Batch(-1, -1, -1, 2), Guard{})
		next := old
		testutil.Eventually(t, "the next leader", func() bool { next = g.ready(); return next != nil && next != old })
		began := time.Now()
		release()
		testutil.Must(t, next.append(3))
		testutil.Eventually(t, "the old leader to follow", func() bool { return old.partition.current().raft.CurrentTerm() == uint64(term)+1 })
		if time.Since(began) >= timing.PeerGrace {
			t.Fatal("the second follower was asked before")
		}
		<-time.After(time.Minute)
		if l := next.role(); !l.Ready || l.Term != term+1 {
			t.Errorf("the leader that was elected is %+v, after term %d", l, term)
		}
		if _, err := hung.Result(); !errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("the batch that waited for the disk: %v", err)
		}
		g.awaitInSync()
	})
}

// TestHungLeaderWithoutSuccessor: resigning would leave the group without a leader.
func TestHungLeaderWithoutSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		old := g.leader()
		testutil.Must(t, old.append(1))
		away := g.others(old)[0]
		for _, n := range g.nodes {
			if n != away {
				g.network.Isolate(transporttest.Host(away.address), transporttest.Host(n.address))
			}
		}
		testutil.Eventually(t, "the follower to be gone", func() bool { return !old.mux.Up(away.id) })
		release := old.hang()
		hung := old.partition.Propose(t.Context(), testutil.Batch(-1, -1, -1, 2), Guard{})
		<-time.After(2 * testutil.StuckReplaced)
		if !old.role().Ready {
			t.Error("the leader gave up, and no other can be elected")
		}
		release()
		<-hung.Done()
		if _, err := hung.Result(); err != nil {
			t.Errorf("the batch that waited for the disk: %v", err)
		}
		g.network.RestoreAll()
		g.awaitInSync()
	})
}

// TestFollowerWithHungDisk (D16): the writers go on, and it catches up when the disk
// is back, with the same leader.
func TestFollowerWithHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.LongTimings)
		leader := g.leader()
		term := leader.role().Term
		hung := g.others(leader)[0]
		release := hung.hang()
		for i := range uint64(60) {
			began := time.Now()
			testutil.Must(t, leader.append(i))
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Fatalf("batch %d took %v", i, took)
			}
			<-time.After(time.Second)
		}
		release()
		began := time.Now()
		g.awaitInSync()
		if took := time.Since(began); took > 200*time.Millisecond {
			t.Errorf("the follower was in step %v after its disk came back", took)
		}
		if l := leader.role(); !l.Ready || l.Term != term {
			t.Errorf("the leader is %+v, was ready in term %d", l, term)
		}
	})
}
