package metagroup

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// TestWhoVotes covers promotion and demotion alone. Node 1 leads; all members are registered.
func TestWhoVotes(t *testing.T) {
	type nodes = []metadata.NodeID
	for _, row := range []struct {
		name                  string
		voters, others        nodes
		behind, gone, drained nodes
		founders              uint32
		racks                 string // one letter for each broker
		want                  string
	}{
		{name: "alone", voters: nodes{1}},
		{name: "a second waits for the third", voters: nodes{1}, others: nodes{2}},
		{name: "a second where the third is behind", voters: nodes{1}, others: nodes{2, 3}, behind: nodes{3}},
		{name: "a second when the third is there", voters: nodes{1}, others: nodes{2, 3}, want: "giving a vote to 2"},
		{name: "the third", voters: nodes{1, 2}, others: nodes{3}, want: "giving a vote to 3"},
		{name: "a cluster founded by two", voters: nodes{1}, others: nodes{2}, founders: 2, want: "giving a vote to 2"},
		{name: "two of which none is drained", voters: nodes{1, 2}},
		{name: "one of two is drained", voters: nodes{1, 2}, drained: nodes{2}, want: "taking the vote of 2"},
		{name: "one of two is drained, and leads", voters: nodes{1, 2}, drained: nodes{1}, want: "handing over 1"},
		{name: "both are drained", voters: nodes{1, 2}, drained: nodes{1, 2}},
		{name: "one of two is drained, the other behind", voters: nodes{1, 2}, drained: nodes{1}, behind: nodes{2}},
		{name: "the only voter is drained", voters: nodes{1}, others: nodes{2}, drained: nodes{1}, want: "giving a vote to 2"},
		{name: "a drained one gets no second vote", voters: nodes{1}, others: nodes{2}, drained: nodes{2}},
		{name: "one of three is drained", voters: nodes{1, 2, 3}, drained: nodes{3}},
		{name: "away for a moment", voters: nodes{1, 2, 3, 4, 5}, others: nodes{6}, behind: nodes{5}},
		{name: "gone, and another has no vote", voters: nodes{1, 2, 3, 4, 5}, others: nodes{6}, behind: nodes{5}, gone: nodes{5}, want: "taking the vote of 5"},
		{name: "its vote is free", voters: nodes{1, 2, 3, 4}, others: nodes{5, 6}, behind: nodes{5}, gone: nodes{5}, want: "giving a vote to 6"},
		{name: "gone, and nobody to get its vote", voters: nodes{1, 2, 3, 4, 5}, behind: nodes{5}, gone: nodes{5}, want: "taking the vote of 5"},
		{name: "four are left of five", voters: nodes{1, 2, 3, 4}, others: nodes{5}, behind: nodes{5}, gone: nodes{5}, want: "taking the vote of 4"},
		{name: "a fourth gets no vote", voters: nodes{1, 2, 3}, others: nodes{4}},
		{name: "a fourth waits for the fifth", voters: nodes{1, 2, 3}, others: nodes{4, 5}, behind: nodes{5}},
		{name: "a pair", voters: nodes{1, 2, 3}, others: nodes{4, 5}, want: "giving a vote to 4"},
		{name: "a voter that restarts keeps its vote", voters: nodes{1, 2, 3}, others: nodes{4}, behind: nodes{3}},
		{name: "gone from three, and a fourth is there", voters: nodes{1, 2, 3}, others: nodes{4}, behind: nodes{3}, gone: nodes{3}, want: "taking the vote of 3"},
		{name: "gone from three, and the fourth is behind", voters: nodes{1, 2, 3}, others: nodes{4}, behind: nodes{3, 4}, gone: nodes{3}},
		{name: "a drained voter's vote is given first", voters: nodes{1, 2, 3}, others: nodes{4}, drained: nodes{2}, want: "giving a vote to 4"},
		{name: "and then taken", voters: nodes{1, 2, 3, 4}, drained: nodes{2}, want: "taking the vote of 2"},
		{name: "a third rack gets a vote", voters: nodes{1, 2, 3}, others: nodes{4}, racks: "aabc", want: "giving a vote to 4"},
		{name: "but not while a voter restarts", voters: nodes{1, 2, 3}, others: nodes{4}, behind: nodes{3}, racks: "aabc"},
		{name: "the shared rack loses one", voters: nodes{1, 2, 3, 4}, racks: "abbc", want: "taking the vote of 3"},
		{name: "five survive a rack", voters: nodes{1, 2, 3, 4, 5}, racks: "aabbc"},
		{name: "only three survive a rack", voters: nodes{1, 2, 3, 4, 5}, racks: "aaabc", want: "taking the vote of 2"},
		{name: "none survive a rack", voters: nodes{1, 2, 3, 4, 5}, racks: "aaabb"},
		{name: "gone, and the other is gone too", voters: nodes{1, 2, 3, 4, 5}, others: nodes{6}, behind: nodes{5, 6}, gone: nodes{5, 6}, want: "taking the vote of 5"},
		{name: "gone from three, nobody else is there", voters: nodes{1, 2, 3}, behind: nodes{3}, gone: nodes{3}},
		{name: "gone from four", voters: nodes{1, 2, 3, 4}, behind: nodes{4}, gone: nodes{4}, want: "taking the vote of 4"},
		{name: "two gone from five", voters: nodes{1, 2, 3, 4, 5}, others: nodes{6}, behind: nodes{4, 5}, gone: nodes{4, 5}, want: "taking the vote of 4"},
		{name: "gone, but the rest is no quorum", voters: nodes{1, 2, 3, 4, 5}, others: nodes{6}, behind: nodes{3, 4, 5}, gone: nodes{5}},
	} {
		state := metadata.NewState()
		index := uint64(0)
		apply := func(cmd metadata.Command) {
			b, err := metadata.EncodeCommand(metadata.Origin{}, cmd)
			testutil.Must(t, err)
			index++
			r, err := state.Apply(index, b)
			testutil.Must(t, err)
			testutil.Must(t, r.Err())
		}
		if row.founders > 0 {
			apply(&metadata.BootstrapCluster{ClusterID: "c", Founders: row.founders})
		}
		id := func(n metadata.NodeID) raft.ServerID { return raftgroup.ServerID(n, uint64(n)) }
		has := func(list nodes) func(raft.ServerID) bool {
			return func(s raft.ServerID) bool {
				return slices.ContainsFunc(list, func(n metadata.NodeID) bool { return id(n) == s })
			}
		}
		g := membership{self: id(1), matches: map[raft.ServerID]progress.Match{}, commit: 10,
			connected: func(raft.ServerID) bool { return true }, running: func(raft.ServerID) bool { return true }, absentTooLong: has(row.gone)}
		for i, n := range slices.Concat(row.voters, row.others) {
			registration := &metadata.RegisterBroker{Node: n, Incarnation: metadata.Incarnation(n), Start: 1, Session: 1}
			if row.racks != "" {
				registration.Rack = row.racks[n-1 : n]
			}
			apply(registration)
			if slices.Contains(row.drained, n) {
				apply(&metadata.DrainBroker{Node: n, Drained: true})
			}
			suffrage := raft.Voter
			if i >= len(row.voters) {
				suffrage = raft.Nonvoter
			}
			g.servers = append(g.servers, raft.Server{Suffrage: suffrage, ID: id(n)})
			if !slices.Contains(row.behind, n) {
				g.matches[id(n)] = progress.Match{Index: 10}
			}
		}
		g.view = state.View()
		got := ""
		if step := g.next(); step != nil {
			node, _, _ := raftgroup.ParseServerID(step.id)
			got = step.what + " " + fmt.Sprint(node)
		}
		if got != row.want {
			t.Errorf("%s: %q, want %q", row.name, got, row.want)
		}
	}
}

