package failover

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// A testCluster has real muxes and detectors on a network in memory, and fake replicas. It runs on
// virtual time.
type testCluster struct {
	t       *testing.T
	network *transporttest.Network
	nodes   []*testNode // node 1 first
	ordered bool        // without an order, all groups are urgent
	// wins decides whether a campaign succeeds at once.
	wins func(*fakeReplica) bool
	// syncTime is how long the disks of all nodes take, as a time.Duration.
	syncTime atomic.Int64
	// hangs, if set, takes over calling begun, as a raft instance that is blocked in a sync.
	hangs func(begun func())

	mu        sync.Mutex // guards the replicas and the fields below
	campaigns []campaign
	messages  int // polls sent since the fault
	began     time.Time
}

// A campaign records one call of StartElection.
type campaign struct {
	node  metadata.NodeID
	group int32
	after time.Duration // since the fault
}

// A testNode is one node of a testCluster.
type testNode struct {
	*transport.Mux
	cluster  *testCluster
	id       metadata.NodeID
	replicas []*fakeReplica
	detector *Detector
	cancel   context.CancelFunc
	ended    chan struct{}
}

// A fakeReplica is a Candidate whose state the test sets.
type fakeReplica struct {
	node   *testNode
	state  raftutil.VoterState
	silent bool // no vote, or not running
}

func hostName(id metadata.NodeID) string { return fmt.Sprintf("n%d", id) }

func serverID(id metadata.NodeID) raft.ServerID { return raftgroup.ServerID(id, uint64(id)) }

// newTestCluster starts nodes that all have a replica of each group; node 1 leads.
func newTestCluster(t *testing.T, count, groups int, ordered bool) *testCluster {
	w := &testCluster{t: t, ordered: ordered, network: transporttest.New(), wins: func(*fakeReplica) bool { return true }}
	for id := metadata.NodeID(1); id <= metadata.NodeID(count); id++ {
		w.start(id, count, groups)
	}
	for _, n := range w.nodes {
		for _, peer := range w.nodes {
			n.SetAddress(peer.id, hostName(peer.id)+":1")
		}
	}
	t.Cleanup(func() {
		for _, n := range w.nodes {
			n.stop()
		}
	})
	w.pass(5 * time.Second)
	for _, n := range w.nodes {
		if got := n.Suspects(); got != nil {
			t.Fatalf("node %d suspects %v", n.id, got)
		}
	}
	return w
}

