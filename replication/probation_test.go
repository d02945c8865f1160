package replication

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// loseEnd cuts a node's power and flips a bit in the last frame of its log, which was
// synced and acknowledged: a next start cuts it, and cannot tell it from a torn one.
func (n *trioNode) loseEnd() {
	t := n.trio.t
	t.Helper()
	n.mu.Lock()
	end := n.partition.Log().Size()
	n.mu.Unlock()
	n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	n.stop()
	must(t, n.fs.FlipBit("/data/topics/events/0/"+segment.LogName(0), (end-10)*8))
}

// onProbation reports whether the node's replica gives no votes.
func (n *trioNode) onProbation() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.partition != nil && n.partition.probation.withholds()
}

// store produces a value and waits until it is acknowledged.
func (g *trio) store(sequence int32, value uint64) {
	g.t.Helper()
	eventually(g.t, "an acknowledgement", func() bool {
		n := g.ready()
		if n == nil {
			return false
		}
		proposal := n.partition.Propose(g.t.Context(), batch(7, 0, sequence, value), Guard{})
		<-proposal.Done()
		_, err := proposal.Result()
		return err == nil
	})
}

// holds reports whether a node's log holds a value.
func (n *trioNode) holds(value uint64) bool {
	n.mu.Lock()
	p := n.partition
	n.mu.Unlock()
	for _, v := range values(n.trio.t, p.Log()) {
		if v == value {
			return true
		}
	}
	return false
}

// keepsFor watches that something stays as it is.
func keepsFor(t *testing.T, d time.Duration, what string, holds func() bool) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); <-tick.C {
		if !holds() {
			t.Fatalf("no longer: %s", what)
		}
	}
}

// probationTest runs three replicas on virtual time, leader first.
func probationTest(t *testing.T, play func(t *testing.T, g *trio, leader, second, third *trioNode)) {
	synctest.Test(t, func(t *testing.T) {
		g := newTrio(t)
		leader := g.leader()
		var others []*trioNode
		for _, n := range g.nodes {
			n.logs = &logBuffer{}
			if n != leader {
				others = append(others, n)
			}
		}
		g.store(0, 100)
		g.inStep()
		play(t, g, leader, others[0], others[1])
		g.stop() // inside of the bubble
	})
}

