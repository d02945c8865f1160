package replication

import (
	"context"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// loseUnsynced cuts a node's power and takes all that it had not synced.
func (n *trioNode) loseUnsynced() {
	n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	n.stop()
}

// unsyncedTest runs three replicas that sync each second, on virtual time, leader first.
func unsyncedTest(t *testing.T, play func(t *testing.T, g *trio, leader, second, third *trioNode)) {
	synctest.Test(t, func(t *testing.T) {
		g := newTrio(t)
		g.stop()
		g.flushInterval = time.Second
		for _, n := range g.nodes {
			n.logs = &logBuffer{}
			n.start()
		}
		leader := g.leader()
		var others []*trioNode
		for _, n := range g.nodes {
			if n != leader {
				others = append(others, n)
			}
		}
		g.store(0, value(2*firstPlain, 0)) // of no producer of a workload
		g.inStep()
		play(t, g, leader, others[0], others[1])
		g.stop() // inside of the bubble
	})
}

// hold is the wait for a value on all replicas.
func (g *trio) hold(value uint64) {
	g.t.Helper()
	eventually(g.t, "a record on all replicas", func() bool {
		for _, n := range g.nodes {
			if !n.holds(value) {
				return false
			}
		}
		return true
	})
}

// TestPowerLossOfOne: a replica that lost what was not synced gets it again, from a
// leader that was elected without it, and votes then.
func TestPowerLossOfOne(t *testing.T) {
	unsyncedTest(t, func(t *testing.T, g *trio, leader, second, _ *trioNode) {
		for i, n := range []*trioNode{second, leader, second} {
			value := uint64(200 + i)
			g.store(int32(1+i), value)
			n.loseUnsynced()
			n.start()
			if !n.onProbation() {
				t.Fatal("the replica votes although the end of its log is lost")
			}
			eventually(t, "the end of the probation", func() bool { return !n.onProbation() })
			g.hold(value)
			time.Sleep(2 * time.Second) // the others have synced it
		}
	})
}

// TestPowerLossOfTheLeader: a record is on the leader, which loses it, and on another
// replica, which is down for a while. The third must not be elected with the vote of the
// old leader.
func TestPowerLossOfTheLeader(t *testing.T) {
	unsyncedTest(t, func(t *testing.T, g *trio, leader, second, third *trioNode) {
		second.sameBoot, third.sameBoot = true, true
		third.stop()
		g.store(1, 200)
		leader.loseUnsynced()
		second.stop()
		third.start()
		leader.start()
		keepsFor(t, time.Minute, "two replicas without the record elect nobody", func() bool {
			return leader.onProbation() && !third.onProbation() && !leader.role().Leader && !third.role().Leader
		})
		second.start()
		g.hold(200)
		eventually(t, "the end of all doubt", func() bool { return !leader.onProbation() && !second.onProbation() && !third.onProbation() })
	})
}

// TestPowerLossOfAll: the replicas wait for each other, and then the longest log wins,
// whoever was there first.
func TestPowerLossOfAll(t *testing.T) {
	unsyncedTest(t, func(t *testing.T, g *trio, leader, second, third *trioNode) {
		third.loseUnsynced()
		g.store(1, 200)
		leader.loseUnsynced()
		second.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything}) // but nobody will know
		second.stop()
		third.start()
		leader.start()
		keepsFor(t, time.Minute, "two of three elect nobody", func() bool { return !leader.role().Leader && !third.role().Leader })
		second.start()
		g.hold(200)
		speak := 0
		for _, n := range g.nodes {
			eventually(t, "the end of the probation", func() bool { return !n.onProbation() })
			if n.logs.has("may be lost") {
				speak++
			}
		}
		if speak < 2 { // two have voted; the third may have heard of the leader first
			t.Errorf("%d replicas speak of a loss", speak)
		}
		g.store(2, 300)
	})
}

// TestLostVoterOnProbation: a replica on probation does not wait for a voter that is lost,
// and whose successor is not in the group yet; and it asks for the word of another, which
// it has lost with a connection that the other one still had.
func TestLostVoterOnProbation(t *testing.T) {
	unsyncedTest(t, func(t *testing.T, g *trio, leader, second, third *trioNode) {
		third.stop()
		g.store(1, 200)
		leader.loseUnsynced()
		leader.start()
		keepsFor(t, time.Minute, "the group waits for the third", func() bool { return !leader.role().Leader && !second.role().Leader })
		successor := metadata.Replica{Node: third.id, Incarnation: 0xabc, Index: 7}
		for _, n := range []*trioNode{leader, second} {
			roster := append(slices.Clone(n.partition.assigned()), successor)
			n.partition.roster.Store(&roster)
		}
		leader.partition.peers.gone(second.partition.local)
		g.store(2, 300)
		eventually(t, "the record that one of the two had", func() bool { return leader.holds(200) && second.holds(200) })
	})
}

