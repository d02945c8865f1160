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

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskspace"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// trio is one partition group of three replicas in this process: real adapters,
// a network that can be cut, and a crashing file system under each.
type trio struct {
	t       *testing.T
	network *transporttest.Network
	group   transport.GroupID
	topic   *metadata.Topic
	nodes   []*trioNode
	// segmentBytes is the size of a segment.
	segmentBytes int64
	timings      raftutil.Timings
	// patience is how long trims wait for a member; an hour without.
	patience time.Duration
	// flushInterval is how long after an append it is synced; 0: before it is acknowledged.
	flushInterval time.Duration
}

// trioNode is one of the three.
type trioNode struct {
	trio    *trio
	id      metadata.NodeID
	address string
	fs      *crashfs.FS
	replica metadata.Replica

	mu        sync.Mutex
	mux       *transport.Mux
	router    *transport.Router
	votes     *votes.File
	partition *Replica
	fatal     error
	flusher   *log.Flusher
	endFlush  func()              // stops and joins it
	sameBoot  bool                // its process may end, its machine does not go down
	logs      *testutil.LogBuffer // of the partition, if set before the start
	// announce is called for each change of role, if set before the start.
	announce func(*Replica)
}

// announced does what a host does: it looks at the partition.
func (n *trioNode) announced(p *Replica) {
	_ = p.current()
	if n.announce != nil {
		n.announce(p)
	}
}

// died is the error that would have ended this node's process.
func (n *trioNode) died() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.fatal
}

func newTrio(t *testing.T) *trio {
	t.Helper()
	return newTrioWith(t, 1<<20, testutil.QuickTimings)
}

// newTrioOf is newTrio with segments of a size.
func newTrioOf(t *testing.T, segmentBytes int64) *trio {
	t.Helper()
	return newTrioWith(t, segmentBytes, testutil.QuickTimings)
}

// newTimedTrio is newTrio with other clocks.
func newTimedTrio(t *testing.T, timings raftutil.Timings) *trio {
	t.Helper()
	return newTrioWith(t, 1<<20, timings)
}

func newTrioWith(t *testing.T, segmentBytes int64, timings raftutil.Timings) *trio {
	t.Helper()
	g := &trio{t: t, segmentBytes: segmentBytes, timings: timings, network: transporttest.New(), topic: &metadata.Topic{Name: "events", ID: segment.NewTopicID(), StartTerm: 1}}
	g.group = transport.GroupID{Topic: g.topic.ID}
	var replicas []metadata.Replica
	for id := metadata.NodeID(1); id <= 3; id++ {
		replicas = append(replicas, metadata.Replica{Node: id, Incarnation: uint64(id) * 0x1111, NodeIncarnation: metadata.Incarnation(id)})
	}
	g.topic.Partitions = []metadata.Partition{{Replicas: replicas}}
	for i, r := range replicas {
		n := &trioNode{trio: g, id: r.Node, address: fmt.Sprintf("node%d:1", r.Node), fs: crashfs.New(int64(i + 1)), replica: r}
		g.nodes = append(g.nodes, n)
		n.create()
	}
	for _, n := range g.nodes {
		n.start()
	}
	t.Cleanup(g.stop)
	return g
}

func (g *trio) stop() {
	for _, n := range g.nodes {
		n.stop()
	}
}

func (n *trioNode) assignment() datadir.Assignment {
	return datadir.Assignment{Topic: n.trio.topic, Replica: n.replica}
}

func (n *trioNode) logOptions(disk vfs.FS) log.Options {
	return log.Options{FS: disk, Dir: "/data/topics/events/0", SegmentBytes: n.trio.segmentBytes, SameBoot: n.sameBoot,
		FlushInterval: n.trio.flushInterval, Flusher: n.flusher,
		Identity: log.Identity{Cluster: "c", Topic: "events", TopicID: n.trio.topic.ID, Incarnation: n.replica.Incarnation}}
}

// create makes the replica as a host does.
func (n *trioNode) create() {
	t := n.trio.t
	t.Helper()
	testutil.Must(t, n.fs.MkdirAll("/data/topics/events"))
	for _, dir := range []string{"/", "/data", "/data/topics"} {
		testutil.Must(t, n.fs.SyncDir(dir))
	}
	l, err := log.Create(n.logOptions(n.fs))
	testutil.Must(t, err)
	stored, err := votes.Open(n.fs, "/data/votes.log")
	testutil.Must(t, err)
	testutil.Must(t, stored.Register(n.trio.group, n.replica.Incarnation))
	testutil.Must(t, stored.Group(n.trio.group).SetUint64(votes.KeyCurrentTerm, 1))
	testutil.Must(t, BootstrapLog(l, n.assignment()))
	testutil.Must(t, errors.Join(l.Close(), stored.Close()))
}

