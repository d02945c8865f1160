package metagroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment/vfs"
)

// The metadata group, file by file:
//
//	metagroup.go     Group: its life, the view, waiting for it
//	metainstance.go  one run of raft, and the state machine behind it
//	metaleader.go    what the leader does: naming the cluster, keeping the members
//	metavotes.go     which of them vote
//	metastuck.go     giving the leadership up when the disk hangs
//	forward.go       a change from any node, once; reading at the leader's index
//	quorum.go        how the members are, asked from any node
//	introduce.go     who nodes say they are, and how far their logs go
//	addresses.go     where brokers are dialled, and finding those that have moved
//	founding.go      an empty disk: found a cluster, or find one
//	join.go          being taken in, registering, becoming another disk
//	metastore.go     the files
//	metarecover.go   going on without the majority of the voters, on an operator's word

// Config is what the metadata group needs of its node.
type Config struct {
	// FS is the file system of the data folder.
	FS vfs.FS
	// Dir is DATA/metadata.
	Dir string
	// Node is the identity of the data folder; the group writes into it.
	Node *datadir.Node
	// Mux connects the nodes. Open starts it; its owner closes it, after
	// the group.
	Mux *transport.Mux
	// Router leads raft's requests to the group.
	Router *transport.Router
	// Stores opens the storage; BoltStores if nil.
	Stores datadir.StoreFactory
	// Join are the RPC addresses of the cluster's first brokers, this one's
	// included; none for a single node.
	Join []string
	// FoundWithout is an address of Join that will never come; empty for none.
	FoundWithout string
	// RPCAddress is what other brokers dial, host:port.
	RPCAddress string
	// KafkaAddress is what clients are told, host:port.
	KafkaAddress string
	// Advertise is Config.Advertise; may be nil.
	Advertise func(ctx context.Context, self string) (rpc, kafka string)
	// Rack is the failure domain, empty for none.
	Rack string
	// Version is the program's version.
	Version string
	// Timings are raft's clocks.
	Timings raftutil.Timings
	// SnapshotEntries is how many log entries make raft write a snapshot, and how
	// many it keeps behind one; 8,192 if 0.
	SnapshotEntries uint64
	// VoterPatience is how long a voter may be away before another broker gets its vote;
	// 10 minutes if 0.
	VoterPatience time.Duration
	// Logger is needed.
	Logger *slog.Logger
	// Fatal is called when the node must stop: its disk cannot be trusted, or the
	// log holds a command of a newer version. Never with a lock held.
	Fatal func(error)
	// MakeRoom is called when a write had no space, before it is tried again; may be nil.
	MakeRoom func()
}

// Group is this node's part of the metadata group. All methods may be called
// concurrently.
type Group struct {
	config          Config
	logger          *slog.Logger
	node            *datadir.Node
	view            atomic.Pointer[metadata.View]
	calls           *callTable
	peers           raftutil.PeerStates
	addresses       addressBook
	disk            *raftutil.DiskHealth // of config.Dir
	watchers        syncutil.Notifier    // of view and leader
	leaderWatchers  syncutil.Notifier    // of the leader alone
	ctx             context.Context
	cancel          context.CancelFunc
	work            sync.WaitGroup
	session         atomic.Uint64    // the session registered for this process
	changesInFlight atomic.Int64     // changes on their way through the log of this leader
	changesPaused   atomic.Bool      // no more of them now; see handOver
	replaced        chan replacement // capacity 1: this disk must become another one
	asked           chan struct{}    // capacity 1: a node that was never seen has introduced itself
	waitText        atomic.Pointer[string]
	diskVoters      atomic.Pointer[[]raft.ServerID] // the voters on disk, before raft runs
	// registering is held by the leader: with weight 1 while it commits a registration, and in full
	// while it sets the cluster level.
	registering *semaphore.Weighted

	mu          sync.Mutex
	instance    *instance               // nil while this node is no member
	visitors    map[transport.Peer]bool // who introduced itself while this node was no member
	viewChanged chan struct{}           // closed and replaced whenever the view changes
	closed      bool
}