// TestProbationEndsWithALaterTerm: a replica that lost what it acknowledged gets it
// again, from a leader that was elected without it, and then votes.
func TestProbationEndsWithALaterTerm(t *testing.T) {
	probationTest(t, func(t *testing.T, g *trio, leader, second, _ *trioNode) {
		before := leader.role().Term
		second.loseEnd()
		second.start()
		if !second.onProbation() {
			t.Fatal("the replica votes although the end of its log is in doubt")
		}
		eventually(t, "the end of the probation", func() bool { return !second.onProbation() })
		if term := g.leader().role().Term; term <= before {
			t.Errorf("it ended under a leader of term %d, which had believed it before (term %d)", term, before)
		}
		eventually(t, "what it had lost", func() bool { return second.holds(100) })
		if !second.logs.has("has brought it up to date") || second.logs.has("may be lost") {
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
	probationTest(t, func(t *testing.T, g *trio, leader, second, third *trioNode) {
		third.powerCut()
		g.store(1, 200)
		second.loseEnd()
		leader.powerCut()
		second.start()
		third.start()
		keepsFor(t, time.Minute, "two replicas without the record elect nobody", func() bool {
			return second.onProbation() && !second.role().Leader && !third.role().Leader
		})
		leader.start()
		eventually(t, "the record on all replicas", func() bool { return leader.holds(200) && second.holds(200) && third.holds(200) })
		eventually(t, "the end of the probation", func() bool { return !second.onProbation() })
	})
}

// TestProbationUnderTheLeaderInOffice: nobody can take over from the leader that believes a
// replica to hold what it lost. When the replica has everything again it votes, and the
// leader may die.
func TestProbationUnderTheLeaderInOffice(t *testing.T) {
	probationTest(t, func(t *testing.T, g *trio, leader, second, third *trioNode) {
		third.powerCut()
		g.store(1, 200)
		term := leader.role().Term
		second.loseEnd()
		second.start()
		eventually(t, "the end of the probation", func() bool { return !second.onProbation() })
		if !second.holds(200) {
			t.Fatal("it votes without what it had acknowledged")
		}
		if role := leader.role(); !role.Leader || role.Term != term {
			t.Errorf("the leader of term %d is now %+v", term, role)
		}
		leader.powerCut()
		third.start()
		g.store(2, 300)
		eventually(t, "all records on both", func() bool { return second.holds(200) && third.holds(200) && third.holds(300) })
	})
}

// TestLeaderWord: when what a leader said of its log is young enough, and how far that goes.
func TestLeaderWord(t *testing.T) {
	says := func(replica, leader raft.ServerID, term segment.Term, last segment.Index) transport.GroupUp {
		return transport.GroupUp{Replica: replica, Leader: leader, Term: term, LastIndex: last}
	}
	for name, row := range map[string]struct {
		heard  []transport.GroupUp
		commit segment.Index
		want   bool
	}{
		"nothing":                 {nil, 10, false},
		"one word may be old":     {[]transport.GroupUp{says("1/1", "1/1", 5, 10)}, 10, false},
		"two":                     {[]transport.GroupUp{says("1/1", "1/1", 5, 8), says("1/1", "1/1", 5, 10)}, 10, true},
		"not all":                 {[]transport.GroupUp{says("1/1", "1/1", 5, 8), says("1/1", "1/1", 5, 10)}, 9, false},
		"the older one is late":   {[]transport.GroupUp{says("1/1", "1/1", 5, 10), says("1/1", "1/1", 5, 8)}, 9, false},
		"of another term":         {[]transport.GroupUp{says("1/1", "1/1", 4, 8), says("1/1", "1/1", 5, 10)}, 10, false},
		"of two terms ago":        {[]transport.GroupUp{says("1/1", "1/1", 4, 8), says("1/1", "1/1", 4, 8)}, 10, false},
		"a follower says nothing": {[]transport.GroupUp{says("3/3", "1/1", 5, 8), says("3/3", "1/1", 5, 8)}, 10, false},
		"another led before":      {[]transport.GroupUp{says("3/3", "3/3", 4, 8), says("1/1", "1/1", 5, 9), says("1/1", "1/1", 5, 9)}, 9, true},
	} {
		var w leaderWord
		for _, s := range row.heard {
			w.hear(s)
		}
		if got := w.reached("1/1", 5, row.commit); got != row.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// TestAllOnProbation: nobody is left who could elect a leader, so after a while they
// vote all the same, and say what that may have cost.
func TestAllOnProbation(t *testing.T) {
	probationTest(t, func(t *testing.T, g *trio, leader, second, third *trioNode) {
		for _, n := range g.nodes {
			n.loseEnd()
		}
		began := time.Now()
		second.start()
		third.start()
		keepsFor(t, leaderlessLimit-time.Second, "both wait for a leader", func() bool { return second.onProbation() && third.onProbation() })
		eventually(t, "a leader", func() bool { return second.role().Ready || third.role().Ready })
		if took := time.Since(began); took > leaderlessLimit+5*time.Second {
			t.Errorf("a leader after %s", took)
		}
		eventually(t, "a word of a possible loss", func() bool { return second.logs.has("may be lost") || third.logs.has("may be lost") })
		leader.start()
		g.store(1, 200)
		eventually(t, "the end of all doubt", func() bool {
			return leader.partition.probation.doubt()+second.partition.probation.doubt()+third.partition.probation.doubt() == 0
		})
	})
}

// tear cuts a node's power and spoils the last frame of partition 0: it starts on soft probation.
func tear(t *testing.T, n *hostNode, topic *metadata.Topic) {
	t.Helper()
	end := partitionOn(t, n, topic).Log().Size()
	n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	n.stop()
	must(t, n.fs.FlipBit(n.folder(topic, 0)+"/"+segment.LogName(0), (end-10)*8))
}

// TestProbationBesideALostReplica: one replica is sound, one on probation and one lost. The
// last is replaced only under a leader, and there is none without the vote of the second. But
// where the lost one still has its log, which may be the longest, an operator decides.
func TestProbationBesideALostReplica(t *testing.T) {
	for _, what := range []string{"folder", "votes", "disk"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHostsWith(t, 3, Timings{})
				topic := c.createOn("orders", 1, 2, 3)
				c.produceMany(topic, 0, 10)
				c.equal(topic, 0, 10, 1, 2, 3)
				sound, doubtful, loser := c.nodes[0], c.nodes[1], c.nodes[2]
				tear(t, doubtful, topic)
				for _, n := range []*hostNode{loser, sound} {
					n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
					n.stop()
				}
				if loser.takeAway(topic, what); what == "disk" {
					loser.fs = crashfs.New(4)
				}
				sound.start()
				doubtful.start()
				doubtful.hasReplica(topic, 0)
				waits := partitionOn(t, doubtful, topic).probation.withholds
				keepsFor(t, 2*leaderlessLimit, "a voter that is only away is waited for", waits)
				loser.start()
				keepsFor(t, leaderlessLimit, "a leader has its time", waits)
				if what == "votes" {
					keepsFor(t, 2*leaderlessLimit, "a log that is left is not passed over", waits)
					c.recovered(sound, topic, NoLeader)
				}
				c.produceMany(topic, 10, 20)
				c.settledOn(topic, 1, 2, 3)
				c.equal(topic, 0, 20, 1, 2, 3)
				if what != "votes" && !doubtful.logs.has("may be lost") {
					t.Error("the log does not say what the vote may have cost")
				}
			})
		})
	}
}

// TestProbationBesideALostManifest: a replica is lost with its manifest alone. Its segments hold
// the last copy of a record that the one on probation has cut, and that the third never had.
func TestProbationBesideALostManifest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, Timings{})
		topic := c.createOn("orders", 2, 3, 1)
		c.produceMany(topic, 0, 10)
		c.equal(topic, 0, 10, 1, 2, 3)
		behind, doubtful, loser := c.nodes[0], c.nodes[1], c.nodes[2]
		behind.stop()
		c.produceMany(topic, 10, 11)
		tear(t, doubtful, topic)
		loser.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		loser.stop()
		manifest := loser.folder(topic, 0) + "/manifest"
		must(t, loser.fs.Rename(manifest, "/manifest"))
		for _, n := range c.nodes {
			n.start()
		}
		loser.failedWith(topic, 0, ErrLostReplica)
		doubtful.hasReplica(topic, 0)
		keepsFor(t, 3*leaderlessLimit, "segments that are left are not passed over", partitionOn(t, doubtful, topic).probation.withholds)
		if said := loser.host.replicaState(partitionOn(t, doubtful, topic).group); !strings.Contains(said.Failure, "debug repair") {
			t.Errorf("an operator is told: %s", said.Failure)
		}
		loser.stop()
		must(t, loser.fs.Rename("/manifest", manifest))
		loser.start()
		c.equal(topic, 0, 11, 1, 2, 3)
	})
}