// TestAbsence checks that an absence adds up, and ends when the member comes back.
func TestAbsence(t *testing.T) {
	now := time.Hour
	a := newAbsences(now)
	g := membership{self: "1", commit: 10, servers: []raft.Server{{ID: "1"}, {ID: "2"}, {ID: "3"}},
		matches: map[raft.ServerID]progress.Match{"2": {Index: 10}, "3": {Index: 9}}, connected: func(raft.ServerID) bool { return true }}
	look := func(passed time.Duration) { now += passed; a.update(now, &g) }
	look(100 * time.Millisecond)
	look(300 * time.Millisecond)
	if got := a.of["3"]; got != 400*time.Millisecond || len(a.of) != 1 {
		t.Errorf("away: %v", a.of)
	}
	g.matches["3"] = progress.Match{Index: 10}
	look(time.Millisecond)
	if len(a.of) != 0 {
		t.Errorf("back, and away: %v", a.of)
	}
}

// votes waits until every running node knows that exactly these vote.
func (net *testCluster) votes(want ...metadata.NodeID) {
	net.Helper()
	net.votesAre(fmt.Sprintf("the voters to be %v", want), func(got []metadata.NodeID) bool { return slices.Equal(got, want) })
}

// votesAre waits until wanted accepts the ascending voters that each running node knows.
func (net *testCluster) votesAre(what string, wanted func([]metadata.NodeID) bool) {
	net.Helper()
	for _, n := range net.nodes {
		if n.group == nil {
			continue
		}
		testutil.Eventually(net.T, what, func() bool {
			if n.group.current() == nil {
				return false
			}
			var got []metadata.NodeID
			voters, _ := n.voters()
			for _, v := range voters {
				node, _, _ := raftgroup.ParseServerID(v)
				got = append(got, node)
			}
			slices.Sort(got)
			return wanted(got)
		})
	}
}