// Open starts this node's part of the metadata group. It returns once
// that is known to be possible: an error is about the data folder. Founding,
// joining and catching up go on behind it; CaughtUp tells when they are done. A
// node without a list founds a cluster of its own before this returns.
func Open(ctx context.Context, config Config) (*Group, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if config.Stores == nil {
		config.Stores = datadir.BoltStores
	}
	if config.SnapshotEntries == 0 {
		config.SnapshotEntries = 8192
	}
	config.VoterPatience = cmp.Or(config.VoterPatience, defaultVoterPatience)
	config.Timings = raftutil.MetadataTimings(config.Timings)
	config.Join = normalize(config.Join)
	config.FoundWithout = strings.TrimSpace(config.FoundWithout)
	if len(config.Join) > metadata.MaxFounders {
		return nil, fmt.Errorf("%d --join addresses, at most %d", len(config.Join), metadata.MaxFounders)
	}
	if config.FoundWithout != "" && !slices.Contains(config.Join, config.FoundWithout) {
		return nil, fmt.Errorf("--found-without %s is none of the --join addresses %s", config.FoundWithout, orNone(config.Join))
	}
	if len(config.Join) == 0 {
		config.Advertise = nil // there is no list to find itself in
	}
	config.Version = announcedVersion(config.Version)
	m := &Group{config: config, logger: config.Logger, node: config.Node, calls: newCallTable(),
		replaced: make(chan replacement, 1), asked: make(chan struct{}, 1), visitors: map[transport.Peer]bool{}, viewChanged: make(chan struct{})}
	m.disk = raftutil.NewDiskHealth(config.Dir, config.Logger)
	m.addresses.unreachable = map[metadata.NodeID]string{}
	if config.Advertise == nil {
		m.addresses.rpc, m.addresses.kafka = config.RPCAddress, config.KafkaAddress
	}
	m.registering = semaphore.NewWeighted(allRegistrations)
	m.session.Store(newSession())
	m.view.Store(&metadata.View{})
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.registerHandlers()
	config.Mux.Start()
	for _, p := range m.node.KnownPeers() {
		config.Mux.SetAddress(p.Node, p.Address)
	}
	member := m.node.IsMember()
	first, err := m.startLocal()
	if err != nil {
		return nil, errors.Join(err, m.Close())
	}
	m.work.Go(m.followView)
	m.work.Go(m.findPeers)
	m.work.Go(m.confirmLevels)
	m.work.Go(m.raiseStartsHourly)
	m.work.Go(func() { m.run(first) })
	m.work.Go(m.logWaiting)
	if config.FoundWithout != "" {
		m.work.Go(m.bootstrapWithout)
	}
	if member {
		m.work.Go(m.warnOfForeignClusters)
	}
	return m, nil
}

// startLocal does what needs no other node.
func (m *Group) startLocal() (startState, error) {
	switch {
	case m.node.IsMember():
		return m.openMember()
	case m.node.ClusterID() == "" && len(m.config.Join) == 0:
		return startState{}, m.bootstrap(1)
	}
	return startState{}, nil
}

// startState is what run begins with.
type startState struct {
	stores datadir.MetaStores // of a member whose instance may not run before a peer was asked
	lost   error              // a member's stores are gone: nothing may run as this incarnation
}

func newSession() uint64 {
	for {
		if s := rand.Uint64(); s != 0 {
			return s
		}
	}
}

