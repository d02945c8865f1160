package metagroup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/metamodel"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// testCluster runs nodes that have only their member of the metadata group, in one process, over an
// in-memory network and on crashing file systems.
type testCluster struct {
	*testing.T
	network *transporttest.Network
	timings raftutil.Timings
	nodes   map[metadata.NodeID]*testNode
	// patience is VoterPatience of the nodes that start.
	patience time.Duration
	// names is DNS: the address of each name:port that ends in ".svc:1".
	names sync.Map
}

// testNode is one node of a testCluster: its disk, and the process that runs on it, if any.
type testNode struct {
	net     *testCluster
	id      metadata.NodeID
	address string
	fs      *crashfs.FS
	list    []string             // --join
	without string               // --found-without
	stores  datadir.StoreFactory // modelStores if nil
	logs    *testutil.LogBuffer

	version    string // "test" if empty
	advertised string // --rpc-advertise; address if empty
	advertise  func(context.Context, string) (rpc, kafka string)
	configure  func(*Config) // may be nil

	mu     sync.Mutex
	node   *datadir.Node
	mux    *transport.Mux
	router *raftgroup.Router
	group  *Group
	fatal  error
}

func newTestCluster(t *testing.T) *testCluster {
	net := &testCluster{T: t, network: transporttest.New(), timings: raftutil.Timings{Heartbeat: 250 * time.Millisecond, Commit: 50 * time.Millisecond}, nodes: map[metadata.NodeID]*testNode{}}
	t.Cleanup(func() {
		for _, n := range net.nodes {
			n.stop()
		}
		if !t.Failed() {
			return
		}
		for _, n := range net.nodes {
			t.Logf("log of node %d:\n%s", n.id, n.logs.String())
		}
	})
	return net
}

// add makes a node with an empty disk.
func (net *testCluster) add(id metadata.NodeID, list ...string) *testNode {
	n := &testNode{net: net, id: id, address: nodeAddress(id), list: list, logs: &testutil.LogBuffer{}}
	n.wipe()
	net.nodes[id] = n
	return n
}

// bootstrapNodes makes nodes 1 to count with the same list.
func (net *testCluster) bootstrapNodes(count int) []*testNode {
	var list []string
	for id := 1; id <= count; id++ {
		list = append(list, nodeAddress(metadata.NodeID(id)))
	}
	var nodes []*testNode
	for id := 1; id <= count; id++ {
		nodes = append(nodes, net.add(metadata.NodeID(id), list...))
	}
	return nodes
}

// bootstrapped starts such nodes, and waits until their cluster has settled.
func (net *testCluster) bootstrapped(count int) []*testNode {
	net.Helper()
	nodes := net.bootstrapNodes(count)
	for _, n := range nodes {
		n.start()
	}
	net.settled()
	return nodes
}

func nodeAddress(id metadata.NodeID) string { return fmt.Sprintf("host%d:1", id) }

// wipe gives the node an empty disk.
func (n *testNode) wipe() { n.fs = crashfs.New(int64(n.id)) }

func (n *testNode) start() *testNode {
	n.net.Helper()
	if err := n.tryStart(); err != nil {
		n.net.Fatal(err)
	}
	return n
}

func (n *testNode) tryStart() (err error) {
	logger := slog.New(slog.NewTextHandler(n.logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
	fsys := n.fs.Mount() // of this boot: a crashed process cannot write into a later one
	node, err := datadir.OpenInBoot(fsys, "/data", n.id, "boot")
	if err != nil {
		return err
	}
	listener, err := n.net.network.Listen(n.address)
	if err != nil {
		return errors.Join(err, node.Close())
	}
	mux := transport.New(transport.Config{Listener: listener, Dial: n.net.dialer(n.address), Identity: node.Identity, Logger: logger})
	router := raftgroup.NewRouter(raftgroup.RouterConfig{Server: mux})
	stores := n.stores
	if stores == nil {
		stores = modelStores
	}
	config := Config{
		FS: fsys, Dir: "/data/metadata", Node: node, Mux: mux, Router: router, Stores: stores, Join: n.list, FoundWithout: n.without,
		RPCAddress: cmp.Or(n.advertised, n.address), Advertise: n.advertise, KafkaAddress: "k" + n.address, Version: cmp.Or(n.version, "test"), SnapshotEntries: 64, VoterPatience: n.net.patience,
		Timings: n.net.timings, Logger: logger, Fatal: n.failed,
	}
	if n.configure != nil {
		n.configure(&config)
	}
	group, err := Open(context.Background(), config)
	if err != nil {
		return errors.Join(err, mux.Close(), router.Close(), node.Close())
	}
	n.mu.Lock()
	n.node, n.mux, n.router, n.group, n.fatal = node, mux, router, group, nil
	n.mu.Unlock()
	return nil
}

func (n *testNode) failed(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.fatal == nil {
		n.fatal = err
	}
}

func (n *testNode) fatalError() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.fatal
}

// stop ends the process; the disk stays as it is.
func (n *testNode) stop() *testNode {
	n.mu.Lock()
	node, mux, router, group := n.node, n.mux, n.router, n.group
	n.node, n.mux, n.router, n.group = nil, nil, nil, nil
	n.mu.Unlock()
	if group == nil {
		return n
	}
	_ = group.Close() // on a crashed disk everything fails
	_ = mux.Close()
	_ = router.Close()
	_ = node.Close()
	return n
}

// kill crashes the process. Its connections break first, so that it cannot hand anything over, and
// unsynced writes are lost.
func (n *testNode) kill() *testNode {
	for _, other := range n.net.nodes {
		n.net.network.Cut(transporttest.Host(n.address), transporttest.Host(other.address))
		n.net.network.Cut(transporttest.Host(other.address), transporttest.Host(n.address))
	}
	n.fs.Crash(crashfs.CrashOptions{})
	n.stop()
	for _, other := range n.net.nodes {
		n.net.network.Restore(transporttest.Host(n.address), transporttest.Host(other.address))
		n.net.network.Restore(transporttest.Host(other.address), transporttest.Host(n.address))
	}
	return n
}

// serves waits until the node is registered and caught up.
func (n *testNode) serves() {
	n.net.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	err := n.group.WaitView(ctx, n.group.registeredIn)
	if err == nil {
		err = n.group.CaughtUp(ctx)
	}
	if err != nil {
		n.net.Fatalf("node %d does not serve: %v (waiting: %s)", n.id, err, n.group.Waiting())
	}
}

// change makes a change through this node.
func (n *testNode) change(cmd metadata.Command) (metadata.Result, error) {
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	result, _, err := n.group.Change(ctx, cmd)
	return result, err
}

func (n *testNode) create(name string) segment.TopicID {
	n.net.Helper()
	id := segment.NewTopicID()
	own := metadata.Replica{Node: n.id, Incarnation: 7, NodeIncarnation: n.node.Incarnation()}
	_, err := n.change(&metadata.CreateTopic{Name: name, ID: id, Partitions: []metadata.Partition{{Replicas: []metadata.Replica{own}}}})
	if err != nil {
		n.net.Fatalf("create %s through node %d: %v", name, n.id, err)
	}
	if _, ok := n.group.View().TopicNamed(name); !ok {
		n.net.Fatalf("node %d created %s and does not see it", n.id, name)
	}
	return id
}

func (n *testNode) voters() (voters, others []raft.ServerID) {
	for _, s := range n.group.current().raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s.ID)
		} else {
			others = append(others, s.ID)
		}
	}
	return voters, others
}

