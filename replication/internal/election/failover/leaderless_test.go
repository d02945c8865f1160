package failover

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// roundsInAMinute is the most rounds of a probe that finds no majority.
const roundsInAMinute = int(time.Minute/maxPollInterval) + 10

// wantFirstCampaign requires a node to have campaigned first, about a second after the fault.
func (w *testCluster) wantFirstCampaign(id metadata.NodeID) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.campaigns) == 0 || w.campaigns[0].node != id || w.campaigns[0].after < timing.Election || w.campaigns[0].after > timing.Election+2*scanInterval {
		w.t.Errorf("campaigns: %+v, want node %d after %v", w.campaigns, id, timing.Election)
	}
}

// No node is down and no replica leads. The longest log campaigns first, then the others, each with
// time for its election.
func TestFailedElectionIsRepeated(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.log(3, 5, 99)
		w.log(2, 5, 98)
		failures := 4
		w.wins = func(*fakeReplica) bool { failures--; return failures < 0 }
		w.fault(func() { w.forget(1, 2, 3) })
		w.pass(time.Minute)
		w.wantFirstCampaign(3)
		if len(w.campaigns) != 5 {
			t.Fatalf("campaigns: %+v", w.campaigns)
		}
		for i, next := range []metadata.NodeID{2, 1, 3} {
			took := w.campaigns[i+1].after - w.campaigns[i].after
			if w.campaigns[i+1].node != next || took < timing.Election-scanInterval || took > timing.Election+2*scanInterval {
				t.Errorf("node %d after %v", w.campaigns[i+1].node, took)
			}
		}
	})
}

// slowWins makes each election take so long, and fail if another begins in its group meanwhile. It
// returns the most elections that were in flight at once.
func (w *testCluster) slowWins(d time.Duration, canWin func(*fakeReplica) bool) (most *int) {
	inFlight, most := 0, new(int)
	w.wins = func(r *fakeReplica) bool {
		inFlight++
		*most = max(*most, inFlight)
		term := r.state.Term + 1
		time.AfterFunc(d, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			inFlight--
			if r.state.Term != term || !canWin(r) {
				return
			}
			for _, n := range w.nodes {
				n.replicas[r.state.Group.Partition].state.Leader = r.state.Replica
			}
		})
		return false
	}
	return most
}

// A thousand concurrent elections would all fail again.
func TestManyLeaderlessGroupsElectInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups = 1000
		w := newTestCluster(t, 3, groups, true)
		w.log(3, 5, 99)
		most := w.slowWins(200*time.Millisecond, func(*fakeReplica) bool { return true })
		w.fault(func() { w.forget(1, 2, 3) })
		w.pass(10 * time.Second)

		w.mu.Lock()
		defer w.mu.Unlock()
		if *most > priority.WindowSize || len(w.campaigns) != groups {
			t.Errorf("%d elections of %d groups, %d at once", len(w.campaigns), groups, *most)
		}
	})
}

// Only the longest log can win, and its election takes longer than any node has reason to expect.
func TestStepsGrowUntilAnElectionEnds(t *testing.T) {
	for name, loseLeader := range map[string]func(*testCluster){
		"no node is down":   func(w *testCluster) { w.forget(1, 2, 3) },
		"the leader's node": func(w *testCluster) { w.kill(1) },
	} {
		inBubble(t, 3, 1, func(w *testCluster) {
			w.log(3, 5, 99)
			w.slowWins(1800*time.Millisecond, func(r *fakeReplica) bool { return r.node.id == 3 })
			w.fault(func() { loseLeader(w) })
			w.pass(15 * time.Second)

			if st, _ := w.nodes[1].replicas[0].VoterState(); st.Leader != serverID(3) {
				t.Errorf("%s: campaigns %+v", name, w.campaigns)
			}
		})
	}
}

// A minority knows no leader, because a link is broken or a replica has just started.
func TestLeaderlessMinorityDeposesNoLeader(t *testing.T) {
	for _, alone := range [][]metadata.NodeID{{2}, {2, 3}} {
		inBubble(t, 5, 1, func(w *testCluster) {
			w.fault(func() { w.forget(alone...) })
			w.pass(time.Minute)
			w.wantCampaigns(nil)
			if w.messages > len(alone)*4*roundsInAMinute {
				t.Errorf("%d questions in a minute", w.messages)
			}
		})
	}
}

// The others still follow a former leader, which has stepped down or restarted unnoticed.
func TestFormerLeaderIsReplaced(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.fault(func() { w.forget(1) })
		w.pass(time.Minute)
		w.wantFirstCampaign(1)
		if len(w.campaigns) != 1 {
			t.Errorf("campaigns: %+v", w.campaigns)
		}
	})
}

// The former leader has no vote any more, and its node reports that it does not lead.
func TestNotLeaderReply(t *testing.T) {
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
			inBubble(t, 3, 1, func(w *testCluster) {
				w.log(2, 5, 99)
				w.mu.Lock()
				for _, n := range w.nodes {
					n.replicas[0].state.Term = c.now
				}
				w.nodes[0].replicas[0].silent = true
				w.mu.Unlock()
				w.fault(func() {
					for _, n := range w.nodes[1:] {
						n.detector.NotLeader(transport.GroupID{}, c.by, c.term)
					}
				})
				w.pass(time.Minute)
				if c.elects {
					w.wantFirstCampaign(2)
				} else {
					w.wantCampaigns(nil)
				}
				for _, n := range w.nodes[1:] {
					if left := len(n.detector.notLeaders); left > 0 {
						t.Errorf("node %d remembers %d denials", n.id, left)
					}
				}
			})
		})
	}
}