// TestCandidateIsBroughtUp: two replicas campaign in one term. Raft lets the one that loses
// follow the other without a change of its state, which must not prolong its probation.
func TestCandidateIsBroughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTrio(t, Timings{})
		leader := g.leader()
		g.store(0, 200)
		g.inStep()
		var others []*instance
		for _, n := range g.nodes {
			if n != leader {
				others = append(others, n.partition.current())
			}
		}
		winner, loser := others[0], others[1]
		loser.partition.probation.since.Store(loser.raft.CurrentTerm())
		loser.facade.VoteFrom(99, 1) // so it asks for no votes, and gives none
		must(t, loser.facade.Campaign(t.Context()))
		must(t, winner.facade.Campaign(t.Context()))
		time.Sleep(time.Second)
		if _, brought := loser.partition.broughtUp(loser); !brought && winner.raft.State() == raft.Leader {
			t.Errorf("a %v of term %d is not brought up by the leader of term %d", loser.raft.State(), loser.raft.CurrentTerm(), winner.raft.CurrentTerm())
		}
		g.stop()
	})
}

// TestAnswers: which words of a peer are answered.
func TestAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u upPeers
		for i, test := range []struct {
			wait   time.Duration
			said   transport.GroupUp
			answer bool
		}{
			{0, transport.GroupUp{Replica: "2/b", Term: 1}, true},
			{time.Hour, transport.GroupUp{Replica: "2/b", Term: 1}, false},
			{0, transport.GroupUp{Replica: "2/b", Term: 2}, false}, // of an election that an answer may have begun
			{0, transport.GroupUp{Replica: "2/b", Term: 2, LastIndex: 1}, true},
			{0, transport.GroupUp{Replica: "2/b", Term: 2, Probation: 1}, true},
			{0, transport.GroupUp{Replica: "2/b", Term: 3, Probation: 1}, false},
			{answerPause, transport.GroupUp{Replica: "2/b", Term: 3, Probation: 1}, true},
			{0, transport.GroupUp{Replica: "2/b", Term: 3, Probation: 1}, false},
		} {
			time.Sleep(test.wait)
			if u.heard(test.said) != test.answer {
				t.Errorf("word %d: answered: %t", i, !test.answer)
			}
		}
	})
}

// TestLongest: for which log a replica on hard probation may vote.
func TestLongest(t *testing.T) {
	up := func(id raft.ServerID, probation, term segment.Term, index segment.Index) transport.GroupUp {
		return transport.GroupUp{Replica: id, Probation: probation, LastTerm: term, LastIndex: index}
	}
	follows := func(who transport.GroupUp, leader raft.ServerID, in segment.Term) transport.GroupUp {
		who.Leader, who.Term = leader, in
		return who
	}
	silent := func(id raft.ServerID) bool { return id == "5/e" }
	voters := []raft.ServerID{"1/a", "2/b", "3/c"}
	for _, test := range []struct {
		name   string
		own    transport.GroupUp
		voters []raft.ServerID
		peers  []transport.GroupUp
		want   *logEnd
	}{
		{"the only voter", up("1/a", 5, 5, 10), voters[:1], nil, &logEnd{5, 10}},
		{"one is missing", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9)}, nil},
		{"a stranger instead", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9), up("4/d", 0, 5, 9)}, nil},
		{"the others can do it", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 0, 5, 9), up("3/c", 0, 5, 9)}, nil},
		{"its own", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9), up("3/c", 0, 4, 90)}, &logEnd{5, 10}},
		{"one in no doubt", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9), up("3/c", 0, 6, 3)}, &logEnd{6, 3}},
		{"one in doubt", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 11), up("3/c", 0, 5, 3)}, &logEnd{5, 11}},
		{"no voter itself", up("4/d", 5, 5, 10), voters[:1], []transport.GroupUp{up("1/a", 5, 5, 11)}, nil},
		{"one knows a leader", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "2/b", 6)}, nil},
		{"one knows this as its leader", up("1/a", 5, 5, 10), voters, []transport.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "1/a", 6)}, &logEnd{5, 10}},
		{"it knows a leader", follows(up("1/a", 5, 5, 10), "3/c", 6), voters, []transport.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "", 6)}, nil},
		{"it knows one that was", follows(up("1/a", 5, 5, 10), "3/c", 6), voters, []transport.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "", 7)}, &logEnd{5, 10}},
		{"it leads", follows(up("1/a", 5, 5, 10), "1/a", 6), voters, []transport.GroupUp{up("2/b", 5, 5, 9), up("3/c", 0, 5, 9)}, nil},
		{"one is lost for ever", up("1/a", 5, 5, 10), []raft.ServerID{"1/a", "2/b", "5/e"}, []transport.GroupUp{up("2/b", 0, 5, 11), up("5/e", 0, 6, 9)}, &logEnd{5, 11}},
	} {
		var u upPeers
		for _, peer := range test.peers {
			u.heard(peer)
		}
		if got := u.longest(test.own, test.voters, silent, time.Time{}); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
		if got := u.longest(test.own, test.voters, silent, time.Now().Add(time.Hour)); len(test.voters) > 1 && got != nil {
			t.Errorf("%s: %v, by what was said before there was a leader", test.name, got)
		}
	}
}

