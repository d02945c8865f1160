package host

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// forget has nodes know of no leader.
func (w *watched) forget(ids ...metadata.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range ids {
		for _, r := range w.nodes[id-1].replicas {
			r.state.Leader = ""
		}
	}
}

// wantAdopted wants a node to have stood for group 0 as the first, about a second
// after the fault.
func (w *watched) wantAdopted(id metadata.NodeID) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.stood) == 0 || w.stood[0].node != id || w.stood[0].after < orphanPatience || w.stood[0].after > orphanPatience+2*orphanInterval {
		w.t.Errorf("stood: %+v, want node %d after %v", w.stood, id, orphanPatience)
	}
}

// TestElectionThatCameToNothing: nobody is down, and nobody leads. The longest log
// stands first, and then the others, each with time for its election.
func TestElectionThatCameToNothing(t *testing.T) {
	inBubble(t, 3, 1, func(w *watched) {
		w.log(3, 5, 99)
		w.log(2, 5, 98)
		failures := 4
		w.wins = func(*watchedReplica) bool { failures--; return failures < 0 }
		w.fault(func() { w.forget(1, 2, 3) })
		w.pass(time.Minute)
		w.wantAdopted(3)
		if len(w.stood) != 5 {
			t.Fatalf("stood: %+v", w.stood)
		}
		for i, next := range []metadata.NodeID{2, 1, 3} {
			took := w.stood[i+1].after - w.stood[i].after
			if w.stood[i+1].node != next || took < orphanPatience-orphanInterval || took > orphanPatience+2*orphanInterval {
				t.Errorf("node %d after %v", w.stood[i+1].node, took)
			}
		}
	})
}

// TestManyOrphansAreAdoptedInTurn: a thousand elections at once would all fail again.
func TestManyOrphansAreAdoptedInTurn(t *testing.T) {
	inBubble(t, 3, 1000, func(w *watched) {
		w.log(3, 5, 99)
		w.fault(func() { w.forget(1, 2, 3) })
		w.pass(30 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		at := map[time.Duration]int{}
		for _, c := range w.stood {
			at[c.after.Truncate(orphanInterval)]++
		}
		for after, count := range at {
			if count > 3*maxAdopted {
				t.Errorf("%d elections at once, after %v", count, after)
			}
		}
		for _, r := range w.nodes[0].replicas {
			if r.state.Leader == "" {
				t.Fatalf("group %d has no leader after 30 s", r.state.Group.Partition)
			}
		}
	})
}

// TestWhoHearsNoLeaderDeposesNobody: one link is broken, or a replica has just
// started. The others have a leader.
func TestWhoHearsNoLeaderDeposesNobody(t *testing.T) {
	for _, alone := range [][]metadata.NodeID{{2}, {2, 3}} {
		inBubble(t, 5, 1, func(w *watched) {
			w.fault(func() { w.forget(alone...) })
			w.pass(time.Minute)
			w.wantStood(nil)
			if w.asked > 100 { // 4 a round, and fewer and fewer rounds
				t.Errorf("%d questions in a minute", w.asked)
			}
		})
	}
}

// TestLeaderThatIsNone: the others still follow a replica that leads no more; its
// process was back before anybody missed it, or it stepped down.
func TestLeaderThatIsNone(t *testing.T) {
	inBubble(t, 3, 1, func(w *watched) {
		w.fault(func() { w.forget(1) })
		w.pass(time.Minute)
		w.wantAdopted(1)
		if len(w.stood) != 1 {
			t.Errorf("stood: %+v", w.stood)
		}
	})
}

// TestDeniedLeader: it has no vote any more, and its node says that it does not lead.
func TestDeniedLeader(t *testing.T) {
	for _, c := range []struct {
		name      string
		by        metadata.NodeID
		term, now segment.Term
		elects    bool
	}{
		{"in this term", 1, 7, 7, true},
		{"in an earlier term", 1, 6, 7, false},
		{"by another", 3, 7, 7, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, 3, 1, func(w *watched) {
				w.log(2, 5, 99)
				w.mu.Lock()
				for _, n := range w.nodes {
					n.replicas[0].state.Term = c.now
				}
				w.nodes[0].replicas[0].silent = true
				w.mu.Unlock()
				w.fault(func() {
					for _, n := range w.nodes[1:] {
						n.detector.deny(transport.GroupID{}, c.by, c.term)
					}
				})
				w.pass(time.Minute)
				if c.elects {
					w.wantAdopted(2)
				} else {
					w.wantStood(nil)
				}
				for _, n := range w.nodes[1:] {
					if left := len(n.detector.denied); left > 0 {
						t.Errorf("node %d remembers %d denials", n.id, left)
					}
				}
			})
		})
	}
}

// TestDenialsOfSeveral: the leader's node says that it leads no more, and then another
// replica starts without a vote and says the same of itself.
func TestDenialsOfSeveral(t *testing.T) {
	inBubble(t, 5, 1, func(w *watched) {
		w.log(2, 5, 99)
		w.mu.Lock()
		for _, silent := range []int{0, 4} {
			w.nodes[silent].replicas[0].silent = true
		}
		w.mu.Unlock()
		w.fault(func() {
			for _, n := range w.nodes[1:4] {
				n.detector.deny(transport.GroupID{}, 1, 7)
				n.detector.deny(transport.GroupID{}, 5, 7)
			}
		})
		w.pass(time.Minute)
		w.wantAdopted(2)
	})
}

