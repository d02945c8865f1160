package raftgroup

import (
	"context"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const testLease = 625 * time.Millisecond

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
		<-time.After(100 * time.Second)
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
		_, first := follower.receiver.acceptForRaft(testID(1), 1)
		_, second := follower.receiver.acceptForRaft(testID(3), 2)
		if first || second {
			t.Error("the transport accepted a heartbeat that raft must see")
		}
	})
}

func TestIdleGroupReplacesALeaderThatIsCutOff(t *testing.T) {
	rested(t, func(t *testing.T, g *group, leader *member) {
		g.network.isolate(leader.node, false)
		<-time.After(testLease - time.Since(leader.beats.begun)%leader.beats.period - time.Millisecond)
		if leader.raft.State() != raft.Leader {
			t.Error("the leader stepped down within its lease")
		}
		<-time.After(2 * time.Millisecond)
		if leader.raft.State() == raft.Leader {
			t.Error("the leader outlasts its lease")
		}
		eventually(t, 5*time.Second, "another replica leads", func() bool {
			return g.members[1].raft.State() == raft.Leader || g.members[2].raft.State() == raft.Leader
		})
		<-time.After(10 * time.Second)
		if term := leader.raft.CurrentTerm(); term != 2 {
			t.Errorf("the replica that is cut off has campaigned in term %d", term)
		}
	})
}

func TestTimeoutOfOneFollowerDeposesNoLeader(t *testing.T) {
	rested(t, func(t *testing.T, g *group, leader *member) {
		g.network.setLink(leader.node, 2, false)
		<-time.After(10 * time.Second)
		if cut := g.members[1].raft; cut.Leader() != "" || cut.CurrentTerm() != 2 || leader.raft.State() != raft.Leader {
			t.Errorf("the follower follows %q in term %d", cut.Leader(), cut.CurrentTerm())
		}
	})
}

// Only the longer log can win, and it first has to learn the other replica's term.
func TestTimeoutElectsTheLongerLogOfAnEarlierTerm(t *testing.T) {
	rested(t, func(t *testing.T, g *group, leader *member) {
		g.network.isolate(3, false)
		leader.propose(0, 1)
		g.network.isolate(1, false)
		for range 3 {
			g.members[2].facade.Campaign(t.Context())
			synctest.Wait()
		}
		g.network.setLink(2, 3, true)
		eventually(t, 10*time.Second, "node 2 leads", func() bool { return g.members[1].raft.State() == raft.Leader })
	})
}

// With no announcement and no new entry, only raft's periodic request restores the follower's log.
func TestIdleLeaderRepairsAFollowerThatLostEntries(t *testing.T) {
	rested(t, func(t *testing.T, g *group, leader *member) {
		follower := g.members[1]
		g.network.isolate(follower.node, false)
		follower.stop()
		follower.log.DeleteRange(2, 0)
		follower.start()
		synctest.Wait()
		g.network.isolate(follower.node, true)
		eventually(t, 5*time.Second, "it has all entries", func() bool { return follower.log.last() == leader.log.last() })
	})
}

func TestIdleGroupRunsNoPeriodicGoroutine(t *testing.T) {
	rested(t, func(t *testing.T, _ *group, _ *member) {
		<-time.After(time.Second)
		buf := make([]byte, 1<<22)
		stacks := strings.Split(string(buf[:runtime.Stack(buf, true)]), "\n\n")
		own, _, _ := strings.Cut(stacks[0], "\n")
		bubble := own[strings.Index(own, "synctest bubble"):]
		for function, want := range map[string]int{"runSnapshots": 0, "(*Raft).heartbeat": 0, "emitLogStoreMetrics": 0, "respondForIdle": 2} {
			got := 0
			for _, stack := range stacks {
				if strings.Contains(stack, bubble) && strings.Contains(stack, function) {
					got++
				}
			}
			if got != want {
				t.Errorf("%d goroutines are in %s, want %d", got, function, want)
			}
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

func TestCommitNoticeWaitsForAReplicaThatStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t)
		defer g.stop()
		leader, follower := g.elect(0), g.members[1]
		<-time.After(time.Second)
		follower.stop()
		var sent atomic.Int32
		g.network.mu.Lock()
		g.network.sent = func(_, to metadata.NodeID, _ transport.Method, _ []byte) {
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

func TestLoserOfAnElectionFinishesItsNextCampaign(t *testing.T) {
	rested(t, func(t *testing.T, g *group, _ *member) {
		loser := g.members[2]
		g.network.isolate(loser.node, false)
		if err := loser.facade.Campaign(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		g.elect(1)
		g.network.isolate(loser.node, true)
		<-time.After(10 * time.Second)
		loser.syncTime.Store(int64(2 * time.Millisecond))
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := loser.facade.Campaign(ctx); err != nil {
			t.Fatal(err)
		}
		eventually(t, 100*time.Millisecond, "it leads", func() bool { return loser.raft.State() == raft.Leader })
	})
}
