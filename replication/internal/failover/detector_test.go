package failover

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment"
)

// TestDeadLeaderIsReplacedByTheLongestLog: at once, and ties in the order of the
// configuration.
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

// TestSecondChoiceAfter300ms: who should have won died in that moment, say. And
// again, since raft's own time-outs may be far away.
func TestSecondChoiceAfter300ms(t *testing.T) {
	inBubble(t, 5, 1, func(w *testCluster) {
		w.log(4, 5, 12)
		w.log(3, 5, 11)
		w.log(2, 5, 10)
		w.wins = func(r *fakeReplica) bool { return r.node.id == 2 }
		w.fault(func() { w.kill(1) })
		w.pass(time.Minute)
		// Three of five agree before the fourth has noticed, so which of the two that
		// do not win is first is open.
		if n := len(w.campaigns); n != 3 || w.campaigns[2].node != 2 || w.campaigns[2].after > 2*raftutil.PeerGrace+2*minPollInterval {
			t.Errorf("stood: %+v", w.campaigns)
		}
	})
	inBubble(t, 3, 1, func(w *testCluster) {
		var stood int
		w.wins = func(r *fakeReplica) bool { stood++; return stood == 4 }
		w.fault(func() { w.kill(1) })
		w.pass(time.Minute)
		w.wantCampaigns([]metadata.NodeID{2, 3, 2, 3}, 0, raftutil.PeerGrace, campaignRetry, campaignRetry+raftutil.PeerGrace)
	})
}

// TestOneNodesOpinionElectsNobody: the leader is well, and one follower has lost its
// link to it, in one direction or both; nor do messages pile up over it.
func TestOneNodesOpinionElectsNobody(t *testing.T) {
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

// TestOneWayLossOfTheLeader: it hears its followers and they do not hear it.
func TestOneWayLossOfTheLeader(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.fault(func() {
			w.network.Drop(hostName(1), hostName(2))
			w.network.Drop(hostName(1), hostName(3))
		})
		w.pass(1500 * time.Millisecond)
		if len(w.campaigns) != 1 || w.campaigns[0].node != 2 {
			t.Errorf("stood: %+v", w.campaigns)
		}
		w.pass(time.Minute)
		if len(w.campaigns) != 1 {
			t.Errorf("stood: %+v", w.campaigns)
		}
	})
}

// TestMinorityElectsNobody: two of five miss the leader.
func TestMinorityElectsNobody(t *testing.T) {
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

// TestLaterVerdictIsHeardAtOnce: the longest log has long asked in vain when the
// other follower misses the leader too, each time.
func TestLaterVerdictIsHeardAtOnce(t *testing.T) {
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

// TestOldOpinionsCountForNothing: first the one follower loses its link and gets it
// back, then the other.
func TestOldOpinionsCountForNothing(t *testing.T) {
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

// TestWhoAgrees: with the leader dead, what the other follower is decides.
func TestWhoAgrees(t *testing.T) {
	for name, c := range map[string]struct {
		change func(r *fakeReplica)
		stands bool
	}{
		"a voter":                     {func(*fakeReplica) {}, true},
		"in no term with a leader":    {func(r *fakeReplica) { r.state.Leader = "" }, true},
		"without a vote":              {func(r *fakeReplica) { r.silent = true }, false},
		"under another leader":        {func(r *fakeReplica) { r.state.Leader = serverID(3) }, false},
		"another disk than the voter": {func(r *fakeReplica) { r.state.Replica = transport.ServerID(3, 99) }, false},
		"speaks for a third":          {func(r *fakeReplica) { r.state.Replica = serverID(1) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 3, 1, func(w *testCluster) {
				w.mu.Lock()
				c.change(w.nodes[2].replicas[0])
				w.nodes[2].replicas[0].state.LastIndex-- // it is no first choice
				w.mu.Unlock()
				w.fault(func() { w.kill(1) })
				w.pass(2 * raftutil.PeerGrace)
				if stands := len(w.campaigns) > 0 && w.campaigns[0].node == 2; stands != c.stands {
					t.Errorf("stood: %+v", w.campaigns)
				}
			})
		})
	}
}

// TestElectedWhileAsking: the leader was replaced between the question and the
// answers.
func TestElectedWhileAsking(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.network.Delay(hostName(3), hostName(2), 100*time.Millisecond)
		w.log(2, 5, 99)
		w.fault(func() { w.kill(1) })
		w.pass(50 * time.Millisecond)
		w.mu.Lock()
		w.nodes[1].replicas[0].state.Leader = serverID(3)
		w.mu.Unlock()
		w.pass(time.Minute)
		w.wantCampaigns(nil)
	})
}

// TestBackWhileAsking: the leader was heard again between the question and the answers.
func TestBackWhileAsking(t *testing.T) {
	for _, back := range []bool{false, true} {
		inBubble(t, 3, 1, func(w *testCluster) {
			w.network.Delay(hostName(3), hostName(2), 200*time.Millisecond)
			w.pass(5 * time.Second)
			w.log(2, 5, 99)
			w.fault(func() {
				w.network.Cut(hostName(1), hostName(3))
				synctest.Wait() // node 3 misses it, too, when it is asked
				w.network.Cut(hostName(1), hostName(2))
			})
			w.pass(60 * time.Millisecond)
			if back {
				w.network.Restore(hostName(1), hostName(2))
				w.network.Restore(hostName(2), hostName(1))
			}
			w.pass(190 * time.Millisecond)
			if stood := len(w.campaigns) > 0; stood == back {
				t.Errorf("stood: %+v, and the leader came back: %v", w.campaigns, back)
			}
		})
	}
}

// TestThousandGroupsAreOneQuestion: it is the node that is down.
func TestThousandGroupsAreOneQuestion(t *testing.T) {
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

// TestMoreGroupsThanAMessageHolds: they are asked about in several.
func TestMoreGroupsThanAMessageHolds(t *testing.T) {
	groups := transport.MaxSuspicions + 1
	inBubble(t, 3, groups, func(w *testCluster) {
		w.fault(func() { w.kill(1) })
		w.pass(time.Second)
		if len(w.campaigns) != groups {
			t.Errorf("%d elections of %d", len(w.campaigns), groups)
		}
	})
}

// TestNodeThatDiesAgain: an inquiry that has ended does not keep the next one from
// beginning.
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

// TestAVoterCountsOnce: a peer that lists its replica twice is no majority.
func TestAVoterCountsOnce(t *testing.T) {
	s := &groupPoll{VoterState: raftutil.VoterState{Voters: []raft.ServerID{serverID(2), serverID(3)}}}
	agreement := transport.Agreement{Replica: serverID(3)}
	if !s.counts(3, agreement) || s.counts(4, agreement) {
		t.Error("it speaks for the replica of another node, or not for its own")
	}
	s.agreements = append(s.agreements, agreement)
	if s.counts(3, agreement) {
		t.Error("it counts twice")
	}
}

// TestTimeOutBeforeTheVerdict: raft's own time-outs ended the leader's term in the
// eyes of some followers, or of all, before the silence was long enough.
func TestTimeOutBeforeTheVerdict(t *testing.T) {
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
				t.Errorf("stood: %+v, of whom %v knew no leader", w.campaigns, followers)
			}
		})
	}
}
