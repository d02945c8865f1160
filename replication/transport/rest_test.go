package transport

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// rested runs a test on a group that has been idle for ten timeouts. No failure detector helps it.
func rested(t *testing.T, test func(t *testing.T, g *group, leader *member)) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, func(m *member) {
			m.beats = NewHeartbeats(m.server, time.Second, time.Second/4)
			t.Cleanup(m.beats.Close)
		})
		defer g.stop()
		leader := g.elect(0)
		<-time.After(10*time.Second + time.Millisecond)
		for _, m := range g.members[1:] {
			if age := time.Since(m.raft.LastContact()); age < 5*time.Second {
				t.Fatalf("raft on node %d had a heartbeat %v ago", m.node, age)
			}
		}
		test(t, g, leader)
	})
}

func TestIdleGroupKeepsItsLeader(t *testing.T) {
	rested(t, func(t *testing.T, g *group, leader *member) {
		<-time.After(3 * restFactor * time.Second)
		if !leader.facade.AllInSync(time.Now()) {
			t.Error("a follower is out of sync")
		}
		for _, m := range g.members[1:] { // the lease must pass from one follower to the other
			g.network.isolate(m.node, false)
			<-time.After(5 * time.Second)
			if leader.facade.AllInSync(time.Now()) {
				t.Error("a follower that is cut off is in sync")
			}
			g.network.isolate(m.node, true)
			<-time.After(5 * time.Second)
		}
		began := time.Now()
		leader.propose(0, 1)
		if term, took := leader.raft.CurrentTerm(), time.Since(began); term != 2 || took > 0 {
			t.Errorf("a write in term %d took %v", term, took)
		}
	})
}

func TestIdleGroupTimesOutWithoutHeartbeats(t *testing.T) {
	rested(t, func(t *testing.T, g *group, leader *member) {
		leader.facade.Resign(segment.Term(leader.raft.CurrentTerm()))
		leader.facade.WithholdVotes(true)
		<-time.After(2 * time.Second)
		for _, m := range g.members {
			if _, id := m.raft.LeaderWithID(); id == testID(leader.node) {
				t.Errorf("node %d still has the silent leader", m.node)
			}
		}
	})
}

func TestIdleFollowerRejectsAnOldTerm(t *testing.T) {
	rested(t, func(t *testing.T, g *group, leader *member) {
		follower := g.members[1].facade
		if follower.acceptForRaft(testID(1), 1) != nil || follower.acceptForRaft(testID(3), 2) != nil {
			t.Error("the transport accepted a heartbeat that raft must see")
		}
	})
}

func TestCandidateHasItsOwnTimeouts(t *testing.T) {
	rested(t, func(t *testing.T, g *group, _ *member) {
		if c := g.elect(1).raft.ReloadableConfig(); c.HeartbeatTimeout != time.Second || c.ElectionTimeout != time.Second {
			t.Errorf("elected with %+v", c)
		}
	})
}

func TestRemovedFollowerGetsNoHeartbeats(t *testing.T) {
	rested(t, func(t *testing.T, g *group, leader *member) {
		if err := leader.raft.RemoveServer(testID(3), 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		eventually(t, 5*time.Second, "it follows no leader", func() bool { return g.members[2].raft.Leader() == "" })
	})
}

func TestLeaderKeepsResponsesFromRaftWithinItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period, lease = 2 * time.Second, 8 * time.Second
		b := newBeatingEach(t, period, 1)
		b.leaders[0].config.Lease = lease
		b.followers[0].answer(t, accepts)
		b.beat(t)
		if took := b.beat(t)[0]; took != lease-period || b.sent[MethodHeartbeats] != 4 {
			t.Errorf("raft had a response after %v and %v", took, b.sent)
		}
	})
}

func TestCommitNoticeWaitsForAReplicaThatStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t)
		defer g.stop()
		leader, follower := g.elect(0), g.members[1]
		<-time.After(time.Second)
		follower.stop()
		var sent atomic.Int32
		g.network.mu.Lock()
		g.network.sent = func(_, to metadata.NodeID, _ Method, _ []byte) {
			if to == follower.node {
				sent.Add(1)
			}
		}
		g.network.mu.Unlock()
		leader.facade.Disconnected(testID(follower.node))
		<-time.After(3 * time.Second)
		if n := sent.Load(); n > 2 {
			t.Errorf("%d requests, more than a notice and a heartbeat", n)
		}
		follower.start()
		follower.announce(leader)
		eventually(t, 100*time.Millisecond, "it knows the commit index", func() bool {
			return follower.raft.State() == raft.Follower && follower.raft.CommitIndex() == leader.raft.CommitIndex()
		})
	})
}