// start runs the replica on what its disk holds.
func (n *trioNode) start() {
	t := n.trio.t
	t.Helper()
	listener, err := n.trio.network.Listen(n.address)
	testutil.Must(t, err)
	n.startFlusher()
	disk := n.fs.Mount() // dead once the power was cut, whoever still holds it
	stored, err := votes.Open(disk, "/data/votes.log")
	testutil.Must(t, err)
	l, err := log.Open(n.logOptions(disk))
	testutil.Must(t, err)
	identity := transport.Identity{Cluster: "c", Node: n.id, Incarnation: n.replica.NodeIncarnation}
	mux := transport.New(transport.Config{Listener: listener, Dial: n.trio.network.Dialer(transporttest.Host(n.address)),
		Identity: func() transport.Identity { return identity }, Logger: slog.New(slog.DiscardHandler)})
	router := transport.NewRouter(transport.RouterConfig{Server: mux, OnGroupUp: n.heard})
	copying := NewThrottle(1 << 30)
	ServeSnapshots(mux.Handle, copying.Out, func(transport.GroupID) *Replica {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.partition
	})
	logger := slog.New(slog.DiscardHandler)
	if n.logs != nil {
		logger = slog.New(slog.NewTextHandler(n.logs, nil))
	}
	p, err := Start(Config{
		Group: n.trio.group, Topic: "events", Local: transport.ServerID(n.id, n.replica.Incarnation),
		Replicas: n.trio.topic.Partitions[0].Replicas, Opened: l, Options: n.logOptions(disk), Stable: stored.Group(n.trio.group),
		Timings: raftutil.PartitionTimings(n.trio.timings), Logger: logger, Network: mux, Patience: cmp.Or(n.trio.patience, time.Hour), Copying: copying,
		Register: router.Register, Space: diskspace.NewTracker(disk, "", n.id, 0),
		Fatal: func(err error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.fatal = err
		},
		Announce:  n.announced,
		Up:        mux.Up,
		SaidLost:  func(transport.GroupID, raft.ServerID) bool { return false },
		Restarted: func(*Replica) { n.tellAll() },
	})
	testutil.Must(t, err)
	n.mu.Lock()
	n.mux, n.router, n.votes, n.partition, n.fatal = mux, router, stored, p, nil
	n.mu.Unlock()
	for _, peer := range n.trio.nodes {
		if peer != n {
			mux.SetAddress(peer.id, peer.address)
		}
	}
	mux.Start()
	n.tellAll()
}

// startFlusher runs the syncs of a log that does not sync each append.
func (n *trioNode) startFlusher() {
	if n.trio.flushInterval == 0 {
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

// tellAll announces this node's replica to both peers.
func (n *trioNode) tellAll() {
	for _, peer := range n.trio.nodes {
		n.tell(peer)
	}
}

// tell announces this node's replica to a peer, which may not be there.
func (n *trioNode) tell(peer *trioNode) {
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

// heard is what a host does with an announcement.
func (n *trioNode) heard(from metadata.NodeID, up transport.GroupUp) {
	n.mu.Lock()
	p := n.partition
	n.mu.Unlock()
	if p != nil && p.PeerUp(up) {
		n.tell(n.trio.nodes[from-1])
	}
}

// stop closes the replica; its disk stays.
func (n *trioNode) stop() {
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
func (n *trioNode) powerCut() {
	n.fs.Crash(crashfs.CrashOptions{})
	n.stop()
}

func (n *trioNode) role() Leadership {
	n.mu.Lock()
	p := n.partition
	n.mu.Unlock()
	if p == nil {
		return Leadership{}
	}
	return p.Leadership()
}

// leader waits for a ready one.
func (g *trio) leader() *trioNode {
	g.t.Helper()
	var found *trioNode
	testutil.Eventually(g.t, "a ready leader", func() bool {
		found = g.ready()
		return found != nil
	})
	return found
}

// ready is the ready leader of the highest term, nil if there is none.
func (g *trio) ready() *trioNode {
	var found *trioNode
	for _, n := range g.nodes {
		if l := n.role(); l.Ready && (found == nil || l.Term > found.role().Term) {
			found = n
		}
	}
	return found
}

// caughtUpVoter waits until all running replicas have applied the same entries.
func (g *trio) inStep() {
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
	g := newTrio(t)
	testutil.CheckCuts(t, g.network, g.nodes[0].mux, g.nodes[0].address, g.nodes[1].address, 2)
}
