package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
)

// loseEnd cuts a node's power and flips a bit in the last frame of its log, which was synced and
// acknowledged. The next start cannot tell that from a torn write, and truncates it.
func (n *testNode) loseEnd() {
	t := n.group.t
	t.Helper()
	n.mu.Lock()
	end := n.partition.Log().Size()
	n.mu.Unlock()
	n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	n.stop()
	testutil.Must(t, n.fs.FlipBit("/data/topics/events/0/"+segment.LogName(0), (end-10)*8))
}

// onProbation reports whether the node's replica gives no votes.
func (n *testNode) onProbation() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.partition != nil && n.partition.probation.withholds()
}

// store produces a value and waits until it is acknowledged.
func (g *testGroup) store(sequence int32, value uint64) {
	g.t.Helper()
	testutil.Eventually(g.t, "an acknowledgement", func() bool {
		n := g.ready()
		if n == nil {
			return false
		}
		proposal := n.partition.Propose(g.t.Context(), testutil.Batch(7, 0, sequence, value), Guard{})
		<-proposal.Done()
		_, err := proposal.Result()
		return err == nil
	})
}

// holds reports whether a node's log holds a value.
func (n *testNode) holds(value uint64) bool {
	n.mu.Lock()
	p := n.partition
	n.mu.Unlock()
	for _, v := range testutil.Values(n.group.t, p.Log()) {
		if v == value {
			return true
		}
	}
	return false
}

// probationTest runs three replicas on virtual time, leader first.
func probationTest(t *testing.T, play func(t *testing.T, g *testGroup, leader, second, third *testNode)) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		leader := g.leader()
		var others []*testNode
		for _, n := range g.nodes {
			n.logs = &testutil.LogBuffer{}
			if n != leader {
				others = append(others, n)
			}
		}
		g.store(0, 100)
		g.awaitInSync()
		play(t, g, leader, others[0], others[1])
		g.stop() // inside of the bubble
	})
}

// TestProbationEndsWithALaterTerm: a replica that lost what it acknowledged gets it
// again, from a leader that was elected without it, and then votes.
func TestProbationEndsWithALaterTerm(t *testing.T) {
	probationTest(t, func(t *testing.T, g *testGroup, leader, second, _ *testNode) {
		before := leader.role().Term
		second.loseEnd()
		second.start()
		if !second.onProbation() {
			t.Fatal("the replica votes although the end of its log is in doubt")
		}
		testutil.Eventually(t, "the end of the probation", func() bool { return !second.onProbation() })
		if term := g.leader().role().Term; term <= before {
			t.Errorf("it ended under a leader of term %d, which had believed it before (term %d)", term, before)
		}
		testutil.Eventually(t, "what it had lost", func() bool { return second.holds(100) })
		if !second.logs.Has("has brought it up to date") || second.logs.Has("may be lost") {
			t.Error("the log does not say how it ended, or speaks of a loss")
		}
		second.powerCut()
		second.start()
		if second.onProbation() {
			t.Error("it is on probation again at the next start")
		}
	})
}

// TestProbationKeepsItsVote: the record is on two replicas, of which one loses it and
// the other is down. The third must not be elected with the vote of the second.
func TestProbationKeepsItsVote(t *testing.T) {
	probationTest(t, func(t *testing.T, g *testGroup, leader, second, third *testNode) {
		third.powerCut()
		g.store(1, 200)
		second.loseEnd()
		leader.powerCut()
		second.start()
		third.start()
		testutil.KeepsFor(t, time.Minute, "two replicas without the record elect nobody", func() bool {
			return second.onProbation() && !second.role().Leader && !third.role().Leader
		})
		leader.start()
		testutil.Eventually(t, "the record on all replicas", func() bool { return leader.holds(200) && second.holds(200) && third.holds(200) })
		testutil.Eventually(t, "the end of the probation", func() bool { return !second.onProbation() })
	})
}

