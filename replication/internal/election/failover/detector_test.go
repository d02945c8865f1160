package failover

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// The longest log campaigns at once. Ties follow the order of the configuration.
func TestDeadLeaderIsReplacedByTheLongestLog(t *testing.T) {
	type end struct {
		term  segment.Term
		index segment.Index
	}
	for _, c := range []struct {
		two, three end
		first      metadata.NodeID
	}{
		{end{5, 9}, end{5, 9}, 2},
		{end{5, 9}, end{5, 10}, 3},
		{end{5, 99}, end{6, 10}, 3},
		{end{6, 9}, end{5, 10}, 2},
	} {
		inBubble(t, 3, 1, func(w *testCluster) {
			w.log(2, c.two.term, c.two.index)
			w.log(3, c.three.term, c.three.index)
			w.fault(func() { w.kill(1) })
			w.pass(time.Minute)
			w.wantCampaigns([]metadata.NodeID{c.first}, 0)
		})
	}
}

// The first choice fails, for example because it has just died. The replicas keep taking turns,
// since raft's own timeouts are far away.
func TestSecondChoiceAfter300ms(t *testing.T) {
	inBubble(t, 5, 1, func(w *testCluster) {
		w.log(4, 5, 12)
		w.log(3, 5, 11)
		w.log(2, 5, 10)
		w.wins = func(r *fakeReplica) bool { return r.node.id == 2 }
		w.fault(func() { w.kill(1) })
		w.pass(time.Minute)
		// Three of five agree before the fourth suspects the leader, so the order of the two losers
		// is not defined.
		if n := len(w.campaigns); n != 3 || w.campaigns[2].node != 2 || w.campaigns[2].after > 2*timing.PeerGrace+2*minPollInterval {
			t.Errorf("campaigns: %+v", w.campaigns)
		}
	})
	inBubble(t, 3, 1, func(w *testCluster) {
		var stood int
		w.wins = func(r *fakeReplica) bool { stood++; return stood == 4 }
		w.fault(func() { w.kill(1) })
		w.pass(time.Minute)
		w.wantCampaigns([]metadata.NodeID{2, 3, 2, 3}, 0, timing.PeerGrace, timing.Election, timing.Election+2*timing.PeerGrace)
	})
}

// The leader is healthy, and one follower has lost its link to it in one or both directions. No
// replica campaigns, and the polls back off.
func TestOneSuspicionStartsNoElection(t *testing.T) {
	one, two := hostName(1), hostName(2)
	for name, fault := range map[string]func(*transporttest.Network){
		"cut":                     func(n *transporttest.Network) { n.Cut(one, two); n.Cut(two, one) },
		"silent":                  func(n *transporttest.Network) { n.Isolate(two, one) },
		"deaf to the leader":      func(n *transporttest.Network) { n.Drop(one, two) },
		"not heard by the leader": func(n *transporttest.Network) { n.Drop(two, one) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 3, 1, func(w *testCluster) {
				w.log(2, 5, 99) // it would be elected
				w.fault(func() { fault(w.network) })
				w.pass(time.Minute)
				w.wantCampaigns(nil)
				if w.messages == 0 && name != "not heard by the leader" {
					t.Error("it did not even ask: the test shows nothing")
				}
				if most := int(time.Minute/maxPollInterval) + 10; w.messages > most {
					t.Errorf("%d messages in a minute, at most %d", w.messages, most)
				}
			})
		})
	}
}

// The leader hears its followers, but they do not hear it.
func TestOneWayLossOfTheLeader(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.fault(func() {
			w.network.Drop(hostName(1), hostName(2))
			w.network.Drop(hostName(1), hostName(3))
		})
		w.pass(1500 * time.Millisecond)
		if len(w.campaigns) != 1 || w.campaigns[0].node != 2 {
			t.Errorf("campaigns: %+v", w.campaigns)
		}
		w.pass(time.Minute)
		if len(w.campaigns) != 1 {
			t.Errorf("campaigns: %+v", w.campaigns)
		}
	})
}

// Two of five voters suspect the leader.
func TestMinorityStartsNoElection(t *testing.T) {
	inBubble(t, 5, 1, func(w *testCluster) {
		w.fault(func() {
			w.network.Isolate(hostName(1), hostName(2), hostName(3))
		})
		w.pass(time.Minute)
		w.wantCampaigns(nil)
		if most := 3 * 2 * (int(time.Minute/maxPollInterval) + 10); w.messages > most {
			t.Errorf("%d messages in a minute, at most %d", w.messages, most)
		}
	})
}

// The longest log has long backed off when the other follower also suspects the leader. It must
// poll at once, each time.
func TestLaterSuspicionWakesTheProbe(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.log(2, 5, 99)
		w.network.Cut(hostName(1), hostName(2))
		for range 2 {
			w.pass(time.Minute + 100*time.Millisecond)
			w.fault(func() { w.network.Cut(hostName(1), hostName(3)) })
			w.pass(time.Second)
			w.wantCampaigns([]metadata.NodeID{2}, 0)
			w.network.Restore(hostName(1), hostName(3))
			w.network.Restore(hostName(3), hostName(1))
			w.pass(3 * time.Second)
			w.follow(1)
		}
	})
}

// One follower loses its link and gets it back. Then the other loses its link.
func TestAgreementsAreNotRemembered(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.fault(func() { w.network.Cut(hostName(1), hostName(3)) })
		w.pass(5 * time.Second)
		w.network.RestoreAll()
		w.pass(2 * time.Second)
		w.network.Cut(hostName(1), hostName(2))
		w.pass(time.Minute)
		w.wantCampaigns(nil)
	})
}