// The leader's node reports that it no longer leads. Then another replica starts without a vote and
// reports the same of itself.
func TestNotLeaderRepliesOfSeveralNodes(t *testing.T) {
	inBubble(t, 5, 1, func(w *testCluster) {
		w.log(2, 5, 99)
		w.mu.Lock()
		for _, silent := range []int{0, 4} {
			w.nodes[silent].replicas[0].silent = true
		}
		w.mu.Unlock()
		w.fault(func() {
			for _, n := range w.nodes[1:4] {
				n.detector.NotLeader(transport.GroupID{}, 1, 7)
				n.detector.NotLeader(transport.GroupID{}, 5, 7)
			}
		})
		w.pass(time.Minute)
		w.wantFirstCampaign(2)
	})
}

// An isolated replica campaigns as soon as a majority is back.
func TestCandidateLeftAlone(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.log(2, 5, 99)
		w.network.Isolate(hostName(1), hostName(2), hostName(3))
		w.network.Isolate(hostName(2), hostName(3))
		w.forget(1, 2, 3)
		w.pass(time.Minute)
		w.fault(w.network.RestoreAll)
		w.pass(5 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		// dialing again takes up to 2 s
		if len(w.campaigns) == 0 || w.campaigns[0].after > 3*time.Second {
			t.Errorf("campaigns: %+v", w.campaigns)
		}
	})
}

// A group in which every slow election is interrupted never gets a leader.
func TestSlowDisksHaveTheirTime(t *testing.T) {
	d := New(Config{VoteLatency: func() time.Duration { return 0 }})
	if got := d.slack(1); got != 0 {
		t.Errorf("with a fast disk %s", got)
	}
	const sync = 200 * time.Millisecond
	d.voteLatency = func() time.Duration { return sync }
	if got := d.slack(1); got < 4*sync {
		t.Errorf("with a slow disk %s, and an election takes four syncs", got)
	}
}

// Failed polls say nothing about how long an election takes. The first election after the majority
// is back fails, and only the same replica can win the next.
func TestTurnsAfterLongWithoutAMajority(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.log(3, 5, 99)
		tries := 0
		w.wins = func(r *fakeReplica) bool {
			if r == w.nodes[2].replicas[0] {
				tries++
			}
			return tries == 2
		}
		w.fault(func() { w.forget(3) })
		w.pass(time.Minute)
		w.fault(func() { w.forget(1, 2) })
		w.pass(time.Minute)
		own := slices.DeleteFunc(w.campaigns, func(c campaign) bool { return c.node != 3 })
		if len(own) != 2 || own[1].after-own[0].after > 4*timing.Election {
			t.Errorf("campaigns: %+v", own)
		}
	})
}

// Three of five are left. Node 2 still follows node 1, which has stepped down, and so agrees only
// with that one. Node 3 has the only log that can win, and comes back after the others have backed off.
func TestLongestLogReturnsToAFormerLeader(t *testing.T) {
	for away := 10 * time.Second; away < 20*time.Second; away += time.Second {
		inBubble(t, 5, 1, func(w *testCluster) {
			setSilent := func(silent bool) {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.nodes[2].replicas[0].silent = silent
				w.wins = func(r *fakeReplica) bool { return r.node.id == 3 }
			}
			setSilent(true)
			w.log(3, 99, 999)
			w.kill(4)
			w.kill(5)
			w.forget(1, 3)
			w.pass(away)
			w.fault(func() { setSilent(false) })
			w.pass(2*timing.Election + 5*scanInterval)
			if st, _ := w.nodes[1].replicas[0].VoterState(); st.Leader != serverID(3) {
				t.Errorf("after %v away: campaigns %+v", away, w.campaigns)
			}
		})
	}
}

func TestNodesThatRespondTooLateBackOff(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.pass(scanInterval)
		for _, n := range w.nodes {
			n.Handle(transport.MethodLeaderless, func(r *transport.Request) {
				select {
				case <-time.After(2 * busyPollTimeout):
				case <-r.Context().Done():
				}
				n.detector.handleLeaderless(r)
			})
		}
		w.forget(1, 2, 3)
		w.pass(time.Minute)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.messages == 0 || w.messages > 3*2*roundsInAMinute {
			t.Errorf("%d polls in a minute", w.messages)
		}
	})
}

// Every leader reports its own term to its followers.
func TestElectionOfThePresentLeaderDeposesNone(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		const term = 7
		w.mu.Lock()
		for _, n := range w.nodes {
			n.replicas[0].state.Term = term
		}
		w.mu.Unlock()

		w.fault(func() {
			for _, n := range w.nodes {
				n.detector.Elected(transport.GroupID{}, term)
			}
		})
		w.pass(time.Minute)
		w.wantCampaigns(nil)
	})
}

// Thousands of groups have lacked a majority for long. Then another loses its leader, and its first
// choice fails.
func TestGroupsWithoutAMajorityLengthenNoStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 3, 3000, true)
		w.mu.Lock()
		for _, n := range w.nodes[1:] {
			for _, r := range n.replicas[1:] {
				r.state.Leader = ""
				r.state.Voters = slices.Concat(r.state.Voters, []raft.ServerID{serverID(4), serverID(5)})
			}
		}
		w.mu.Unlock()
		w.pass(15 * time.Second)

		w.wins = func(r *fakeReplica) bool { return r.node.id == 3 }
		w.fault(func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.nodes[0].replicas[0].silent = true
			for _, n := range w.nodes {
				n.replicas[0].state.Leader = ""
			}
		})
		w.pass(4 * time.Second)

		if st, _ := w.nodes[1].replicas[0].VoterState(); st.Leader != serverID(3) {
			t.Errorf("campaigns: %+v", w.campaigns)
		}
	})
}
