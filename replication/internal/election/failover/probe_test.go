package failover

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
)

// Node 1 led two groups and dies. Node 3 has no vote in one of them, and node 2 none in the other,
// so they never agree. One's poll must not make the other poll again at once.
func TestTwoThatNeverAgreePollNoFaster(t *testing.T) {
	inBubble(t, 3, 2, func(w *testCluster) {
		w.network.Delay(hostName(2), hostName(3), time.Millisecond)
		w.network.Delay(hostName(3), hostName(2), time.Millisecond)
		w.mu.Lock()
		w.nodes[2].replicas[0].silent = true
		w.nodes[1].replicas[1].silent = true
		w.mu.Unlock()
		w.fault(func() { w.kill(1) })
		w.pass(time.Minute)
		w.wantCampaigns(nil)
		w.mu.Lock()
		defer w.mu.Unlock()
		if most := 2 * (int(time.Minute/maxPollInterval) + 10); w.messages > most || w.messages == 0 {
			t.Errorf("%d messages in a minute, at most %d", w.messages, most)
		}
	})
}

// Peers without a cluster id or with an unknown node id could otherwise make this node remember any
// number of them.
func TestUnknownPeersAreRejected(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.fault(func() { w.kill(1) })
		w.mu.Lock()
		w.nodes[2].replicas[0].silent = true // so that the probe continues
		w.mu.Unlock()
		w.pass(time.Second)
		question := raftgroup.EncodeSuspicions([]raftgroup.Suspicion{{Leader: serverID(1)}})
		for _, peer := range []transport.Identity{
			{Node: 9, Incarnation: 9, Cluster: "c"},
			{Node: 3, Incarnation: 33},
		} {
			stranger := transport.New(transport.Config{Dial: w.network.Dialer("elsewhere"),
				Identity: func() transport.Identity { return peer }, Logger: slog.New(slog.DiscardHandler)})
			stranger.Start()
			stranger.SetAddress(2, hostName(2)+":1")
			_, err := stranger.Call(w.t.Context(), 2, transport.Control, transport.MethodSuspect, question)
			var remote *transport.RemoteError
			if !errors.As(err, &remote) || remote.Code != rpccode.UnknownBroker {
				t.Errorf("%+v is answered: %v", peer, err)
			}
			stranger.Close()
		}
		if _, err := w.nodes[2].Call(w.t.Context(), 2, transport.Control, transport.MethodSuspect, question); err != nil {
			t.Errorf("a broker is not answered: %v", err)
		}
	})
}

// Each election takes d, because the votes wait for a busy disk, and fails if it is overtaken. The
// replicas must not overtake each other forever.
func TestSlowElectionsEnd(t *testing.T) {
	for _, d := range []time.Duration{200 * time.Millisecond, 500 * time.Millisecond, 800 * time.Millisecond, 1500 * time.Millisecond} {
		inBubble(t, 3, 1, func(w *testCluster) {
			w.wins = func(r *fakeReplica) bool {
				turn := len(w.campaigns)
				time.AfterFunc(d, func() {
					w.mu.Lock()
					defer w.mu.Unlock()
					if len(w.campaigns) != turn { // a later term has begun
						return
					}
					for _, n := range w.nodes {
						n.replicas[0].state.Leader = r.state.Replica
					}
				})
				return false
			}
			w.fault(func() { w.kill(1) })
			w.pass(time.Minute)
			w.mu.Lock()
			defer w.mu.Unlock()
			if leader := w.nodes[1].replicas[0].state.Leader; leader == "" || len(w.campaigns) > 8 {
				t.Errorf("elections of %v: %d in a minute, and %q leads", d, len(w.campaigns), leader)
			}
		})
	}
}

