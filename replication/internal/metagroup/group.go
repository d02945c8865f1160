package metagroup

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup/floor"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// Group is this node's member of the metadata group. All methods may be called concurrently.
type Group struct {
	// These are set by Open and never reassigned. What they refer to has its own locks.
	config  Config
	logger  *slog.Logger
	node    *datadir.Node
	dir     storeDir
	guard   *claim.Guard // says whether this process may be this broker
	counter claim.Counter
	floor   *floor.Keeper // says whether the cluster's level lets this broker serve
	disk    diskState
	ctx     context.Context // ends at Close
	cancel  context.CancelFunc
	work    sync.WaitGroup // the loops that Open starts; Close joins them

	// These lock themselves.
	calls          *callTable          // this process's changes in flight
	changes        changeGate          // the changes that this node is committing as the leader
	peers          raftutil.PeerStates // the log ends that the peers' hellos reported
	restored       restoredLogs        // the log ends that a restored disk goes by
	addresses      addressBook         // this node's addresses, and the peers' unreachable ones
	entries        ownEntries          // what this broker keeps in the metadata
	newcomers      *newcomers          // ends a pause when an unknown node sends a hello
	waiting        waitText            // what Waiting returns
	watchers       syncutil.Notifier   // signaled when the view or the leader changes
	leaderWatchers syncutil.Notifier   // signaled when the leader changes
	// registering is held by the leader: with weight 1 while it commits a registration, and in full
	// while it sets the cluster level or replaces a disk.
	registering *semaphore.Weighted
	// idsSkipped is closed when skipForgottenIDs has succeeded. It is nil unless the disk was restored.
	idsSkipped chan struct{}

	// diskVoters are the voters that run read from the stores, for knownVoters before Raft runs.
	diskVoters atomic.Pointer[[]raft.ServerID]
	// view is the last published view. It is stored under mu and read without it.
	view atomic.Pointer[metadata.View]

	mu       sync.Mutex // guards the fields below; never held during I/O
	instance *instance  // nil while Raft does not run
	closed   bool       // Close has been called
}

// Open starts this node's member of the metadata group. It returns as soon as the local state is
// known to be usable, so an error is about the configuration or the data directory. Bootstrap,
// joining and catching up continue in the background; CaughtUp waits for them. A node without
// Config.Join bootstraps a cluster of its own before Open returns.
func Open(ctx context.Context, config Config) (*Group, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := config.complete(); err != nil {
		return nil, err
	}
	m := &Group{
		config: config, logger: config.Logger, node: config.Node,
		dir:   storeDir{fs: config.FS, path: config.Dir, factory: config.Stores, node: config.Node},
		calls: newCallTable(), newcomers: newNewcomers(),
	}
	m.disk.health = raftutil.NewDiskHealth(config.Dir, config.Mux.Awake(), config.Logger)
	m.disk.syncTime = config.SyncTime
	m.addresses = addressBook{node: m.node, mux: config.Mux, logger: m.logger, join: config.Join, advertise: config.Advertise,
		unreachable: map[metadata.NodeID]string{}}
	if config.Advertise == nil {
		m.addresses.rpc, m.addresses.kafka = config.RPCAddress, config.KafkaAddress
	}
	if m.node.State().Restored {
		m.idsSkipped = make(chan struct{})
	}
	m.registering = semaphore.NewWeighted(allRegistrations)
	m.guard = claim.NewGuard(claim.Config{
		Node: m.node, DataDir: m.dir.dataDir(), Mux: config.Mux, HasJoin: len(config.Join) > 0, Alone: config.Alone,
		View: m.View, Runs: func() bool { return m.current() != nil }, Leaderless: m.leaderless,
		Connected: func(b *metadata.Broker) bool { return m.connected(brokerID(b)) },
		OnOldCopy: m.leaderWatchers.Notify, // wakes register
	}, newSession())
	m.counter = claim.Counter{Guard: m.guard, Written: config.Written, Store: m.raiseCounter, Register: m.registerCounter}
	m.view.Store(&metadata.View{})
	m.floor = m.newFloor()
	m.entries = ownEntries{node: m.node.ID(), defaults: config.Defaults, listeners: config.Listeners}
	m.entries.switches.Store(new(m.node.State().Switches))
	m.ctx, m.cancel = context.WithCancel(context.Background())

	for method, handler := range m.Handlers() {
		config.Mux.Handle(method, handler)
	}
	config.Mux.SetKeeper(m.guard)
	config.Mux.Start()
	member := m.node.IsMember()
	first, err := m.startLocal(ctx)
	if err != nil {
		return nil, errors.Join(err, m.Close())
	}
	m.work.Go(m.syncPeers)
	m.work.Go(m.findPeers)
	m.work.Go(m.keepEntries)
	m.work.Go(func() { m.floor.Run(m.ctx) })
	m.work.Go(func() { m.counter.Run(m.ctx, checkInterval) })
	m.work.Go(func() { m.run(first) })
	m.work.Go(func() { LogWaiting(m.ctx, m.logger, m.WaitReason) })
	if member {
		m.work.Go(m.warnOfForeignClusters)
	}
	return m, nil
}