// The leader is dead, and the state of the other follower decides whether it agrees.
func TestWhoAgrees(t *testing.T) {
	for name, c := range map[string]struct {
		change func(r *fakeReplica)
		stands bool
	}{
		"a voter":                     {func(*fakeReplica) {}, true},
		"in no term with a leader":    {func(r *fakeReplica) { r.state.Leader = "" }, true},
		"without a vote":              {func(r *fakeReplica) { r.silent = true }, false},
		"under another leader":        {func(r *fakeReplica) { r.state.Leader = serverID(3) }, false},
		"under the node that polls":   {func(r *fakeReplica) { r.state.Leader = serverID(2) }, true},
		"another disk than the voter": {func(r *fakeReplica) { r.state.Replica = raftgroup.ServerID(3, 99) }, false},
		"speaks for a third":          {func(r *fakeReplica) { r.state.Replica = serverID(1) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 3, 1, func(w *testCluster) {
				w.mu.Lock()
				c.change(w.nodes[2].replicas[0])
				w.nodes[2].replicas[0].state.LastIndex-- // so that it is not the first choice
				w.mu.Unlock()
				w.fault(func() { w.kill(1) })
				w.pass(2 * timing.PeerGrace)
				if stands := len(w.campaigns) > 0 && w.campaigns[0].node == 2; stands != c.stands {
					t.Errorf("campaigns: %+v", w.campaigns)
				}
			})
		})
	}
}

// A new leader is elected between the poll and its responses.
func TestElectedDuringPoll(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.network.Delay(hostName(3), hostName(2), 100*time.Millisecond)
		w.log(2, 5, 99)
		w.fault(func() { w.kill(1) })
		w.pass(50 * time.Millisecond)
		w.follow(3)
		w.pass(time.Minute)
		w.wantCampaigns(nil)
	})
}

// The leader is heard again between the poll and its responses.
func TestLeaderReturnsDuringPoll(t *testing.T) {
	for _, back := range []bool{false, true} {
		inBubble(t, 3, 1, func(w *testCluster) {
			w.network.Delay(hostName(3), hostName(2), 200*time.Millisecond)
			w.pass(5 * time.Second)
			w.log(2, 5, 99)
			w.fault(func() {
				w.network.Cut(hostName(1), hostName(3))
				synctest.Wait() // so that node 3 suspects the leader when it is polled
				w.network.Cut(hostName(1), hostName(2))
			})
			w.pass(60 * time.Millisecond)
			if back {
				w.network.Restore(hostName(1), hostName(2))
				w.network.Restore(hostName(2), hostName(1))
			}
			w.pass(190 * time.Millisecond)
			if stood := len(w.campaigns) > 0; stood == back {
				t.Errorf("campaigns: %+v, and the leader came back: %v", w.campaigns, back)
			}
		})
	}
}

// The number of messages does not depend on the number of groups.
func TestThousandGroupsAreOnePoll(t *testing.T) {
	inBubble(t, 3, 1000, func(w *testCluster) {
		w.fault(func() { w.kill(1) })
		w.pass(time.Minute)
		if len(w.campaigns) != 1000 || w.campaigns[999].after > 60*time.Millisecond {
			t.Errorf("%d elections, the last after %v", len(w.campaigns), w.campaigns[len(w.campaigns)-1].after)
		}
		if w.messages > 4 {
			t.Errorf("%d messages", w.messages)
		}
	})
}

// The poll is split into several messages.
func TestMoreGroupsThanAMessageHolds(t *testing.T) {
	groups := raftgroup.MaxSuspicions + 1
	inBubble(t, 3, groups, func(w *testCluster) {
		w.fault(func() { w.kill(1) })
		w.pass(time.Second)
		if len(w.campaigns) != groups {
			t.Errorf("%d elections of %d", len(w.campaigns), groups)
		}
	})
}

// A probe that has ended does not prevent the next one.
func TestNodeThatDiesAgain(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		cut := func() {
			w.network.Cut(hostName(1), hostName(2))
			w.network.Cut(hostName(1), hostName(3))
		}
		for range 3 {
			w.fault(cut)
			w.pass(5 * time.Second)
			w.wantCampaigns([]metadata.NodeID{2}, 0)
			w.network.RestoreAll()
			w.pass(3 * time.Second)
			w.follow(1)
		}
	})
}

// A peer that lists its replica twice does not make a majority.
func TestAVoterCountsOnce(t *testing.T) {
	s := &groupPoll{VoterState: raftutil.VoterState{Voters: []raft.ServerID{serverID(2), serverID(3)}}}
	agreement := raftgroup.Agreement{Replica: serverID(3)}
	if !s.counts(3, agreement) || s.counts(4, agreement) {
		t.Error("it speaks for the replica of another node, or not for its own")
	}
	s.agreements = append(s.agreements, agreement)
	if s.counts(3, agreement) {
		t.Error("it counts twice")
	}
}

// Raft's own timeout expires on some or all followers before the silent leader is suspected.
func TestRaftTimeoutBeforeSuspicion(t *testing.T) {
	for _, followers := range [][]int{{1}, {2}, {1, 2}} {
		inBubble(t, 3, 1, func(w *testCluster) {
			w.fault(func() { w.network.Isolate(hostName(1), hostName(2), hostName(3)) })
			w.pass(900 * time.Millisecond)
			w.mu.Lock()
			for _, f := range followers {
				w.nodes[f].replicas[0].state.Leader = ""
			}
			w.mu.Unlock()
			w.pass(600 * time.Millisecond)
			if len(w.campaigns) != 1 || w.campaigns[0].node != 2 {
				t.Errorf("campaigns: %+v, of whom %v knew no leader", w.campaigns, followers)
			}
		})
	}
}
