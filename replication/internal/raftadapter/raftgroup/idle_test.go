package raftgroup

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
)

// idling is a leader of term 5 whose follower on node 2 has acknowledged all there is, has
// heard that it is committed, and accepts the heartbeats.
type idling struct {
	*testing.T
	network  *fakeNetwork
	leader   *endpoint
	instance *fakeRaft
	follower atomic.Pointer[func(any) any] // the answers of its raft
	sent     *recorder
}

func newIdling(t *testing.T) *idling {
	g := &idling{T: t, network: newFakeNetwork(t), sent: &recorder{}}
	g.answers(accepts)
	beats := NewHeartbeats(g.network.node(1), 5*time.Second, 50*time.Millisecond)
	t.Cleanup(beats.Close)
	g.leader, g.instance = newEndpoint(t, g.network, 1, Config{Heartbeats: beats}), leading(5, 3)
	g.instance.commit = 3
	g.leader.Bind(g.instance)
	newEndpoint(t, g.network, 2, Config{}).answer(t, func(command any) any { return g.answer(command) })
	g.network.sent = g.sent.sent
	g.ask()
	g.beat()
	return g
}

// answers sets what the follower's raft says from now on.
func (g *idling) answers(with func(any) any) { g.follower.Store(&with) }

func (g *idling) answer(command any) any { return (*g.follower.Load())(command) }

// ask is raft's question after its CommitTimeout; it reports whether it was sent.
func (g *idling) ask() bool {
	g.Helper()
	g.sent.take()
	resp, err := g.leader.appendTo(2, &raft.AppendEntriesRequest{Term: 5, PrevLogEntry: 3, PrevLogTerm: 4, LeaderCommitIndex: 3})
	if err != nil || resp.Term < 5 {
		g.Fatalf("%+v, %v", resp, err)
	}
	sent := len(g.sent.take()) > 0
	if !sent && (!resp.Success || resp.Term != 5 || resp.LastLog != 3) {
		g.Fatalf("an answer of nobody's: %+v", resp)
	}
	return sent
}

// beat sends a heartbeat.
func (g *idling) beat() {
	g.Helper()
	if _, err := g.leader.appendTo(2, &raft.AppendEntriesRequest{Term: 5}); err != nil {
		g.Fatal(err)
	}
}

// TestIdleFollowerIsNotAsked, and stays in sync by its heartbeats alone; whatever may have
// changed what it would answer has it asked.
func TestIdleFollowerIsNotAsked(t *testing.T) {
	for name, change := range map[string]func(*idling){
		"has started again": func(g *idling) { g.leader.leadership.groupUp(testID(2)) },
		"was away": func(g *idling) {
			g.network.setLink(1, 2, false)
			g.leader.leadership.peersChanged()
			g.network.setLink(1, 2, true)
		},
		"is in a later term": func(g *idling) {
			g.answers(func(any) any { return &raft.AppendEntriesResponse{Term: 6} })
			g.beat()
		},
		"is not heard": func(g *idling) {
			g.network.mu.Lock()
			defer g.network.mu.Unlock()
			g.network.silence = timing.StandIn + 1
		},
		"answers no heartbeats": func(*idling) { <-time.After(1100 * time.Millisecond) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newIdling(t)
				for range 20 {
					<-time.After(time.Second)
					if g.beat(); g.ask() {
						t.Fatal("asked, though nothing has happened")
					}
				}
				if !g.leader.Matches(5)[testID(2)].InSyncForClients(time.Now()) {
					t.Error("an idle follower is not in sync")
				}
				change(g)
				if !g.ask() {
					t.Error("not asked")
				}
			})
		})
	}
}

// TestLaggingFollowerIsNoIdleOne: heartbeats say nothing about a log.
func TestLaggingFollowerIsNoIdleOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newIdling(t)
		g.instance.change(func(r *fakeRaft) { r.last = 4 })
		for range 11 {
			<-time.After(time.Second)
			g.beat()
		}
		if g.leader.Matches(5)[testID(2)].InSyncForClients(time.Now()) {
			t.Error("in sync without the last entry")
		}
		if g.leader.leadership.groupUp(testID(2)); !g.ask() {
			t.Error("not asked")
		}
	})
}

// TestFollowerIsBack: it was missed, perhaps by a call that was answered late, and nothing
// is committed since that it would have to hear. The next heartbeat finds it there, and then
// it is asked what it holds.
func TestFollowerIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newIdling(t)
		p, err := g.leader.leadership.follower(testID(2))
		if err != nil {
			t.Fatal(err)
		}
		p.missed(holdReason{unknown: true})
		if g.leader.Matches(5)[testID(2)].InSyncForClients(time.Now()) {
			t.Error("in sync though it is away")
		}
		g.beat()
		<-time.After(5 * time.Millisecond)
		synctest.Wait()
		if !g.leader.Matches(5)[testID(2)].InSyncForClients(time.Now()) {
			t.Error("not in sync though it is back")
		}
	})
}

// TestFollowerThatLostItsEnd had acknowledged an entry, and its machine went down before that
// was synced. It is found out as soon as it is back, raft is told to send again, and until it has
// everything it is not in sync.
func TestFollowerThatLostItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newIdling(t)
		told := 0
		g.leader.local.config.OnLoss = func() { told++ }
		held := uint64(2)
		g.answers(func(command any) any {
			args := command.(*raft.AppendEntriesRequest)
			last, _ := lastEntry(args)
			resp := &raft.AppendEntriesResponse{Term: 5, LastLog: held, Success: args.PrevLogEntry <= held}
			if resp.Success {
				held = max(held, last)
			}
			return resp
		})
		g.leader.leadership.groupUp(testID(2))
		<-time.After(5 * time.Millisecond)
		synctest.Wait()
		if told != 1 {
			t.Errorf("raft was told %d times, want once", told)
		}
		if _, err := g.leader.appendTo(2, &raft.AppendEntriesRequest{Term: 5, PrevLogEntry: 2, PrevLogTerm: 4}); err != nil {
			t.Fatal(err)
		}
		if m := g.leader.Matches(5)[testID(2)]; m.Index != 2 || m.InSyncForClients(time.Now()) {
			t.Errorf("with entry 2 of 3: %+v", m)
		}
	})
}

// TestFormerMemberIsLeftAlone: it would refuse for as long as this leader leads.
func TestFormerMemberIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newIdling(t)
		g.instance.change(func(r *fakeRaft) { r.servers = []raft.Server{{Suffrage: raft.Voter, ID: testID(1)}} })
		g.sent.take()
		g.leader.leadership.groupUp(testID(2))
		<-time.After(5 * time.Second)
		synctest.Wait()
		if n := len(g.sent.take()); n > 0 {
			t.Errorf("%d requests to one that is no member", n)
		}
	})
}

// TestShortBreakOfAConnection: the follower has noticed nothing, and says nothing.
func TestShortBreakOfAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newIdling(t)
		for _, up := range []bool{false, true} {
			g.network.setLink(1, 2, up)
			g.leader.leadership.peersChanged()
		}
		<-time.After(5 * time.Millisecond)
		synctest.Wait()
		if !g.leader.Matches(5)[testID(2)].InSyncForClients(time.Now()) {
			t.Error("not in sync, though it has everything")
		}
	})
}