// run brings this node into the group and keeps it registered, until Close. When
// the disk turns out to be an old copy, or to have lost its part of the group, it
// becomes another disk and begins again.
func (m *Group) run(first startState) {
	for m.ctx.Err() == nil {
		err := m.runIncarnation(first)
		first = startState{}
		if m.ctx.Err() != nil {
			return
		}
		if !errors.Is(err, errStaleDisk) {
			m.config.Fatal(fmt.Errorf("metadata group: %w", err))
			return
		}
		if len(m.knownAddresses()) == 0 { // it would give up the only copy, and wait for ever
			m.config.Fatal(datadir.OwnFileError(m.dataDir(), fmt.Errorf("node.json does not fit metadata/, and no other broker is known: %w", err)))
			return
		}
		m.logger.Warn("this disk is no longer the broker it was: it joins again as a new incarnation", "err", err, "incarnation", m.node.Incarnation())
		if err := m.reincarnate(); err != nil {
			m.config.Fatal(fmt.Errorf("metadata group: %w", err))
			return
		}
	}
}

// runIncarnation takes part until ctx ends or an error.
func (m *Group) runIncarnation(first startState) error {
	if first.lost != nil {
		return first.lost
	}
	if first.stores != nil {
		if err := m.checkDiskWithPeers(first.stores); err != nil {
			return errors.Join(err, first.stores.Close())
		}
		if err := m.startInstance(first.stores); err != nil {
			return err
		}
	}
	if m.current() == nil {
		if err := m.bootstrapOrJoin(); err != nil {
			return err
		}
	}
	if err := m.register(); err != nil {
		return err
	}
	return m.watchIncarnation()
}

// retiredCheckInterval is how often a broker looks whether others refuse it as replaced. It may
// have been given up while it was away, by those who now follow another metadata group.
const retiredCheckInterval = time.Second

// watchIncarnation returns an error once the cluster has replaced this disk.
func (m *Group) watchIncarnation() error {
	tick := time.NewTicker(retiredCheckInterval)
	defer tick.Stop()
	for {
		select {
		case r := <-m.replaced:
			if r.incarnation == m.node.Incarnation() {
				return r.err
			}
			if err := m.register(); err != nil {
				return err
			}
		case <-tick.C:
			err := m.rejectedAsReplaced(nil)
			if err == nil && m.registrationOutdated() {
				err = m.register()
			}
			if err != nil {
				return err
			}
		case <-m.ctx.Done():
			return m.ctx.Err()
		}
	}
}

// replacement is an incarnation of this disk that the cluster has replaced, and how
// that was noticed. By the time it is heard the disk may be the next one.
type replacement struct {
	incarnation metadata.Incarnation
	err         error
}

// current is the running instance, nil while there is none.
func (m *Group) current() *instance {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.instance
}

// View is the metadata as this node knows it.
func (m *Group) View() *metadata.View { return m.view.Load() }

// Watch makes a non-blocking send on ch whenever the view or the leader changed.
func (m *Group) Watch(ch chan<- struct{}) (cancel func()) { return m.watchers.Watch(ch) }

// publish shows a view to everybody, and wakes who waits for it. Views never go
// back: an instance that begins again with an empty log, on a disk that became
// another one, shows nothing until it has caught up with what was shown before.
func (m *Group) publish(view *metadata.View) {
	m.mu.Lock()
	if view.Index() < m.view.Load().Index() {
		m.mu.Unlock()
		return
	}
	m.view.Store(view)
	close(m.viewChanged)
	m.viewChanged = make(chan struct{})
	m.mu.Unlock()
	m.watchers.Notify()
}

// notifyLeaderChange tells everybody who waits for a leader. It is called in raft's own
// goroutines and does not wait.
func (m *Group) notifyLeaderChange() {
	m.leaderWatchers.Notify()
	m.watchers.Notify()
}

// WaitView waits until the view is as wanted.
func (m *Group) WaitView(ctx context.Context, wanted func(*metadata.View) bool) error {
	for {
		m.mu.Lock()
		moved := m.viewChanged
		m.mu.Unlock()
		if wanted(m.View()) {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		case <-m.ctx.Done():
			return raftutil.ErrClosed
		}
	}
}