// current returns the running Raft instance, or nil.
func (m *Group) current() *instance {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.instance
}

// View returns the metadata as this node knows it.
func (m *Group) View() *metadata.View { return m.view.Load() }

// Watch makes a non-blocking send on ch whenever the view or the leader changes.
func (m *Group) Watch(ch chan<- struct{}) (cancel func()) { return m.watchers.Watch(ch) }

// publish makes a view the current one and wakes its waiters. Views never go back: the instance of
// a new incarnation starts with an empty log, and publishes nothing until it has caught up with the
// last published view.
func (m *Group) publish(view *metadata.View) {
	m.mu.Lock()
	if view.Index() < m.view.Load().Index() {
		m.mu.Unlock()
		return
	}
	m.view.Store(view)
	m.mu.Unlock()
	m.watchers.Notify()
}

// notifyLeaderChange wakes the goroutines that wait for a leader. Raft's own goroutines call it, so
// it must not block.
func (m *Group) notifyLeaderChange() {
	m.leaderWatchers.Notify()
	m.watchers.Notify()
}

// WaitView blocks until wanted returns true for the current view, ctx ends or the group closes.
func (m *Group) WaitView(ctx context.Context, wanted func(*metadata.View) bool) error {
	changed := make(chan struct{}, 1)
	defer m.Watch(changed)()

	for !wanted(m.View()) {
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-m.ctx.Done():
			return raftutil.ErrClosed
		}
	}
	return nil
}

// Leader returns the broker that leads the metadata group (Kafka's controller), as far as this node
// knows.
func (m *Group) Leader() (metadata.NodeID, bool) {
	in := m.current()
	if in == nil {
		return raftutil.NoLeader, false
	}
	node, _, err := raftgroup.ParseServerID(in.leader())
	if err != nil {
		return raftutil.NoLeader, false
	}
	return node, true
}

// liveLeader is like Leader, but requires that the leader's incarnation is connected or is this
// node. Raft still names a crashed leader for a while, and a new incarnation may respond in its
// place.
func (m *Group) liveLeader() (metadata.NodeID, bool) {
	in := m.current()
	if in == nil {
		return raftutil.NoLeader, false
	}
	id := in.leader()
	node, _, err := raftgroup.ParseServerID(id)
	if err != nil || !m.connected(id) {
		return raftutil.NoLeader, false
	}
	return node, true
}

// Close stops the member. A leader first hands its leadership over, if another voter can take it at
// once.
func (m *Group) Close() error {
	m.mu.Lock()
	first := !m.closed
	m.closed = true
	m.mu.Unlock()
	if !first {
		return nil
	}
	if in := m.current(); in != nil {
		m.handOver(in, m.successors(in)) // so that a rolling restart costs no election timeout
	}
	for method := range m.Handlers() {
		m.config.Mux.Handle(method, nil)
	}
	m.cancel()
	err := m.stopInstance()
	m.work.Wait()
	return errors.Join(err, m.stopInstance()) // run may have started one meanwhile
}

// serverID returns this node's Raft id in the group.
func (m *Group) serverID() raft.ServerID {
	return raftgroup.ServerID(m.node.ID(), uint64(m.node.Incarnation()))
}

// Session identifies this process in the broker's registration. Each incarnation has a new one.
func (m *Group) Session() uint64 { return m.guard.Report().Session }

// Guard returns what decides whether this process may be this broker, and knows whom it keeps out.
func (m *Group) Guard() *claim.Guard { return m.guard }

// Disk returns the health of the disk that holds the group's stores.
func (m *Group) Disk() *raftutil.DiskHealth { return m.disk.health }

// Raft returns the running raft instance, for tests that force a snapshot.
func (m *Group) Raft() *raft.Raft { return m.current().raft }

// connected reports whether this exact incarnation of a broker is connected, or is this node.
func (m *Group) connected(id raft.ServerID) bool {
	node, incarnation, err := raftgroup.ParseServerID(id)
	if err != nil {
		return false
	}
	if node == m.node.ID() {
		return metadata.Incarnation(incarnation) == m.node.Incarnation()
	}
	status, ok := m.config.Mux.Status(node)
	return ok && status.Up && uint64(status.Peer.Incarnation) == incarnation
}
