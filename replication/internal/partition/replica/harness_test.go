package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// testGroup is one partition's group of three replicas in this process, with the real adapters, a
// network that can be partitioned, and a crashable file system under each replica.
type testGroup struct {
	raftKeepsTime bool // as raft's own transfer of leadership needs

	t       *testing.T
	network *transporttest.Network
	id      transport.GroupID
	topic   *metadata.Topic
	nodes   []*testNode
	// segmentBytes is the size of a segment.
	segmentBytes int64
	timings      raftutil.Timings
	// retentionWait is how long trims wait for a member; 0 means an hour.
	retentionWait time.Duration
	// flushInterval is how long after an append it is synced; 0: before it is acknowledged.
	flushInterval time.Duration
}

// testNode is one node of a testGroup.
type testNode struct {
	group   *testGroup
	id      metadata.NodeID
	address string
	fs      *crashfs.FS
	replica metadata.Replica

	mu        sync.Mutex
	mux       *transport.Mux
	router    *raftgroup.Router
	votes     *votes.File
	partition *Replica
	fatal     error
	flusher   *log.Flusher
	endFlush  func()              // stops and joins it
	sameBoot  bool                // restarts keep the page cache
	logs      *testutil.LogBuffer // receives the replica's log, if set before start
	// onRoleChange is called for each change of role, if set before the start.
	onRoleChange func(*Replica)
}

// roleChanged calls back into the replica, as a node does.
func (n *testNode) roleChanged(p *Replica) {
	_ = p.current()
	if n.onRoleChange != nil {
		n.onRoleChange(p)
	}
}

// fatalError is the error that would have ended this node's process.
func (n *testNode) fatalError() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.fatal
}

func newTestGroup(t *testing.T) *testGroup {
	t.Helper()
	return newTestGroupWith(t, 1<<20, testutil.QuickTimings)
}

// newTestGroupOf is newTestGroup with a segment size.
func newTestGroupOf(t *testing.T, segmentBytes int64) *testGroup {
	t.Helper()
	return newTestGroupWith(t, segmentBytes, testutil.QuickTimings)
}

// newTimedTestGroup is newTestGroup with other raft timeouts.
func newTimedTestGroup(t *testing.T, timings raftutil.Timings) *testGroup {
	t.Helper()
	return newTestGroupWith(t, 1<<20, timings)
}

func newTestGroupWith(t *testing.T, segmentBytes int64, timings raftutil.Timings, prepare ...func(*testGroup)) *testGroup {
	t.Helper()
	g := &testGroup{t: t, segmentBytes: segmentBytes, timings: timings, network: transporttest.New(), topic: &metadata.Topic{Name: "events", ID: segment.NewTopicID(), StartTerm: 1}}
	g.id = transport.GroupID{Topic: g.topic.ID}
	for _, f := range prepare {
		f(g)
	}
	var replicas []metadata.Replica
	for id := metadata.NodeID(1); id <= 3; id++ {
		replicas = append(replicas, metadata.Replica{Node: id, Incarnation: uint64(id) * 0x1111, NodeIncarnation: metadata.Incarnation(id)})
	}
	g.topic.Partitions = []metadata.Partition{{Replicas: replicas}}
	for i, r := range replicas {
		n := &testNode{group: g, id: r.Node, address: fmt.Sprintf("node%d:1", r.Node), fs: crashfs.New(int64(i + 1)), replica: r}
		g.nodes = append(g.nodes, n)
		n.create()
	}
	for _, n := range g.nodes {
		n.start()
	}
	t.Cleanup(g.stop)
	return g
}

func (g *testGroup) stop() {
	for _, n := range g.nodes {
		n.stop()
	}
}

func (n *testNode) assignment() datadir.Assignment {
	return datadir.Assignment{Topic: n.group.topic, Replica: n.replica}
}

func (n *testNode) logOptions(disk vfs.FS) log.Options {
	return log.Options{FS: disk, Dir: "/data/topics/events/0", SegmentBytes: n.group.segmentBytes, SameBoot: n.sameBoot,
		FlushInterval: n.group.flushInterval, Flusher: n.flusher,
		Identity: log.Identity{Cluster: "c", Topic: "events", TopicID: n.group.topic.ID, Incarnation: n.replica.Incarnation}}
}

// create makes the replica as a host does.
func (n *testNode) create() {
	t := n.group.t
	t.Helper()
	testutil.Must(t, n.fs.MkdirAll("/data/topics/events"))
	for _, dir := range []string{"/", "/data", "/data/topics"} {
		testutil.Must(t, n.fs.SyncDir(dir))
	}
	l, err := log.Create(n.logOptions(n.fs))
	testutil.Must(t, err)
	stored, err := votes.Open(n.fs, "/data/votes.log")
	testutil.Must(t, err)
	testutil.Must(t, stored.Register(n.group.id, n.replica.Incarnation))
	testutil.Must(t, stored.Group(n.group.id).SetUint64(votes.KeyCurrentTerm, 1))
	testutil.Must(t, BootstrapLog(l, n.assignment()))
	testutil.Must(t, errors.Join(l.Close(), stored.Close()))
}