// TestProbationOfTwoBesideALostReplica: of five, two are on probation and one is lost. With a third
// that is behind, the two would elect a leader without the only one that still has the last record.
func TestProbationOfTwoBesideALostReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 5, Timings{})
		topic := c.createOn("orders", 3, 4, 5, 1, 2)
		c.produceMany(topic, 0, 10)
		c.equal(topic, 0, 10, 1, 2, 3, 4, 5)
		behind, first, second, loser := c.nodes[0], c.nodes[1], c.nodes[2], c.nodes[3]
		behind.stop()
		tear(t, first, topic)
		c.produceMany(topic, 10, 11)
		tear(t, second, topic)
		loser.stop()
		loser.takeAway(topic, "folder")
		c.nodes[4].stop()
		for _, n := range c.nodes {
			n.start()
		}
		loser.failedWith(topic, 0, ErrLostReplica)
		for _, n := range []*hostNode{first, second} {
			n.hasReplica(topic, 0)
			keepsFor(t, 2*leaderlessLimit, "the longest log is not outvoted", partitionOn(t, n, topic).probation.withholds)
		}
		c.recovered(behind, topic, NoLeader)
		c.equal(topic, 0, 11, 1, 2, 3, 4, 5)
	})
}

// TestNobodyElse: who must be there before a replica on probation may give up hope.
func TestNobodyElse(t *testing.T) {
	ids := []raft.ServerID{"1/a", "2/b", "3/c", "4/d", "5/e"}
	for _, test := range []struct {
		name    string
		members int
		peers   map[raft.ServerID]segment.Term // their probation
		want    [2]int
		lost    raft.ServerID
	}{
		{name: "alone", members: 3},
		{"one that votes", 3, map[raft.ServerID]segment.Term{"2/b": 0}, [2]int{1, 0}, ""},
		{"one that does not", 3, map[raft.ServerID]segment.Term{"2/b": 4}, [2]int{1, 1}, ""},
		{"itself and a stranger", 3, map[raft.ServerID]segment.Term{"1/a": 4, "9/f": 4}, [2]int{0, 0}, ""},
		{"of five", 5, map[raft.ServerID]segment.Term{"2/b": 4, "3/c": 4, "5/e": 0}, [2]int{3, 2}, ""},
		{"one that is lost for ever", 3, map[raft.ServerID]segment.Term{"2/b": 0, "3/c": 0}, [2]int{1, 1}, "3/c"},
	} {
		var u upPeers
		for id, probation := range test.peers {
			u.heard(transport.GroupUp{Replica: id, Probation: probation})
		}
		present, doubtful := u.present(ids[:test.members], "1/a", func(id raft.ServerID) bool { return id == test.lost })
		if got := [2]int{present, doubtful}; got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}