// Leader is the broker that leads the metadata group, Kafka's controller, as far
// as this node knows.
func (m *Group) Leader() (metadata.NodeID, bool) {
	in := m.current()
	if in == nil {
		return raftutil.NoLeader, false
	}
	node, _, err := transport.ParseServerID(in.leader())
	if err != nil {
		return raftutil.NoLeader, false
	}
	return node, true
}

// Waiting says in one line what keeps this node from taking part, empty if
// nothing does. It is logged each 5 s.
func (m *Group) Waiting() string {
	if text := m.waitText.Load(); text != nil {
		return *text
	}
	return ""
}

func (m *Group) setWaiting(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	m.waitText.Store(&text)
}

func (m *Group) clearWaiting() { m.waitText.Store(nil) }

const (
	// waitLogInterval is how often a node that cannot go on says why, after the
	// first second.
	waitLogInterval = 5
	// LeaderlessGrace is how many seconds a member or a partition may be without a leader,
	// or the cluster without some of its founders, before it says so: an election is no
	// trouble.
	LeaderlessGrace = 3
)

// logWaiting logs what the group waits for.
func (m *Group) logWaiting() { LogWaiting(m.ctx, m.logger, m.WaitReason) }

// WaitReason is what the group waits for, empty for nothing, and for how many seconds that
// is none.
func (m *Group) WaitReason() (text string, grace int) {
	if text = m.Waiting(); text != "" {
		return text, 1
	}
	if m.leaderless() {
		text = m.quorumStatus()
	}
	if text == "" {
		text = m.bootstrapStatus()
	}
	return text, LeaderlessGrace
}

// LogWaiting logs trouble as long as there is some, now and then, until ctx ends.
func LogWaiting(ctx context.Context, logger *slog.Logger, trouble func() (text string, grace int)) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	waited := 0 // seconds
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		text, grace := trouble()
		if text == "" {
			waited = 0
			continue
		}
		waited++
		if waited >= grace && (waited-grace)%waitLogInterval == 0 {
			logger.Warn("waiting: " + text)
		}
	}
}

// leaderless reports whether this node is a member and knows no leader that is
// there.
func (m *Group) leaderless() bool {
	if m.current() == nil {
		return false
	}
	_, known := m.liveLeader()
	return !known
}

// liveLeader is Leader, if that very incarnation is connected or this node: after
// a crash of the leader raft names it for a while, and another disk may answer in
// its place.
func (m *Group) liveLeader() (metadata.NodeID, bool) {
	in := m.current()
	if in == nil {
		return raftutil.NoLeader, false
	}
	id := in.leader()
	node, _, err := transport.ParseServerID(id)
	if err != nil || !m.connected(id) {
		return raftutil.NoLeader, false
	}
	return node, true
}

// followView keeps the mux and node.json in step with the brokers that the
// metadata lists.
func (m *Group) followView() {
	changed := make(chan struct{}, 1)
	defer m.Watch(changed)()
	seen := map[metadata.NodeID]uint64{} // index of the registration last acted on
	failed := false
	for {
		var retry <-chan time.Time
		switch err := m.followBrokers(m.View(), seen); {
		case err == nil:
			failed = false
		case diskerr.Transient(err): // what is saved is as old as after a crash a moment ago
			if !failed {
				m.logger.Warn("the brokers' addresses are not saved yet", "err", err)
			}
			failed, retry = true, time.After(saveRetry)
		default:
			m.config.Fatal(fmt.Errorf("metadata group: save the brokers' addresses: %w", err))
			return
		}
		select {
		case <-changed:
		case <-retry:
		case <-m.ctx.Done():
			return
		}
	}
}

// saveRetry is how long to wait before node.json is written again that had no space.
const saveRetry = time.Second