// TestGrowsAndShrinks (M9) grows from one broker to three, and shrinks to a different one. At
// two brokers, both on the way up and on the way down, the cluster survives without the other.
func TestGrowsAndShrinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		first := net.add(1).start()
		first.serves()
		first.create("one")
		second := net.add(2, first.address).start()
		second.serves()
		net.votes(1)
		second.stop()
		first.create("without-the-second")
		second.start()
		third := net.add(3, second.address).start() // it knows the follower alone
		third.serves()
		net.votes(1, 2, 3)
		first.kill()
		second.create("without-the-first")
		first.start()
		first.serves()
		leave := func(gone, rest *testNode) {
			t.Helper()
			_, err := rest.change(&metadata.DrainBroker{Node: gone.id, Drained: true})
			testutil.Must(t, err)
			if len(rest.group.current().raft.GetConfiguration().Configuration().Servers) == 2 {
				net.votes(rest.id)
			}
			incarnation := gone.node.Incarnation()
			gone.stop()
			_, err = rest.change(&metadata.UnregisterBroker{Node: gone.id, Incarnation: incarnation})
			testutil.Must(t, err)
		}
		// The topics were made with replicas on their creators.
		third.serves() // it may not have heard of the last one yet
		for _, name := range []string{"one", "without-the-second", "without-the-first"} {
			topic, _ := third.group.View().TopicNamed(name)
			_, err := third.change(&metadata.DeleteTopic{ID: topic.ID})
			testutil.Must(t, err)
		}
		leave(first, third)
		net.votes(2, 3)
		leave(second, third)
		net.votes(3)
		third.create("alone")
	})
}

// TestDeadVoterIsReplaced kills one of five voters for good. Its vote goes to the sixth member, so
// that two more may fail. A slow node on a busy machine may lose its vote too, so the test does not
// check which nodes vote.
func TestDeadVoterIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		net.patience = time.Second
		nodes := net.bootstrapNodes(5)
		for _, n := range nodes {
			n.start()
		}
		nodes = append(nodes, net.add(6, nodes[0].address).start())
		for _, n := range nodes {
			n.serves()
		}
		var voters []metadata.NodeID
		five := func(got []metadata.NodeID) bool { voters = got; return len(got) == maxVoters }
		net.votesAre("five voters", five)
		dead := voters[4]
		nodes[dead-1].kill()
		net.votesAre("five that live", func(got []metadata.NodeID) bool { return five(got) && !slices.Contains(got, dead) })
		nodes[voters[0]-1].kill()
		nodes[voters[1]-1].kill()
		nodes[voters[2]-1].create("still")
		for _, n := range nodes {
			if n.group == nil {
				n.start()
			}
			n.serves()
		}
		net.sameState()
	})
}

// TestVotesFollowTheLivingBrokers kills three of five brokers, one after the other, and brings them back.
func TestVotesFollowTheLivingBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		net.patience = time.Second
		nodes := net.bootstrapped(5)

		nodes[0].kill()
		nodes[3].kill()
		net.votes(2, 3, 5)
		nodes[4].kill()
		nodes[1].create("with-two-of-five")

		nodes[4].start().serves()
		nodes[0].start().serves()
		time.Sleep(3 * net.patience)
		net.votesAre("three voters among four brokers", func(got []metadata.NodeID) bool { return len(got) == usualVoters })

		nodes[3].start().serves()
		net.votes(1, 2, 3, 4, 5)
		net.sameState()
	})
}

// TestFourFoundersHaveThreeVoters loses the broker without a vote together with another.
func TestFourFoundersHaveThreeVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(4)
		voters := net.leader().group.Voters()

		for _, n := range nodes {
			if n.id != voters[0] && n.id != voters[1] {
				n.kill()
			}
		}
		nodes[voters[0]-1].create("with-two-of-four")
	})
}

// TestDrainedLeaderOfTwo drains the leader of two voters during constant changes. It must still
// give up its leadership and its vote.
func TestDrainedLeaderOfTwo(t *testing.T) {
	net := newTestCluster(t)
	nodes := net.bootstrapped(2)
	leader := net.leader()
	other := nodes[2-leader.id]
	ctx, cancel := context.WithCancel(t.Context())
	var changing sync.WaitGroup
	for range 8 {
		changing.Go(func() {
			for ctx.Err() == nil {
				_, _, _ = other.group.Change(ctx, &metadata.AllocateProducerIDs{Node: other.id, Count: 10})
			}
		})
	}
	defer changing.Wait()
	defer cancel()
	_, err := other.change(&metadata.DrainBroker{Node: leader.id, Drained: true})
	testutil.Must(t, err)
	net.votes(other.id)
	leader.stop()
	other.create("alone")
}