// TestDurabilityOfATopic: each node follows the topic's configuration, both ways; and the
// only replica of a partition, which nobody can bring up to date, comes back by itself.
func TestDurabilityOfATopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		n.stop()
		c.policy = func(topic *metadata.Topic) Policy {
			policy := Policy{SegmentBytes: 1 << 20}
			if topic.Configs["millrace.durability"] == "replicated" {
				policy.FlushInterval = time.Hour
			}
			return policy
		}
		n.start()
		c.ready()
		topic := c.create("orders", 1)
		alter := func(value string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), testWait)
			defer cancel()
			_, _, err := n.host.Meta().Change(ctx, &metadata.AlterTopicConfigs{ID: topic.ID, Set: map[string]string{"millrace.durability": value}})
			must(t, err)
		}
		restart := func() map[segment.Offset]uint64 {
			t.Helper()
			n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
			n.stop()
			n.start()
			p := c.leader(topic, 0)
			eventually(t, "the end of the probation", func() bool { return p.probation.doubt() == 0 })
			return values(t, p.Log())
		}
		c.produce(topic, 0, 1)
		alter("replicated")
		eventually(t, "an append that is not synced", func() bool {
			trace := n.fs.Trace()
			c.produce(topic, 0, 2)
			trace.Stop()
			return trace.Count(crashfs.OpSync, ".log") == 0
		})
		if found := restart(); found[0] != 1 || !n.logs.has("may be lost") {
			t.Errorf("after a power cut: %v", found)
		}
		c.produce(topic, 0, 3)
		alter("fsync")
		var last segment.Offset
		eventually(t, "an append that is synced", func() bool {
			trace := n.fs.Trace()
			last = c.produce(topic, 0, 4)
			trace.Stop()
			return trace.Count(crashfs.OpSync, ".log") > 0
		})
		if found := restart(); len(found) != int(last)+1 || found[last] != 4 {
			t.Errorf("%d records after a power cut, acknowledged up to %d", len(found), last)
		}
	})
}

// TestFlushOfALostReplica: a flush that fails because somebody removed the folder ends the
// replica, not the broker.
func TestFlushOfALostReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		n.stop()
		c.policy = func(topic *metadata.Topic) Policy {
			policy := Policy{SegmentBytes: 1 << 20}
			if topic.Configs["millrace.durability"] != "fsync" {
				policy.FlushInterval = time.Hour
			}
			return policy
		}
		n.start()
		c.ready()
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		must(t, n.fs.RemoveAll(n.folder(topic, 0)))
		ctx, cancel := context.WithTimeout(t.Context(), testWait)
		defer cancel()
		_, _, err := n.host.Meta().Change(ctx, &metadata.AlterTopicConfigs{ID: topic.ID, Set: map[string]string{"millrace.durability": "fsync"}})
		must(t, err)
		eventually(t, "the end of the replica", func() bool { return n.host.ReplicaFailed(topic.ID, 0) != nil })
		if n.logs.has("storage failed") {
			t.Error("the broker stops for a folder that was removed")
		}
	})
}

// ends ends a node's process: with the power of its machine, or alone.
func (n *trioNode) ends(power bool) {
	keep := crashfs.KeepEverything
	if power {
		keep = crashfs.KeepRandom
	}
	n.fs.Crash(crashfs.CrashOptions{Keep: keep})
	n.stop()
	n.sameBoot = !power
}

// slow gives every link a delay: without one no time would pass.
func (g *trio) slow() {
	g.network.RestoreAll()
	for _, n := range g.nodes {
		for _, o := range g.nodes {
			g.network.Delay(transporttest.Host(n.address), transporttest.Host(o.address), 30*time.Millisecond)
		}
	}
}

// TestPowerLossAgainAndAgain: under load, one machine after the other goes down, with what
// only it and one more replica have; and the process of that one ends before the first is
// up to date. Nothing acknowledged is lost.
func TestPowerLossAgainAndAgain(t *testing.T) {
	for seed := range uint64(4) {
		powerLossAgainAndAgain(t, seed)
	}
}

func powerLossAgainAndAgain(t *testing.T, seed uint64) {
	unsyncedTest(t, func(t *testing.T, g *trio, _, _, _ *trioNode) {
		rng := rand.New(rand.NewPCG(seed, 1))
		pause := func(most int) { time.Sleep(time.Duration(rng.IntN(most)) * time.Millisecond) }
		g.slow()
		w := startWorkload(g, 1, 1)
		for range 6 {
			w.progress(10)
			order := rng.Perm(len(g.nodes))
			down, killed, behind := g.nodes[order[0]], g.nodes[order[1]], g.nodes[order[2]]
			for _, n := range []*trioNode{down, killed} {
				g.network.Drop(transporttest.Host(n.address), transporttest.Host(behind.address))
				g.network.Drop(transporttest.Host(behind.address), transporttest.Host(n.address))
			}
			pause(3000)
			down.ends(true)
			pause(50)
			if rng.IntN(2) == 0 {
				killed.ends(false)
			}
			g.slow()
			down.start()
			pause(5000)
			if killed.partition == nil {
				killed.start()
			}
			time.Sleep(3 * time.Second) // what the others had when the first went down is synced
		}
		w.finish()
	})
}