// TestCandidateLeftAlone stands as soon as there is somebody to elect it.
func TestCandidateLeftAlone(t *testing.T) {
	inBubble(t, 3, 1, func(w *watched) {
		w.log(2, 5, 99)
		w.network.Isolate(watchedHost(1), watchedHost(2), watchedHost(3))
		w.network.Isolate(watchedHost(2), watchedHost(3))
		w.forget(1, 2, 3)
		w.pass(time.Minute)
		w.fault(w.network.RestoreAll)
		w.pass(5 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.stood) == 0 || w.stood[0].after > 3*time.Second { // dialling again takes up to 2 s
			t.Errorf("stood: %+v", w.stood)
		}
	})
}

// TestLostElectionIsRepeated: the votes for a candidate were lost, and its term deposed
// the leader. No node is down, and raft's time-outs are far away.
func TestLostElectionIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.create("events", 1)
		c.ready()
		for range 3 { // one may be seen to by what replicas say when they start
			led, candidate := c.leader(topic, 0), (*replica.Replica)(nil)
			term := led.Leadership().Term
			var others []*transport.Facade
			for _, n := range c.nodes {
				p, ok := n.host.Partition(topic.ID, 0)
				if !ok {
					t.Fatal("no replica")
				}
				if p != led && candidate == nil {
					candidate = p
					continue
				}
				others = append(others, replica.Inspect(p).Transport())
			}
			for _, f := range others {
				f.WithholdVotes(true)
			}
			testutil.Must(t, replica.Inspect(candidate).Transport().Campaign(t.Context()))
			testutil.Eventually(t, "the leader is deposed", func() bool { return !led.Leadership().Leader })
			for _, f := range others {
				f.WithholdVotes(false)
			}
			testutil.Eventually(t, "another leader", func() bool {
				info, ok := c.nodes[0].host.Leader(topic.ID, 0)
				return ok && info.Node != raftutil.NoLeader && info.Term > term
			})
		}
	})
}

// TestLeaderIsBackAtOnce: the process of a broker ended and was started before anybody
// missed it, or all of them were. What it led has a leader again.
func TestLeaderIsBackAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, all := range []bool{false, true} {
			c := newHostsWith(t, 3, testutil.PatientTimings)
			topic := c.create("events", 3)
			c.ready()
			terms := map[int32]segment.Term{}
			for p := range int32(3) {
				terms[p] = c.leader(topic, p).Leadership().Term
			}
			for _, n := range c.nodes {
				if all {
					n.stop()
				}
			}
			for _, n := range c.nodes {
				n.stop()
				n.start()
				if !all {
					c.ready()
				}
			}
			c.ready()
			for p := range int32(3) {
				testutil.Eventually(t, "a leader of a later term", func() bool {
					info, ok := c.nodes[0].host.Leader(topic.ID, p)
					return ok && info.Node != raftutil.NoLeader && info.Term > terms[p]
				})
			}
		}
	})
}

// TestSlowDisksHaveTheirTime: who stands in the way of every election that takes longer
// than usual never has a leader.
func TestSlowDisksHaveTheirTime(t *testing.T) {
	d := newDetector(t.Context(), nil, nil, testutil.Discard())
	if got := d.patience(2, 1); got != 2*orphanPatience {
		t.Errorf("with a fast disk %s", got)
	}
	const sync = 200 * time.Millisecond
	d.pace = func() time.Duration { return sync }
	if got := d.patience(1, 1); got < orphanPatience+4*sync {
		t.Errorf("with a slow disk %s, and an election takes four syncs", got)
	}
}

// TestLeaderThatWasNeverReady: its disk hangs from its first entry on, and nobody hears the
// request to take over. The others learn that it leads no more.
func TestLeaderThatWasNeverReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.create("events", 1)
		c.inSync(topic, 0)
		before := c.leader(topic, 0).Leadership().Term
		next := c.nodes[c.ledBy(topic, 0)%3]
		for _, n := range c.nodes {
			n.host.mux.Handle(transport.MethodRaftHandOver, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
		}
		release := testutil.Stall(t, next.fs, "/topics/")
		p := partitionOn(t, next, topic)
		testutil.Must(t, replica.Inspect(p).Transport().Campaign(t.Context()))
		testutil.Eventually(t, "a leader whose disk does not hang", func() bool {
			elected := p.LastLedTerm()
			return elected > before && c.leader(topic, 0).Leadership().Term > elected
		})
		release()
	})
}

// TestTurnsAfterLongWithoutAMajority: to have asked in vain says nothing of how long an election
// takes. The first one with the majority back fails, and the same replica is the only one to win.
func TestTurnsAfterLongWithoutAMajority(t *testing.T) {
	inBubble(t, 3, 1, func(w *watched) {
		w.log(3, 5, 99)
		tries := 0
		w.wins = func(r *watchedReplica) bool {
			if r == w.nodes[2].replicas[0] {
				tries++
			}
			return tries == 2
		}
		w.fault(func() { w.forget(3) })
		w.pass(time.Minute)
		w.fault(func() { w.forget(1, 2) })
		w.pass(time.Minute)
		own := slices.DeleteFunc(w.stood, func(c candidacy) bool { return c.node != 3 })
		if len(own) != 2 || own[1].after-own[0].after > 4*orphanPatience {
			t.Errorf("stood: %+v", own)
		}
	})
}
