package simulation

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/internal/testing/inmemory"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server"
)

const (
	// members is the replication factor. Every third cluster has one more node, so that replicas
	// can move.
	members = 3
	dataDir = inmemory.DataDir
	topic   = "events"
	// flushInterval is how long after an append a replicated topic's logs are synced.
	flushInterval = time.Second
)

// timings are raft's, short enough that a run sees many elections.
var timings = replication.Timings{Heartbeat: 500 * time.Millisecond, Commit: 50 * time.Millisecond}

// cluster is a set of whole nodes in this process.
type cluster struct {
	trace   *trace
	faults  *durability.Faults
	network *transporttest.Network
	nodes   []*node
	topic   *metadata.Topic
	// replicated is set if the topic has millrace.durability=replicated.
	replicated bool
	deaths     atomic.Int64 // counts the crash points that were hit
	// disordered is set if requests are reordered and duplicated while faults are injected.
	disordered bool
	disorder   disorder
	// whole is set if the processes are whole brokers, and transactions is then their load.
	whole        bool
	transactions *txnload.Load
	keyed        bool              // they have the keyed load too
	store        *storetest.Memory // nil without an archive
	// strangers are the machines that an operator has started by mistake. No client reaches them.
	strangers []*node
	// nodesMu orders the operator's changes of nodes with the reads of the load's clients.
	nodesMu sync.Mutex
}

// currentNodes returns the nodes to a goroutine other than the operator's.
func (c *cluster) currentNodes() []*node {
	c.nodesMu.Lock()
	defer c.nodesMu.Unlock()
	return c.nodes
}

// setNodes changes the nodes while a load may run.
func (c *cluster) setNodes(nodes []*node) {
	c.nodesMu.Lock()
	defer c.nodesMu.Unlock()
	c.nodes = nodes
}

// node is a machine: its disk, and the process that runs on it, if any.
type node struct {
	*inmemory.Machine
	cluster  *cluster
	id       metadata.NodeID
	alias    string      // what kind of stranger it is, such as "copy"; empty for a member
	full     atomic.Bool // the disk is full, so a process may fail
	lostData bool        // it has lost its disk, replica directories or votes in this run
	setup    *setup      // nil except in a run with a mistake

	crashing sync.WaitGroup // joins the processes that died at a crash point

	mu      sync.Mutex
	process *process // the process that clients reach
	running *process // the process that uses the disk, also while it starts and stops
	logs    []*logBuffer
	down    time.Time // the time of the last power loss
}

// process is one run of a broker, or of its replication layer.
type process struct {
	host   *replication.Host
	groups *coordinators  // nil in a whole broker
	broker *server.Broker // nil unless it is one
	log    *logBuffer
	logger *slog.Logger
	dead   atomic.Bool // the process has crashed or stopped; what it does now is ignored

	failed atomic.Bool // it ran out of space; a real broker would have exited
}

// logBuffer keeps the warnings of a process.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

// maxLog is how many bytes of a process's log are kept.
const maxLog = 64 << 10

// Write implements io.Writer.
func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.b.Len() < maxLog {
		l.b.Write(p)
	}
	return len(p), nil
}

// String returns what was written.
func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// newNode returns a machine with a disk. Only a stranger has an alias.
func (c *cluster) newNode(alias string, id metadata.NodeID, disk *crashfs.FS) *node {
	host := fmt.Sprintf("%s%d", cmp.Or(alias, "broker"), id)
	return &node{Machine: inmemory.NewMachine(c.network, host, disk), cluster: c, id: id, alias: alias}
}

// String names the node in traces.
func (n *node) String() string { return fmt.Sprintf("%s %d", cmp.Or(n.alias, "node"), n.id) }

// policy translates the few topic configurations that the simulator uses.
func policy(_ *metadata.View, t *metadata.Topic) policies.Topic {
	p := policies.Topic{SegmentBytes: 1 << 30}
	if size, err := strconv.ParseInt(t.Configs["segment.bytes"], 10, 64); err == nil {
		p.SegmentBytes = size
	}
	if t.Name == tableTopic || t.Configs["cleanup.policy"] == "compact" {
		p.Compaction = &eagerly
	}
	if t.Tiered() {
		p.Delete, p.Local, p.SegmentAge = true, &log.Retention{Age: time.Second, Bytes: -1}, time.Second
	}
	if t.Configs["millrace.durability"] == "replicated" {
		p.FlushInterval = flushInterval
	}
	return p
}

