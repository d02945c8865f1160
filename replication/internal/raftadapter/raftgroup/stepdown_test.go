package raftgroup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/metadata"
)

// TestLeaderStepsDown: raft is told so when nobody follows any more, and long before its lease
// is over; not for what passes, and not for one follower of two.
func TestLeaderStepsDown(t *testing.T) {
	for name, row := range map[string]struct {
		happens func(*idling)
		want    bool
	}{
		"one follower is gone": {func(g *idling) { g.network.setLink(1, 2, false) }, false},
		"both are gone":        {func(g *idling) { g.network.isolate(1, false) }, true},
		"and come back": {func(g *idling) {
			g.network.isolate(1, false)
			<-time.After(timing.QuorumLoss / 2)
			g.network.isolate(1, true)
		}, false},
		"the followers' nodes have no replicas": {func(g *idling) {
			g.answers(func(any) any { return unknownGroup(testGroup) })
			for _, node := range []metadata.NodeID{2, 3} {
				go g.leader.appendTo(node, &raft.AppendEntriesRequest{Term: 5})
			}
		}, true},
		"and start them": {func(g *idling) {
			g.answers(func(any) any { return unknownGroup(testGroup) })
			for _, node := range []metadata.NodeID{2, 3} {
				go g.leader.appendTo(node, &raft.AppendEntriesRequest{Term: 5})
			}
			<-time.After(timing.QuorumLoss / 2)
			g.answers(accepts)
			g.leader.leadership.groupUp(testID(3))
		}, false},
		"nobody is heard": {func(g *idling) {
			g.network.mu.Lock()
			g.network.silence = timing.Silence
			g.network.mu.Unlock()
			g.network.notify() // of the verdict
		}, true},
		"a heartbeat is answered in a later term": {func(g *idling) {
			g.answers(func(any) any { return &raft.AppendEntriesResponse{Term: 6} })
			g.beat()
		}, true},
		"a follower campaigns, and wins nobody": {func(g *idling) {
			g.answers(func(any) any { return &raft.AppendEntriesResponse{Term: 6} })
			g.leader.leadership.campaigned(testID(2))
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newIdling(t)
				newEndpoint(t, g.network, 3, Config{}).answer(t, func(command any) any { return g.answer(command) })
				if _, err := g.leader.appendTo(3, proving(5)); err != nil {
					t.Fatal(err)
				}
				<-time.After(10 * time.Millisecond) // it hears what is committed
				var told []any
				g.leader.answer(t, func(command any) any {
					told = append(told, command)
					g.instance.change(func(r *fakeRaft) { r.state = raft.Follower })
					g.leader.leadership.recheck()
					return accepts(command)
				})
				row.happens(g)
				<-time.After(2 * timing.QuorumLoss)
				synctest.Wait()
				var want []any
				if row.want { // changes no term, claims nothing
					want = []any{&raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}, Term: 5}}
				}
				if diff := cmp.Diff(want, told); diff != "" {
					t.Error(diff)
				}
			})
		})
	}
}