// start runs the replica on what its disk holds.
func (n *testNode) start() {
	t := n.group.t
	t.Helper()
	listener, err := n.group.network.Listen(n.address)
	testutil.Must(t, err)
	n.startFlusher()
	disk := n.fs.Mount() // a power cut invalidates this mount for all its users
	stored, err := votes.Open(disk, "/data/votes.log")
	testutil.Must(t, err)
	l, err := log.Open(n.logOptions(disk))
	testutil.Must(t, err)
	identity := transport.Identity{Cluster: "c", Node: n.id, Incarnation: n.replica.NodeIncarnation}
	mux := transport.New(transport.Config{Listener: listener, Dial: n.group.network.Dialer(transporttest.Host(n.address)),
		Identity: func() transport.Identity { return identity }, Logger: slog.New(slog.DiscardHandler)})
	router := raftgroup.NewRouter(raftgroup.RouterConfig{Server: mux, OnGroupUp: n.onGroupUp})
	copying := NewThrottle(1 << 30)
	ServeSnapshots(mux.Handle, copying, func(transport.GroupID) *Replica {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.partition
	})
	logger := slog.New(slog.DiscardHandler)
	if n.logs != nil {
		logger = slog.New(slog.NewTextHandler(n.logs, nil))
	}
	timings := raftutil.PartitionTimings(n.group.timings)
	beats := raftgroup.NewHeartbeats(mux, timings.Heartbeat, timings.Beat)
	t.Cleanup(beats.Close)
	if n.group.raftKeepsTime {
		beats = nil
	}
	p, err := Start(Config{
		Group: n.group.id, Topic: "events", Local: raftgroup.ServerID(n.id, n.replica.Incarnation),
		Replicas: n.group.topic.Partitions[0].Replicas, Log: l, Options: n.logOptions(disk), Stable: stored.Group(n.group.id),
		Timings: timings, Heartbeats: beats, Logger: logger, Network: mux, RetentionWait: cmp.Or(n.group.retentionWait, time.Hour), Throttle: copying,
		Register: router.Register, Space: diskspace.NewTracker(disk, "", n.id, 0),
		OnFatal: func(err error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.fatal = err
		},
		OnRoleChange: n.roleChanged,
		Up:           mux.Up,
		ReportedLost: func(transport.GroupID, raft.ServerID) bool { return false },
		OnRestart:    func(*Replica) { n.broadcastStatus() },
	})
	testutil.Must(t, err)
	n.mu.Lock()
	n.mux, n.router, n.votes, n.partition, n.fatal = mux, router, stored, p, nil
	n.mu.Unlock()
	for _, peer := range n.group.nodes {
		if peer != n {
			mux.SetAddress(peer.id, peer.address)
		}
	}
	mux.Start()
	n.broadcastStatus()
}

// startFlusher runs the syncs of a log that does not sync each append.
func (n *testNode) startFlusher() {
	if n.group.flushInterval == 0 {
		return
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	n.flusher = log.NewFlusher()
	n.endFlush = func() { close(stop); <-stopped }
	go func() {
		defer close(stopped)
		n.flusher.Run(stop, func(error) {}) // of a disk without power
	}()
}

// broadcastStatus announces this node's replica to both peers.
func (n *testNode) broadcastStatus() {
	for _, peer := range n.group.nodes {
		n.sendStatus(peer)
	}
}

// sendStatus announces this node's replica to a peer, which may not be there.
func (n *testNode) sendStatus(peer *testNode) {
	n.mu.Lock()
	p, router := n.partition, n.router
	n.mu.Unlock()
	if p == nil || peer == n {
		return
	}
	if up, running := p.Status(); running {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = router.Announce(ctx, peer.id, up)
	}
}

// onGroupUp handles a peer's group-up message as a node does.
func (n *testNode) onGroupUp(from metadata.NodeID, up raftgroup.GroupUp) {
	n.mu.Lock()
	p := n.partition
	n.mu.Unlock()
	if p != nil && p.PeerUp(up) {
		n.sendStatus(n.group.nodes[from-1])
	}
}

// stop closes the replica; its disk stays.
func (n *testNode) stop() {
	n.mu.Lock()
	p, mux, router, stored := n.partition, n.mux, n.router, n.votes
	n.partition, n.mux, n.votes = nil, nil, nil
	n.mu.Unlock()
	if p == nil {
		return
	}
	_ = p.Close() // a crashed disk fails it, which is the point
	if n.endFlush != nil {
		n.endFlush()
	}
	_ = router.Close()
	_ = mux.Close()
	_ = stored.Close()
}

// powerCut drops or tears what this node has not synced, and stops it.
func (n *testNode) powerCut() {
	n.fs.Crash(crashfs.CrashOptions{})
	n.stop()
}

func (n *testNode) role() Leadership {
	n.mu.Lock()
	p := n.partition
	n.mu.Unlock()
	if p == nil {
		return Leadership{}
	}
	return p.Leadership()
}

// leader waits for a ready leader.
func (g *testGroup) leader() *testNode {
	g.t.Helper()
	var found *testNode
	testutil.Eventually(g.t, "a ready leader", func() bool {
		found = g.ready()
		return found != nil
	})
	return found
}

// ready is the ready leader of the highest term, nil if there is none.
func (g *testGroup) ready() *testNode {
	var found *testNode
	for _, n := range g.nodes {
		if l := n.role(); l.Ready && (found == nil || l.Term > found.role().Term) {
			found = n
		}
	}
	return found
}

// awaitInSync waits until all running replicas have applied the same entries.
func (g *testGroup) awaitInSync() {
	g.t.Helper()
	testutil.Eventually(g.t, "all replicas to be in step", func() bool {
		var index segment.Index
		for i, n := range g.nodes {
			n.mu.Lock()
			p := n.partition
			n.mu.Unlock()
			if p == nil {
				continue
			}
			last := p.Log().LastIndex()
			if i > 0 && index != 0 && last != index {
				return false
			}
			if !testutil.AppliedAll(p.Log()) {
				return false
			}
			index = last
		}
		return true
	})
}

func TestGroupNetworkCanBeCut(t *testing.T) {
	g := newTestGroup(t)
	testutil.CheckCuts(t, g.network, g.nodes[0].mux, g.nodes[0].address, g.nodes[1].address, 2)
}