// TestProbationUnderTheLeaderInOffice: no replica can take over from the leader that believes a
// replica to hold what it lost. Once the replica has everything again it votes, and the leader may
// die.
func TestProbationUnderTheLeaderInOffice(t *testing.T) {
	probationTest(t, func(t *testing.T, g *testGroup, leader, second, third *testNode) {
		third.powerCut()
		g.store(1, 200)
		term := leader.role().Term
		second.loseEnd()
		second.start()
		testutil.Eventually(t, "the end of the probation", func() bool { return !second.onProbation() })
		if !second.holds(200) {
			t.Fatal("it votes without what it had acknowledged")
		}
		if role := leader.role(); !role.Leader || role.Term != term {
			t.Errorf("the leader of term %d is now %+v", term, role)
		}
		leader.powerCut()
		third.start()
		g.store(2, 300)
		testutil.Eventually(t, "all records on both", func() bool { return second.holds(200) && third.holds(200) && third.holds(300) })
	})
}

// TestLeaderLogEnd: when a leader's report of its log end is recent enough, and what it covers.
func TestLeaderLogEnd(t *testing.T) {
	says := func(replica, leader raft.ServerID, term segment.Term, last segment.Index) raftgroup.GroupUp {
		return raftgroup.GroupUp{Replica: replica, Leader: leader, Term: term, LastIndex: last}
	}
	for name, row := range map[string]struct {
		heard  []raftgroup.GroupUp
		commit segment.Index
		want   bool
	}{
		"nothing":                 {nil, 10, false},
		"one word may be old":     {[]raftgroup.GroupUp{says("1/1", "1/1", 5, 10)}, 10, false},
		"two":                     {[]raftgroup.GroupUp{says("1/1", "1/1", 5, 8), says("1/1", "1/1", 5, 10)}, 10, true},
		"not all":                 {[]raftgroup.GroupUp{says("1/1", "1/1", 5, 8), says("1/1", "1/1", 5, 10)}, 9, false},
		"the older one is late":   {[]raftgroup.GroupUp{says("1/1", "1/1", 5, 10), says("1/1", "1/1", 5, 8)}, 9, false},
		"of another term":         {[]raftgroup.GroupUp{says("1/1", "1/1", 4, 8), says("1/1", "1/1", 5, 10)}, 10, false},
		"of two terms ago":        {[]raftgroup.GroupUp{says("1/1", "1/1", 4, 8), says("1/1", "1/1", 4, 8)}, 10, false},
		"a follower says nothing": {[]raftgroup.GroupUp{says("3/3", "1/1", 5, 8), says("3/3", "1/1", 5, 8)}, 10, false},
		"another led before":      {[]raftgroup.GroupUp{says("3/3", "3/3", 4, 8), says("1/1", "1/1", 5, 9), says("1/1", "1/1", 5, 9)}, 9, true},
	} {
		var w leaderLogEnd
		for _, s := range row.heard {
			w.observe(s)
		}
		if got := w.reached("1/1", 5, row.commit); got != row.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// TestAllOnProbation: no replica is left that could elect a leader, so after a while they vote
// anyway, and log a possible loss.
func TestAllOnProbation(t *testing.T) {
	probationTest(t, func(t *testing.T, g *testGroup, leader, second, third *testNode) {
		for _, n := range g.nodes {
			n.loseEnd()
		}
		began := time.Now()
		second.start()
		third.start()
		testutil.KeepsFor(t, LeaderlessLimit-time.Second, "both wait for a leader", func() bool { return second.onProbation() && third.onProbation() })
		testutil.Eventually(t, "a leader", func() bool { return second.role().Ready || third.role().Ready })
		if took := time.Since(began); took > LeaderlessLimit+5*time.Second {
			t.Errorf("a leader after %s", took)
		}
		testutil.Eventually(t, "a word of a possible loss", func() bool { return second.logs.Has("may be lost") || third.logs.Has("may be lost") })
		leader.start()
		g.store(1, 200)
		testutil.Eventually(t, "the end of all doubt", func() bool {
			return leader.partition.probation.doubtTerm()+second.partition.probation.doubtTerm()+third.partition.probation.doubtTerm() == 0
		})
	})
}
