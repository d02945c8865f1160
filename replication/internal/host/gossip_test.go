package host

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// TestNodeSpeaksForItselfAlone: a report in another node's name would send clients
// where nobody leads, until that term has passed.
func TestNodeSpeaksForItselfAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 2)
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		group := transport.GroupID{Topic: topic.ID}
		from, to := c.nodes[0].host, c.nodes[1].host
		before, _ := to.leaders.get(group)
		term := before.Term + 100
		for name, wrong := range map[string]leaderReport{
			"names a third":             {group, LeaderInfo{Node: 3, Term: term}, 1},
			"names nobody's successors": {group, LeaderInfo{Node: raftutil.NoLeader, Term: term, InSync: []metadata.NodeID{1}}, 1},
		} {
			right := leaderReport{transport.GroupID{Topic: topic.ID, Partition: 9}, LeaderInfo{Node: 1, Term: 1}, 1}
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			_, err := from.mux.Call(ctx, 2, transport.Control, transport.MethodGossip, encodeReports([]leaderReport{right, wrong}))
			cancel()
			var remote *transport.RemoteError
			if !errors.As(err, &remote) || remote.Code != transport.CodeBadRequest {
				t.Errorf("%s: %v, want a refusal", name, err)
			}
			if info, _ := to.leaders.get(group); info.Term >= term {
				t.Errorf("%s: learned %+v", name, info)
			}
			if _, known := to.leaders.get(right.group); known {
				t.Errorf("%s: learned the rest of a message that was refused", name)
			}
		}
	})
}

// TestOldGossipWakesNobody: who waits for a leader hears of what is new, and not of what a
// peer says once more, as after each of its returns.
func TestOldGossipWakesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 2)
		from, to := c.nodes[0].host, c.nodes[1].host
		changed := make(chan struct{}, 1)
		defer to.WatchLeaders(changed)()
		said := encodeReports([]leaderReport{{transport.GroupID{Partition: 9}, LeaderInfo{Node: 1, Term: 1}, 1}})
		woken := func() bool {
			select {
			case <-changed: // of something else, before
			default:
			}
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			if _, err := from.mux.Call(ctx, 2, transport.Control, transport.MethodGossip, said); err != nil {
				t.Fatal(err)
			}
			return len(changed) > 0
		}
		if !woken() {
			t.Error("news wake nobody")
		}
		testutil.Eventually(t, "old news to wake nobody", func() bool { return !woken() }) // the hosts have others
	})
}

// TestRoleIsAnnouncedAsItIs: the leadership is lost while another goroutine, which saw
// it, is about to publish it.
func TestRoleIsAnnouncedAsItIs(t *testing.T) {
	c := newHosts(t, 1)
	topic := c.create("orders", 1)
	c.produce(topic, 0, 1)
	h := c.nodes[0].host
	p := c.leader(topic, 0)
	group := p.ID()
	testutil.Eventually(t, "the leadership to be known", func() bool { _, ok := h.Leader(topic.ID, 0); return ok })

	replica.Inspect(p).Locker().Lock() // who has seen that the role is ready waits here for the in-sync set
	published, lost := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(published)
		h.announce(p)
	}()
	for range 10 {
		testutil.Pause()
	}
	h.leaders.mu.Lock() // what it publishes is to be news
	entry := h.leaders.leaders[group]
	entry.InSync = nil
	h.leaders.leaders[group] = entry
	h.leaders.mu.Unlock()
	go func() {
		defer close(lost)
		replica.Inspect(p).Lead(replica.Leadership{})
	}()
	for range 10 {
		testutil.Pause()
	}
	replica.Inspect(p).Locker().Unlock()
	<-published
	<-lost
	if info, _ := h.leaders.get(group); info.Node != raftutil.NoLeader {
		t.Errorf("after the leadership was lost node %d is said to lead", info.Node)
	}
}

// TestEarlierLeadershipIsTakenBack: a broker that has lost the only replica hears of two
// others that it leads. One of them has missed its last report.
func TestEarlierLeadershipIsTakenBack(t *testing.T) {
	group := transport.GroupID{Partition: 1}
	reports := map[metadata.NodeID]leaderReport{}
	for node, sequence := range map[metadata.NodeID]uint64{1: 3, 3: 4} {
		reports[node] = leaderReport{group, LeaderInfo{Node: 2, Term: 5}, sequence}
	}
	for _, order := range [][]metadata.NodeID{{1, 3}, {3, 1}} {
		own, others := newLeaderTable(), map[metadata.NodeID]*leaderTable{1: newLeaderTable(), 3: newLeaderTable()}
		for node, table := range others {
			table.learn(2, reports[node])
		}
		for _, node := range order {
			own.disown(2, reports[node])
			said, _ := own.saidBy(2, group)
			for _, table := range others {
				table.learn(2, said)
			}
		}
		for node, table := range others {
			if info, _ := table.get(group); info.Node != raftutil.NoLeader {
				t.Errorf("heard of %v: node %d takes node %d for the leader", order, node, info.Node)
			}
		}
		leads := newLeaderTable()
		leads.announce(2, group, LeaderInfo{Node: 2, Term: 5})
		said, _ := leads.saidBy(2, group)
		if leads.disown(2, said) {
			t.Error("a leader takes back what it says")
		}
	}
}

// TestLeadersOfDeletedTopicsAreForgotten: by brokers without a replica, too, and what is on
// its way is not learned once more.
func TestLeadersOfDeletedTopicsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2)
		c.produce(topic, 0, 1)
		group := transport.GroupID{Topic: topic.ID}
		from, to := c.nodes[0].host, c.nodes[2].host
		knows := func() bool { _, known := to.leaders.get(group); return known }
		testutil.Eventually(t, "the leader to be known everywhere", knows)
		c.nodes[1].stop() // so that the deletion goes on
		c.remove(topic)
		testutil.Eventually(t, "it to be forgotten", func() bool { return !knows() })
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		late := encodeReports([]leaderReport{{group, LeaderInfo{Node: raftutil.NoLeader, Term: 99}, 1}})
		if _, err := from.mux.Call(ctx, 3, transport.Control, transport.MethodGossip, late); err != nil {
			t.Fatal(err)
		}
		if knows() {
			t.Error("it learned who led a deleted topic")
		}
	})
}