// newCluster creates the machines, with empty disks.
func newCluster(seed uint64, tr *trace, faults *durability.Faults) *cluster {
	c := &cluster{trace: tr, faults: faults, network: transporttest.New(), keyed: keyed(seed)}
	if archived(seed) {
		c.store = new(storetest.Memory)
	}
	size := metadata.NodeID(members)
	if seed%3 == 2 {
		size++
	}
	for id := metadata.NodeID(1); id <= size; id++ {
		c.nodes = append(c.nodes, c.newNode("", id, crashfs.New(int64(seed)<<3+int64(id))))
	}
	return c
}

func (c *cluster) kafkaAddresses() (addresses []string) {
	for _, n := range c.nodes {
		addresses = append(addresses, n.KafkaAddr())
	}
	return addresses
}

// current returns the running process, or nil.
func (n *node) current() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// start starts a process on the node's disk. If the process hits a crash point while it starts, the
// node is down when start returns.
func (n *node) start() error {
	if n.current() != nil {
		return nil
	}
	n.crashing.Wait()
	p := &process{log: &logBuffer{}}
	p.logger = slog.New(slog.NewTextHandler(p.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	open := n.openHost
	if n.cluster.whole {
		open = n.openBroker
	}
	if n.setup != nil {
		open = n.openAsSetUp
	}
	if err := open(p, n.config(p, n.mount(p))); err != nil {
		if p.dead.Load() {
			return nil
		}
		return fmt.Errorf("start %s: %w", n, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if p.dead.Load() {
		n.crashing.Go(p.close)
		return nil
	}
	n.process = p
	n.cluster.trace.add("%s starts", n)
	return nil
}

// openHost starts a replication layer, and the group coordinators on top of it.
func (n *node) openHost(p *process, config replication.Config) (err error) {
	if config.Listener, err = n.cluster.network.Listen(n.RPCAddr()); err != nil {
		return err
	}
	if p.host, err = replication.Open(context.Background(), config); err != nil {
		return err
	}
	p.groups = n.coordinate(p)
	return nil
}

// mount gives the disk to a process.
func (n *node) mount(p *process) vfs.FS {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.running, n.logs = p, append(n.logs, p.log)
	return n.Mount()
}

// config returns the configuration of a process.
func (n *node) config(p *process, fsys vfs.FS) replication.Config {
	var list []string
	for _, peer := range n.cluster.nodes {
		list = append(list, peer.RPCAddr())
	}
	return replication.Config{
		FS: fsys, DataDir: dataDir, Node: n.id, Dial: n.dialer(p),
		RPCAddress: n.RPCAddr(), KafkaAddress: n.KafkaAddr(), Join: list,
		MetaStores: inmemory.OpenMetaStores,
		Timings:    timings,
		Cleaner:    func(*metadata.View) policies.Cleaner { return cleaner },
		Policy:     policy,
		Responses:  func(*metadata.View) policies.Responses { return policies.Responses{AvoidImpaired: true} },
		Logger:     p.logger,
		Fatal: func(err error) {
			switch {
			case p.dead.Load():
			case n.full.Load() && errors.Is(err, vfs.ErrNoSpace):
				n.cluster.trace.add("%s gives up for lack of space: %v", n, err)
				p.failed.Store(true)
			default:
				n.cluster.trace.add("%s: storage failed: %v", n, err)
				n.cluster.faults.Add(durability.CE, "%s gave up though its disk was not touched: %v", n, err)
			}
		},
	}
}

// dialer returns a process's dial function. It fails once the process is dead, which the process's
// goroutines may not have noticed yet.
func (n *node) dialer(p *process) func(context.Context, string) (net.Conn, error) {
	dial := n.cluster.network.Dialer(n.Host())
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dial(ctx, address)
		if err == nil && p.dead.Load() {
			_ = conn.Close()
			err = errors.New("this machine is off")
		}
		if err == nil && n.cluster.disordered {
			conn = n.cluster.disorder.wrap(conn)
		}
		return conn, err
	}
}

// crash ends the process; the options say how much unsynced data survives. The process is silent
// from this moment on, and its goroutines are joined before crash returns.
func (n *node) crash(o crashfs.CrashOptions) {
	p := n.detach()
	if p == nil {
		return
	}
	n.cluster.network.Kill(n.Host())
	n.crashDisk(o)
	p.close()
}

// crashDisk drops the unsynced data that the options do not keep.
func (n *node) crashDisk(o crashfs.CrashOptions) {
	if o.Keep != crashfs.KeepEverything {
		n.mu.Lock()
		n.down = time.Now()
		n.mu.Unlock()
	}
	n.CrashDisk(o)
}

// lastDown returns the time of the node's last power loss.
func (n *node) lastDown() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.down
}

// close joins the process's goroutines. Its disk is gone, so all its I/O fails.
func (p *process) close() {
	if p.broker != nil {
		_ = p.broker.Kill()
		return
	}
	p.groups.end()
	_ = p.host.Close()
}

// shutdown transfers the process's leaderships, and closes it.
func (p *process) shutdown() error {
	if p.broker != nil {
		return p.broker.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	p.groups.end()
	return p.host.Shutdown(ctx)
}

// detach takes the process from the node and marks it dead.
func (n *node) detach() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.process
	n.process, n.running = nil, nil
	if p != nil {
		p.dead.Store(true)
	}
	return p
}

// shutdown stops the process gracefully.
func (n *node) shutdown() error {
	n.mu.Lock()
	p := n.process
	n.process = nil
	n.mu.Unlock()
	if p == nil {
		return nil
	}
	err := p.shutdown()
	n.detach()
	p.dead.Store(true)
	n.cluster.network.Kill(n.Host())
	return err
}

// ready waits until all running processes can serve.
func (c *cluster) ready(limit time.Duration) error { return awaitReady(c.nodes, limit) }

// awaitReady waits until the processes that run on these nodes can serve.
func awaitReady(nodes []*node, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for _, n := range nodes {
		p := n.current()
		if p == nil {
			continue
		}
		if err := p.host.WaitReady(ctx); err != nil {
			return fmt.Errorf("%s is not ready after %v: %w (%s)", n, limit, err, p.host.Meta().Waiting())
		}
	}
	return nil
}

// create creates a topic whose partitions start on different nodes.
func (c *cluster) create(name string, partitions int, configs map[string]string, incarnation func() uint64) (*metadata.Topic, error) {
	var created *metadata.Topic
	id := segment.NewTopicID()
	c.change(func(v *metadata.View) metadata.Command {
		if t, ok := v.Topic(id); ok {
			created = t
			return nil
		}
		cmd := &metadata.CreateTopic{Name: name, ID: id, Configs: configs}
		for p := range partitions {
			var replicas []metadata.Replica
			for i := range members {
				if broker, ok := v.Broker(c.nodes[(p+i)%len(c.nodes)].id); ok {
					replicas = append(replicas, metadata.Replica{Node: broker.Node, Incarnation: incarnation(), NodeIncarnation: broker.Incarnation})
				}
			}
			cmd.Partitions = append(cmd.Partitions, metadata.Partition{Replicas: replicas})
		}
		return cmd
	})
	if created == nil {
		return nil, fmt.Errorf("%s is not there after its creation", name)
	}
	return created, nil
}

// replica returns the node's replica of a partition, or nil if it is not running.
func (n *node) replica(partition int32) (*replication.Partition, *process) {
	return n.replicaOf(n.cluster.topic.ID, partition)
}

// replicaOf is replica for any topic.
func (n *node) replicaOf(topic segment.TopicID, partition int32) (*replication.Partition, *process) {
	p := n.current()
	if p == nil {
		return nil, nil
	}
	here, ok := p.host.Partition(topic, partition)
	if !ok {
		return nil, nil
	}
	return here, p
}

// complete reports whether, in this node's metadata, the partition has all its assigned replicas as
// voters.
func (n *node) complete(partition int32) bool {
	p := n.current()
	if p == nil {
		return false
	}
	topic, ok := p.host.Meta().View().Topic(n.cluster.topic.ID)
	return ok && topic.Partitions[partition].IsSettled()
}

// leader returns the node that believes it leads the partition in the highest term, or nil.
func (c *cluster) leader(partition int32) *node {
	var best *node
	var term segment.Term
	for _, n := range c.currentNodes() {
		if r, _ := n.replica(partition); r != nil {
			if l := r.Leadership(); l.Leader && (best == nil || l.Term > term) {
				best, term = n, l.Term
			}
		}
	}
	return best
}