// A thousand concurrent elections take longer than one. The second choice does not restart them.
func TestManyElectionsAreNotOvertaken(t *testing.T) {
	const groups = 1000
	inBubble(t, 3, groups, func(w *testCluster) {
		w.wins = func(r *fakeReplica) bool {
			time.AfterFunc(1500*time.Millisecond, func() {
				w.mu.Lock()
				defer w.mu.Unlock()
				for _, n := range w.nodes {
					n.replicas[r.state.Group.Partition].state.Leader = r.state.Replica
				}
			})
			return false
		}
		w.fault(func() { w.kill(1) })
		w.pass(time.Minute)
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.campaigns) != groups {
			t.Errorf("%d elections of %d groups", len(w.campaigns), groups)
		}
	})
}

// Raft is blocked in a sync in every group. The number of waiting campaigns is bounded, and the
// remaining ones start when the sync ends.
func TestCampaignsThatDoNotBeginAreBounded(t *testing.T) {
	const groups = 3 * maxCampaigns
	inBubble(t, 3, groups, func(w *testCluster) {
		var begun []func()
		w.hangs = func(f func()) { begun = append(begun, f) }
		w.fault(func() { w.kill(1) })
		for _, want := range []int{maxCampaigns, 2 * maxCampaigns, groups} {
			w.pass(100 * time.Millisecond)
			w.mu.Lock()
			if len(w.campaigns) != want {
				t.Errorf("%d campaigns, want %d", len(w.campaigns), want)
			}
			ended := begun
			begun = nil
			w.mu.Unlock()
			for _, f := range ended {
				f()
			}
		}
	})
}

// A peer is too busy with elections to respond in time. A replica that has campaigned still waits
// for the outcome.
func TestLateResponseStartsNoSecondCampaign(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.wins = func(*fakeReplica) bool { return false }
		w.fault(func() { w.kill(1) })
		w.pass(20 * time.Millisecond)
		w.network.Delay(hostName(3), hostName(2), pollTimeout+50*time.Millisecond)
		w.pass(pollTimeout + 100*time.Millisecond)
		w.network.Delay(hostName(3), hostName(2), 0)
		w.pass(timing.Election - pollTimeout - 200*time.Millisecond)
		w.mu.Lock()
		defer w.mu.Unlock()
		stood := 0
		for _, c := range w.campaigns {
			if c.node == 2 {
				stood++
			}
		}
		if stood != 1 {
			t.Errorf("the first choice stood %d times: %+v", stood, w.campaigns)
		}
	})
}

// A broker that is unregistered is no longer suspected, so its probe ends.
func TestProbeOfRemovedNodeEnds(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.kill(1)
		n := w.nodes[1]
		probes := func() int {
			w.pass(2 * maxPollInterval)
			n.detector.mu.Lock()
			defer n.detector.mu.Unlock()
			return len(n.detector.probes)
		}
		if got := probes(); got != 1 {
			t.Fatalf("%d probes of one dead node", got)
		}
		n.SetAddress(1, "")
		if got := probes(); got != 0 {
			t.Errorf("%d probes after the node was removed", got)
		}
	})
}

// A replica that has campaigned waits for the outcome even if a round has no majority meanwhile.
func TestRoundWithoutMajorityStartsNoSecondCampaign(t *testing.T) {
	inBubble(t, 3, 1, func(w *testCluster) {
		w.wins = func(*fakeReplica) bool { return false }
		w.fault(func() { w.kill(1) })
		w.pass(20 * time.Millisecond)
		w.network.Cut(hostName(2), hostName(3))
		w.pass(200 * time.Millisecond)
		w.network.Restore(hostName(2), hostName(3))
		w.network.Restore(hostName(3), hostName(2))
		w.pass(timing.Election - 250*time.Millisecond)
		w.mu.Lock()
		defer w.mu.Unlock()
		own := slices.DeleteFunc(slices.Clone(w.campaigns), func(c campaign) bool { return c.node != 2 })
		if len(own) != 1 {
			t.Errorf("campaigns of the first choice: %+v", own)
		}
	})
}