// leader waits for a node that leads.
func (net *testCluster) leader() *testNode {
	net.Helper()
	var found *testNode
	testutil.Eventually(net.T, "a metadata leader", func() bool {
		for _, n := range net.nodes {
			if n.group == nil {
				continue
			}
			if in := n.group.current(); in != nil && in.leads() {
				found = n
			}
		}
		return found != nil
	})
	return found
}

// settled waits until the members are exactly the running nodes, as many as possible vote, and
// every node knows it. A change that only the leader knows may still be undone.
func (net *testCluster) settled() {
	net.Helper()
	running := 0
	for _, n := range net.nodes {
		if n.group != nil {
			n.serves()
			running++
		}
	}
	for _, n := range net.nodes {
		if n.group == nil {
			continue
		}
		testutil.Eventually(net.T, fmt.Sprintf("the members to settle as node %d sees it", n.id), func() bool {
			founders, want := n.group.View().Founders(), min(running, maxVoters)
			if founders > 0 && running >= founders {
				return false
			}
			if running == 4 {
				want = usualVoters
			}
			if founders > 2 && running < 3 {
				want = 1 // the second voter waits for the third
			}
			if running == 2 && net.grows() {
				want = 1 // there too
			}
			voters, others := n.voters()
			return len(voters) == want && len(others) == running-len(voters)
		})
	}
}

// grows reports whether a single node bootstrapped the cluster.
func (net *testCluster) grows() bool {
	for _, n := range net.nodes {
		if len(n.list) == 0 {
			return true
		}
	}
	return false
}

// sameState requires that all running nodes hold the same bytes once they are at
// the same index. Each view is taken once: the metadata may go on meanwhile.
func (net *testCluster) sameState() {
	net.Helper()
	leader := net.leader()
	for _, n := range net.nodes {
		if n.group == nil || n == leader {
			continue
		}
		var own, leading *metadata.View
		testutil.Eventually(net.T, fmt.Sprintf("node %d to be where the leader is", n.id), func() bool {
			own, leading = n.group.View(), leader.group.View()
			return own.Index() == leading.Index()
		})
		if !bytes.Equal(viewBytes(net.T, own), viewBytes(net.T, leading)) {
			net.Fatalf("nodes %d and %d hold different metadata at index %d", n.id, leader.id, own.Index())
		}
	}
}

func viewBytes(t *testing.T, v *metadata.View) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := v.WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestMetadataNetworkCanBeCut(t *testing.T) {
	net := newTestCluster(t)
	nodes := net.bootstrapNodes(2)
	for _, n := range nodes {
		n.start()
	}
	testutil.CheckCuts(t, net.network, nodes[0].mux, nodes[0].address, nodes[1].address, 2)
}

func modelStores(fsys vfs.FS, dir string) (datadir.MetaStores, error) {
	return metamodel.Open(fsys, dir)
}

// newTrio returns a settled cluster of three, with its leader and the other two nodes.
func newTrio(t *testing.T) (net *testCluster, leader *testNode, others []*testNode) {
	t.Helper()
	return newTestCluster(t).trio()
}

func (net *testCluster) trio() (_ *testCluster, leader *testNode, others []*testNode) {
	net.Helper()
	nodes := net.bootstrapped(3)
	leader = net.leader()
	for _, n := range nodes {
		if n != leader {
			others = append(others, n)
		}
	}
	return net, leader, others
}

// ranAs reports whether raft ran as this server, as far as the log goes back.
func (n *testNode) ranAs(id raft.ServerID) bool {
	return n.logs.Has(fmt.Sprintf("%q server=%s", "metadata replica runs", id))
}

// waits requires that the node waits for a reason that has this text.
func (n *testNode) waits(text string) {
	n.net.Helper()
	testutil.Eventually(n.net.T, "node to wait for: "+text, func() bool { return strings.Contains(n.group.Waiting(), text) })
}