func (w *testCluster) start(id metadata.NodeID, count, groups int) {
	listener, err := w.network.Listen(hostName(id) + ":1")
	testutil.Must(w.t, err)
	identity := transport.Identity{Cluster: "c", Node: id, Incarnation: metadata.Incarnation(id)}
	n := &testNode{cluster: w, id: id, ended: make(chan struct{})}
	n.Mux = transport.New(transport.Config{Listener: listener, Dial: w.network.Dialer(hostName(id)),
		Identity: func() transport.Identity { return identity }, Logger: slog.New(slog.DiscardHandler)})
	var voters []raft.ServerID
	for voter := range count {
		voters = append(voters, serverID(metadata.NodeID(voter+1)))
	}
	for g := range int32(groups) {
		up := raftgroup.GroupUp{Group: transport.GroupID{Partition: g}, Replica: serverID(id), Leader: serverID(1), LastTerm: 5, LastIndex: 9}
		n.replicas = append(n.replicas, &fakeReplica{node: n, state: raftutil.VoterState{GroupUp: up, Voters: voters, LastLeader: serverID(1)}})
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel
	d := New(Config{Peers: n, Candidates: n.candidates, Leaderless: func() []Candidate { return n.candidates(nil) },
		VoteLatency: func() time.Duration { return 0 }, Logger: testutil.Discard(),
		SyncTime: func() time.Duration { return time.Duration(w.syncTime.Load()) }})
	if w.ordered {
		d.order = priority.NewOrder(func(segment.TopicID) bool { return false })
	}
	n.detector = d
	w.t.Cleanup(func() { // after the node was stopped
		if waiting := len(d.campaigns); waiting > 0 {
			w.t.Errorf("%d campaigns count as not begun for ever", waiting)
		}
	})
	go func() {
		defer close(n.ended)
		d.Run(ctx)
	}()
	n.Start()
	w.nodes = append(w.nodes, n)
}

func (n *testNode) stop() {
	n.cancel()
	<-n.ended
	n.Close()
}

// Call counts the polls.
func (n *testNode) Call(ctx context.Context, node metadata.NodeID, class transport.Class, method transport.Method, body ...[]byte) ([]byte, error) {
	n.cluster.mu.Lock()
	n.cluster.messages++
	n.cluster.mu.Unlock()
	return n.Mux.Call(ctx, node, class, method, body...)
}

func (n *testNode) candidates(group *transport.GroupID) []Candidate {
	if group != nil {
		return []Candidate{n.replicas[group.Partition]}
	}
	var found []Candidate
	for _, r := range n.replicas {
		found = append(found, r)
	}
	return found
}

func (r *fakeReplica) VoterState() (raftutil.VoterState, bool) {
	r.node.cluster.mu.Lock()
	defer r.node.cluster.mu.Unlock()
	return r.state, !r.silent
}

func (r *fakeReplica) Leaderless() (transport.GroupID, bool) {
	st, ok := r.VoterState()
	return st.Group, ok && st.Leader == ""
}

func (r *fakeReplica) Follows() (transport.GroupID, raft.ServerID) {
	st, _ := r.VoterState()
	return st.Group, st.Leader
}

func (r *fakeReplica) StartElection(begun func()) {
	w := r.node.cluster
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hangs == nil {
		defer begun()
	} else {
		w.hangs(begun)
	}
	w.campaigns = append(w.campaigns, campaign{r.node.id, r.state.Group.Partition, time.Since(w.began)})
	won := w.wins(r)
	for _, n := range w.nodes {
		other := n.replicas[r.state.Group.Partition]
		if other.silent {
			continue
		}
		other.state.Leader, other.state.Term = "", other.state.Term+1
		if won {
			other.state.Leader = r.state.Replica
		}
	}
}

// pass lets virtual time pass.
func (w *testCluster) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// fault resets the counters and runs f.
func (w *testCluster) fault(f func()) {
	w.mu.Lock()
	w.campaigns, w.messages, w.began = nil, 0, time.Now()
	w.mu.Unlock()
	f()
}

// kill ends the process of a node.
func (w *testCluster) kill(id metadata.NodeID) {
	w.network.Kill(hostName(id))
	w.nodes[id-1].stop()
}

// log sets where the log of a node's replicas ends.
func (w *testCluster) log(id metadata.NodeID, term segment.Term, index segment.Index) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.nodes[id-1].replicas {
		r.state.LastTerm, r.state.LastIndex = term, index
	}
}

// follow makes all replicas follow those of one node.
func (w *testCluster) follow(id metadata.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		for _, r := range n.replicas {
			r.state.Leader = serverID(id)
		}
	}
}

// wantCampaigns requires exactly these nodes to have campaigned, each within 60 ms of its time.
func (w *testCluster) wantCampaigns(nodes []metadata.NodeID, after ...time.Duration) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	ok := len(w.campaigns) == len(nodes)
	for i := 0; ok && i < len(nodes); i++ {
		late := w.campaigns[i].after - after[i]
		ok = w.campaigns[i].node == nodes[i] && late >= 0 && late <= 60*time.Millisecond
	}
	if !ok {
		w.t.Errorf("campaigns: %+v, want %v after %v", w.campaigns, nodes, after)
	}
}

// inBubble runs a test of a new cluster on virtual time.
func inBubble(t *testing.T, count, groups int, f func(w *testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(newTestCluster(t, count, groups, false)) })
}

// forget makes the replicas of some nodes know no leader.
func (w *testCluster) forget(ids ...metadata.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range ids {
		for _, r := range w.nodes[id-1].replicas {
			r.state.Leader = ""
		}
	}
}