func (m *Group) followBrokers(view *metadata.View, seen map[metadata.NodeID]uint64) error {
	saved := m.forgetUnregistered(view)
	peers := m.newerSavedPeers(view, saved)
	for b := range view.Brokers() {
		if b.Node == m.node.ID() {
			m.checkOwnRegistration(b)
			continue
		}
		if slices.ContainsFunc(peers, func(p datadir.Peer) bool { return p.Node == b.Node }) {
			m.config.Mux.SetIncarnation(b.Node, b.Incarnation, b.Retired...)
			continue
		}
		if seen[b.Node] != b.Index {
			seen[b.Node] = b.Index
			m.dialRegistered(b)
			m.config.Mux.SetIncarnation(b.Node, b.Incarnation, b.Retired...)
		}
		peers = append(peers, datadir.Peer{Node: b.Node, Incarnation: b.Incarnation, Address: b.RPCAddress, Starts: b.Start, Session: b.Session})
	}
	if len(peers) == 0 { // nothing known yet; what is saved is better
		peers = saved
	}
	slices.SortFunc(peers, func(a, b datadir.Peer) int { return cmp.Compare(a.Node, b.Node) })
	return m.node.SetPeers(peers)
}

// newerSavedPeers are the saved brokers of which a view knows less. Until it has the registration of
// this process it may be an old snapshot, or a part of the log.
func (m *Group) newerSavedPeers(view *metadata.View, saved []datadir.Peer) []datadir.Peer {
	if m.registeredIn(view) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(saved), func(p datadir.Peer) bool {
		b, ok := view.Broker(p.Node)
		return ok && (b.Incarnation == p.Incarnation && b.Start >= p.Starts || slices.Contains(b.Retired, p.Incarnation) || view.Retired(p.Incarnation))
	})
}

// forgetUnregistered has the mux dial no broker any more that was unregistered, perhaps while
// this one was down, and returns the others that are saved.
func (m *Group) forgetUnregistered(view *metadata.View) []datadir.Peer {
	return slices.DeleteFunc(slices.Clone(m.node.KnownPeers()), func(p datadir.Peer) bool {
		_, registered := view.Broker(p.Node)
		gone := !registered && view.Retired(p.Incarnation)
		if gone {
			m.config.Mux.SetAddress(p.Node, "")
		}
		return gone
	})
}

// checkOwnRegistration notices that another incarnation has taken over this node's id.
func (m *Group) checkOwnRegistration(own *metadata.Broker) {
	if incarnation := m.node.Incarnation(); slices.Contains(own.Retired, incarnation) {
		m.requestReincarnation(incarnation, fmt.Errorf("%w: node id %d was taken over by the broker at %s (incarnation %s)", errStaleDisk, own.Node, own.RPCAddress, own.Incarnation))
	}
}

func (m *Group) requestReincarnation(incarnation metadata.Incarnation, err error) {
	select {
	case m.replaced <- replacement{incarnation, err}:
	default:
	}
}

// Close stops this node's part. The leadership of the group is handed over first
// if another member can take it at once.
func (m *Group) Close() error {
	m.mu.Lock()
	first := !m.closed
	m.closed = true
	m.mu.Unlock()
	if !first {
		return nil
	}
	m.handOver()
	m.unregisterHandlers()
	m.cancel()
	err := m.stopInstance()
	m.work.Wait()
	return errors.Join(err, m.stopInstance()) // run may have started one meanwhile
}

// dataDir is the folder that DATA/metadata is in.
func (m *Group) dataDir() string { return filepath.Dir(m.config.Dir) }

// serverID is this node as a member of the group.
func (m *Group) serverID() raft.ServerID {
	return transport.ServerID(m.node.ID(), uint64(m.node.Incarnation()))
}

// Session identifies this process in the broker's registration.
func (m *Group) Session() uint64 { return m.session.Load() }

// Disk returns the health of the disk that holds the group's stores.
func (m *Group) Disk() *raftutil.DiskHealth { return m.disk }

// Raft returns the running raft instance, for tests that force a snapshot.
func (m *Group) Raft() *raft.Raft { return m.current().raft }
