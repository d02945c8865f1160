package replica

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// loseUnsynced cuts a node's power and takes all that it had not synced.
func (n *testNode) loseUnsynced() {
	n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	n.stop()
}

// unsyncedTest runs three replicas that sync each second, on virtual time, leader first.
func unsyncedTest(t *testing.T, play func(t *testing.T, g *testGroup, leader, second, third *testNode)) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		g.stop()
		g.flushInterval = time.Second
		for _, n := range g.nodes {
			n.logs = &testutil.LogBuffer{}
			n.start()
		}
		leader := g.leader()
		var others []*testNode
		for _, n := range g.nodes {
			if n != leader {
				others = append(others, n)
			}
		}
		g.store(0, value(2*firstPlain, 0)) // of no producer of a workload
		g.awaitInSync()
		play(t, g, leader, others[0], others[1])
		g.stop() // inside of the bubble
	})
}

// hold waits until all replicas hold a value.
func (g *testGroup) hold(value uint64) {
	g.t.Helper()
	testutil.Eventually(g.t, "a record on all replicas", func() bool {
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
	unsyncedTest(t, func(t *testing.T, g *testGroup, leader, second, _ *testNode) {
		for i, n := range []*testNode{second, leader, second} {
			value := uint64(200 + i)
			g.store(int32(1+i), value)
			n.loseUnsynced()
			n.start()
			if !n.onProbation() {
				t.Fatal("the replica votes although the end of its log is lost")
			}
			testutil.Eventually(t, "the end of the probation", func() bool { return !n.onProbation() })
			g.hold(value)
			time.Sleep(2 * time.Second) // the others have synced it
		}
	})
}

// TestPowerLossOfTheLeader: a record is on the leader, which loses it, and on another
// replica, which is down for a while. The third must not be elected with the vote of the
// old leader.
func TestPowerLossOfTheLeader(t *testing.T) {
	unsyncedTest(t, func(t *testing.T, g *testGroup, leader, second, third *testNode) {
		second.sameBoot, third.sameBoot = true, true
		third.stop()
		g.store(1, 200)
		leader.loseUnsynced()
		second.stop()
		third.start()
		leader.start()
		testutil.KeepsFor(t, time.Minute, "two replicas without the record elect nobody", func() bool {
			return leader.onProbation() && !third.onProbation() && !leader.role().Leader && !third.role().Leader
		})
		second.start()
		g.hold(200)
		testutil.Eventually(t, "the end of all doubt", func() bool { return !leader.onProbation() && !second.onProbation() && !third.onProbation() })
	})
}

// TestPowerLossOfAll: the replicas wait for each other, and then the longest log wins,
// whoever was there first.
func TestPowerLossOfAll(t *testing.T) {
	unsyncedTest(t, func(t *testing.T, g *testGroup, leader, second, third *testNode) {
		third.loseUnsynced()
		g.store(1, 200)
		leader.loseUnsynced()
		// but no replica will know
		second.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
		second.stop()
		third.start()
		leader.start()
		testutil.KeepsFor(t, time.Minute, "two of three elect nobody", func() bool { return !leader.role().Leader && !third.role().Leader })
		second.start()
		g.hold(200)
		speak := 0
		for _, n := range g.nodes {
			testutil.Eventually(t, "the end of the probation", func() bool { return !n.onProbation() })
			if n.logs.Has("may be lost") {
				speak++
			}
		}
		if speak < 2 { // two have voted; the third may have heard of the leader first
			t.Errorf("%d replicas speak of a loss", speak)
		}
		g.store(2, 300)
	})
}

// TestLostVoterOnProbation: a replica on probation does not wait for a lost voter whose replacement
// is not in the group yet. It also asks again for a peer's status that it discarded with a
// connection that the peer still considered up.
func TestLostVoterOnProbation(t *testing.T) {
	unsyncedTest(t, func(t *testing.T, g *testGroup, leader, second, third *testNode) {
		third.stop()
		g.store(1, 200)
		leader.loseUnsynced()
		leader.start()
		testutil.KeepsFor(t, time.Minute, "the group waits for the third", func() bool { return !leader.role().Leader && !second.role().Leader })
		successor := metadata.Replica{Node: third.id, Incarnation: 0xabc, Index: 7}
		for _, n := range []*testNode{leader, second} {
			roster := append(slices.Clone(n.partition.Assignment()), successor)
			n.partition.assignment.Store(&roster)
		}
		leader.partition.peers.Forget(second.partition.ServerID())
		g.store(2, 300)
		testutil.Eventually(t, "the record that one of the two had", func() bool { return leader.holds(200) && second.holds(200) })
	})
}

// TestCandidateIsBroughtUp: two replicas campaign in one term. Raft lets the one that loses
// follow the other without a change of its state, which must not prolong its probation.
func TestCandidateIsBroughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, raftutil.Timings{})
		leader := g.leader()
		g.store(0, 200)
		g.awaitInSync()
		var others []*instance
		for _, n := range g.nodes {
			if n != leader {
				others = append(others, n.partition.current())
			}
		}
		winner, loser := others[0], others[1]
		loser.replica.probation.since.Store(loser.raft.CurrentTerm())
		loser.transport.VoteFrom(99, 1) // so it asks for no votes, and gives none
		testutil.Must(t, loser.transport.Campaign(t.Context()))
		testutil.Must(t, winner.transport.Campaign(t.Context()))
		time.Sleep(time.Second)
		if _, brought := loser.replica.caughtUpByLeader(loser); !brought && winner.raft.State() == raft.Leader {
			t.Errorf("a %v of term %d is not brought up by the leader of term %d", loser.raft.State(), loser.raft.CurrentTerm(), winner.raft.CurrentTerm())
		}
		g.stop()
	})
}

// ends kills a node's process, with or without a power cut.
func (n *testNode) ends(power bool) {
	keep := crashfs.KeepEverything
	if power {
		keep = crashfs.KeepRandom
	}
	n.fs.Crash(crashfs.CrashOptions{Keep: keep})
	n.stop()
	n.sameBoot = !power
}

// slow gives every link a delay: without one no time would pass.
func (g *testGroup) slow() {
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
	unsyncedTest(t, func(t *testing.T, g *testGroup, _, _, _ *testNode) {
		rng := rand.New(rand.NewPCG(seed, 1))
		pause := func(most int) { time.Sleep(time.Duration(rng.IntN(most)) * time.Millisecond) }
		g.slow()
		w := startWorkload(g, 1, 1)
		for range 6 {
			w.progress(10)
			order := rng.Perm(len(g.nodes))
			down, killed, behind := g.nodes[order[0]], g.nodes[order[1]], g.nodes[order[2]]
			for _, n := range []*testNode{down, killed} {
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
