package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/additions"
	"github.com/millrace/millrace/replication/internal/backlog"
	"github.com/millrace/millrace/replication/internal/balancer"
	"github.com/millrace/millrace/replication/internal/cleanup"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/diskspace"
	"github.com/millrace/millrace/replication/internal/failover"
	"github.com/millrace/millrace/replication/internal/leaders"
	"github.com/millrace/millrace/replication/internal/manager"
	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/recovery"
	"github.com/millrace/millrace/replication/internal/repair"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/replicastore"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment/vfs"
)

// Config says where a node is, who it is and whom it joins.
type Config struct {
	// FS is the file system of the data folder; vfs.OS() without.
	FS vfs.FS
	// DataDir is the data folder, made if absent.
	DataDir string
	// Node is the broker's id.
	Node metadata.NodeID
	// Listener accepts the other brokers. The host closes it.
	Listener net.Listener
	// Dial connects to a broker's RPC address; TCP without.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// RPCAddress is what other brokers dial to reach this one, host:port.
	RPCAddress string
	// KafkaAddress is what clients of other brokers are told, host:port.
	KafkaAddress string
	// Advertise, if set, chooses the addresses of a node that listens on every interface, in
	// place of RPCAddress and KafkaAddress. self is the address of Join at which the node has
	// reached itself; while it is empty, Advertise is called after each round of asking.
	Advertise func(ctx context.Context, self string) (rpc, kafka string)
	// Rack is the failure domain, empty for none.
	Rack string
	// Version is the program's version.
	Version string
	// Join are the RPC addresses of the cluster's brokers, this one included;
	// none for a single node.
	Join []string
	// FoundWithout is the address of a founder that will never come.
	FoundWithout string
	// MetaStores opens the metadata group's storage; raft-boltdb without.
	MetaStores datadir.StoreFactory
	// Timings are raft's clocks; zero values are the defaults.
	Timings raftutil.Timings
	// Policy says how a topic's logs are cut into segments and what they keep; without,
	// segments have the topic's segment.bytes and everything is kept. The view has the defaults.
	Policy func(*metadata.View, *metadata.Topic) replica.Policy
	// RetentionInterval is how often retention looks for what has expired; 5 minutes
	// without.
	RetentionInterval time.Duration
	// RetentionWait is how long trims keep files for a member that acknowledges nothing;
	// then it is seeded when it is back. An hour without.
	RetentionWait time.Duration
	// Cleaner says how logs are compacted. It is asked often, and must not wait; may be nil.
	Cleaner func(*metadata.View) cleanup.CleanerSettings
	// CopyRates bounds, in bytes a second, what this node gives to replicas that are new
	// or far behind, and what it takes in as files for its own. It is asked again whenever
	// the metadata changes, and must not wait; 64 MiB each without.
	CopyRates func(*metadata.View) (give, take int64)
	// DiskReserve is how many bytes of the volume records leave free, 1 MiB at least, or
	// DefaultReserve; see space.go. Without, they are taken until a write fails.
	DiskReserve int64
	// CacheBytes bounds the node's tail cache; 64 MiB without.
	CacheBytes int64
	// OpenFiles bounds the segments kept open, with two files each: so many that are
	// sealed, and as many that are written. 1,024 without.
	OpenFiles int
	// LookInterval is how often a look is taken whether somebody removed the folder of a
	// running replica; 5 seconds without.
	LookInterval time.Duration
	// Scrub says how often all replicas are read; never without.
	Scrub repair.Scrub
	// Balance says when leadership goes back to preferred replicas; never without.
	Balance balancer.Balance
	// Rebalance says which replicas move by themselves; none without.
	Rebalance balancer.Rebalance
	// Observer hears what the partitions do; may be nil.
	Observer replica.Observer
	// Logger is needed.
	Logger *slog.Logger
	// Fatal is called once, from any goroutine, when the disk can no longer be
	// trusted: the process must end without asking it again. It must not wait for
	// the host: Close waits for the goroutines that call it.
	Fatal func(error)
}

const (
	defaultCacheBytes    = 64 << 20
	defaultOpenFiles     = 1024
	defaultCopyRate      = 64 << 20
	defaultRetentionWait = time.Hour
)

// Host runs the replicas of one node and its part of the metadata group. All
// methods may be called concurrently.
type Host struct {
	config     Config
	logger     *slog.Logger
	node       *datadir.Node
	votes      *votes.File
	disk       *raftutil.DiskHealth // of the partitions' folder
	logs       *vfs.Scheduled       // the file system as the partitions' logs use it
	mux        *transport.Mux
	router     *transport.Router
	heartbeats *transport.Heartbeats // of the partitions
	meta       *metagroup.Group
	cache      *log.TailCache
	files      *log.FileCache

	detector     *failover.Detector
	repair       *repair.Service
	mover        *balancer.Mover
	preferred    *balancer.PreferredLeaders
	drainer      *balancer.Drainer
	rebalancer   *balancer.Rebalancer
	retention    *cleanup.Retention
	cleaner      *cleanup.Cleaner
	spaceMonitor *cleanup.SpaceMonitor
	backlogs     *backlog.Service

	leaders *leaders.Tracker
	space   *diskspace.Tracker
	copying *replica.Throttle
	flusher *log.Flusher

	checkpointer *log.Checkpointer

	replicas   *replicaset.Set
	store      *replicastore.Store
	startup    manager.StartupBarrier
	reconciler *manager.Reconciler
	replacer   *manager.Replacer
	membership *membership.Controller
	additions  *additions.Announcer
	states     *recovery.StateService
	recovery   *recovery.Coordinator

	context   context.Context
	cancel    context.CancelFunc
	stop      chan struct{}
	workers   sync.WaitGroup
	unsound   atomic.Bool // fatal was called
	fatalOnce sync.Once
	closeOnce sync.Once
}

// Open starts a node. It returns once the data folder is locked and read and the
// node listens; WaitReady tells when it can serve.
func Open(ctx context.Context, config Config) (*Host, error) {
	if config.FS == nil {
		config.FS = vfs.OS()
	}
	h := &Host{
		config: config, logger: config.Logger,
		replicas: replicaset.New(),
		space:    diskspace.NewTracker(config.FS, config.DataDir, config.Node, config.DiskReserve),
		stop:     make(chan struct{}),
	}
	h.context, h.cancel = context.WithCancel(context.Background())
	if err := h.openParts(ctx); err != nil {
		h.cancel()
		return nil, errors.Join(h.explainFull(err), h.closeParts(), h.closeNode())
	}
	h.start(h.detector.Run)
	h.workers.Go(func() { h.leaders.Run(h.context, h.meta) })
	if config.CopyRates != nil {
		h.workers.Go(h.followCopyRates)
	}
	h.start(h.reconciler.Run, h.replacer.Run, h.membership.Run, h.additions.Run)
	h.workers.Go(func() { h.flusher.Run(h.stop, h.replacer.SyncFailed) })
	h.workers.Go(func() { h.checkpointer.Run(h.stop, h.replacer.SyncFailed) })
	h.start(h.repair.Run, h.preferred.Run, h.drainer.Run, h.rebalancer.Run, h.retention.Run, h.cleaner.Run)
	if config.DiskReserve != 0 {
		h.start(h.spaceMonitor.Run)
	}
	h.workers.Go(h.restFiles)
	return h, nil
}

// restInterval is how often the segments are closed that were not used since.
const restInterval = 5 * time.Second

// restFiles has idle partitions keep no file open.
func (h *Host) restFiles() {
	tick := time.NewTicker(restInterval)
	defer tick.Stop()
	for {
		select {
		case <-h.stop:
			return
		case <-tick.C:
			h.files.CloseIdle()
		}
	}
}

func (h *Host) openParts(ctx context.Context) (err error) {
	c := &h.config
	if err := h.openNode(); err != nil {
		return err
	}
	topics := replicastore.TopicsDir(c.DataDir)
	// Its name is durable before a replica is made: node.json, beside it, is replaced before
	// any start is registered.
	if err := c.FS.MkdirAll(topics); err != nil {
		return fmt.Errorf("make the topics folder: %w", err)
	}
	h.disk = raftutil.NewDiskHealth(topics, h.logger)
	if h.logs, err = vfs.Schedule(c.FS, topics); err != nil {
		return fmt.Errorf("open the volume of the topics folder: %w", err)
	}
	if h.votes, err = votes.Open(c.FS, filepath.Join(c.DataDir, "votes.log")); err != nil {
		return err
	}
	h.logs.FS = h.space.LimitFS(h.logs.FS)
	h.keepSpare()
	h.cache = log.NewTailCache(cmp.Or(c.CacheBytes, defaultCacheBytes))
	h.flusher, h.checkpointer = log.NewFlusher(), log.NewCheckpointer()
	h.files = log.NewFileCache(cmp.Or(c.OpenFiles, defaultOpenFiles))
	if c.Observer != nil {
		h.files.Synced = c.Observer.Synced
	}
	h.mux = transport.New(transport.Config{
		Listener: c.Listener, Dial: c.Dial, Logger: h.logger, Identity: h.node.Identity,
	})
	h.router = transport.NewRouter(transport.RouterConfig{Server: h.mux, OnGroupUp: func(from metadata.NodeID, up transport.GroupUp) {
		h.leaders.HandleGroupUp(from, up) // set below, before the mux starts
	}})
	timings := raftutil.PartitionTimings(c.Timings)
	h.heartbeats = transport.NewHeartbeats(h.mux, timings.Heartbeat, timings.Beat)
	h.detector = failover.New(failover.Config{Peers: h.mux, Candidates: h.candidates, VoteLatency: h.votes.Pace, Logger: h.logger})
	h.leaders = h.newLeaders()
	h.mux.Handle(transport.MethodSpaceLevel, h.space.HandleLevel)
	h.copying = replica.NewThrottle(defaultCopyRate)
	replica.ServeSnapshots(h.mux.Handle, h.copying.Out, func(group transport.GroupID) *replica.Replica {
		p, _ := h.Partition(group.Topic, group.Partition)
		return p
	})
	h.meta, err = metagroup.Open(ctx, metagroup.Config{
		FS: c.FS, Dir: filepath.Join(c.DataDir, "metadata"), Node: h.node, Mux: h.mux, Router: h.router,
		Stores: c.MetaStores, Join: c.Join, FoundWithout: c.FoundWithout, RPCAddress: c.RPCAddress,
		KafkaAddress: c.KafkaAddress, Advertise: c.Advertise, Rack: c.Rack, Version: c.Version, Timings: c.Timings,
		Logger: h.logger, Fatal: h.fatal, MakeRoom: h.space.ReleaseSpare,
	})
	if err == nil {
		h.newManager()
		h.newControllers()
	}
	return err
}

// fatal reports the first error after which nothing may be acknowledged any more.
func (h *Host) fatal(err error) {
	h.unsound.Store(true)
	h.fatalOnce.Do(func() {
		h.logger.Error("storage failed: the broker stops", "err", err)
		h.config.Fatal(err)
	})
}

// Meta is the metadata group.
func (h *Host) Meta() *metagroup.Group { return h.meta }

// Node is this broker's id.
func (h *Host) Node() metadata.NodeID { return h.node.ID() }

// ClusterID is the cluster's id, empty until this node belongs to one.
func (h *Host) ClusterID() string { return h.node.ClusterID() }

// Incarnation identifies this node's disk.
func (h *Host) Incarnation() metadata.Incarnation { return h.node.Incarnation() }

// WaitReady returns when the metadata is caught up, all founders of the cluster
// have joined it, and every local replica is recovered (or is known to be out of
// its group) and has a known leader. A new node also gives its connections a moment.
func (h *Host) WaitReady(ctx context.Context) error {
	changed := make(chan struct{}, 1)
	defer h.WatchLeaders(changed)()
	defer h.meta.Watch(changed)()
	select {
	case <-h.reconciler.Loaded():
	case <-ctx.Done():
		return ctx.Err()
	}
	defer h.complain(ctx)()
	// Recovery of a replica is not announced by itself; look again now and then.
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !h.ready() {
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if h.node.Starts() > 1 {
		return nil
	}
	return h.leaders.AwaitPeers(ctx, h.meta.View(), tick.C)
}

// complain logs which partitions keep the node from being ready, until it is stopped.
func (h *Host) complain(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() { metagroup.LogWaiting(ctx, h.logger, h.trouble) })
	return func() { cancel(); work.Wait() }
}

// trouble counts this node's partitions without a leader; see [Group.trouble], which
// goes first: without the metadata group nobody says more of them.
func (h *Host) trouble() (text string, grace int) {
	if text, _ := h.meta.WaitReason(); text != "" {
		return "", 0
	}
	first, count := "", 0
	for topic, partition := range h.localReplicas() {
		group := transport.GroupID{Topic: topic.ID, Partition: partition}
		if h.replicaReady(group) || !h.replicas.Has(group) { // or it is being recovered, and knows nothing yet
			continue
		}
		if count++; count == 1 {
			first = fmt.Sprintf("%s/%d", topic.Name, partition)
		}
	}
	if count == 0 {
		return "", 0
	}
	return fmt.Sprintf("partitions of this broker without a leader: %d, the first is %s: start the other brokers; to see all: millrace cluster partitions --offline", count, first), metagroup.LeaderlessGrace
}

// localReplicas yields the partitions that have a replica on this node, by name.
func (h *Host) localReplicas() iter.Seq2[*metadata.Topic, int32] {
	return func(yield func(*metadata.Topic, int32) bool) {
		for topic := range h.meta.View().Topics() {
			for i, p := range topic.Partitions {
				here := slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool { return r.Node == h.node.ID() })
				if here && !yield(topic, int32(i)) {
					return
				}
			}
		}
	}
}

func (h *Host) ready() bool {
	if _, founding := h.meta.View().Founding(); founding {
		return false
	}
	for topic, partition := range h.localReplicas() {
		if !h.replicaReady(transport.GroupID{Topic: topic.ID, Partition: partition}) {
			return false
		}
	}
	return true
}

func (h *Host) replicaReady(group transport.GroupID) bool {
	if h.ReplicaFailed(group.Topic, group.Partition) != nil {
		return true
	}
	if !h.replicas.Has(group) {
		return false
	}
	_, known := h.Leader(group.Topic, group.Partition)
	return known
}

// Shutdown moves leadership away (HandOverAll), as far as that works until ctx ends, and
// closes the node with its clean-stop mark.
func (h *Host) Shutdown(ctx context.Context) error {
	h.HandOverAll(ctx)
	return h.close(true)
}

// Close stops the node at once, as a crash would but for open files.
func (h *Host) Close() error { return h.close(false) }

func (h *Host) close(clean bool) (err error) {
	h.closeOnce.Do(func() {
		h.cancel()
		close(h.stop)
		h.workers.Wait()
		h.space.MakeRoom(0)
		partitions := h.replicas.All()
		errs := syncutil.Parallel(partitions, func(p *replica.Replica) error { return p.Close() })
		if clean && len(partitions) > 0 {
			h.repair.SaveEnds()
		}
		err = errors.Join(errors.Join(errs...), h.closeParts())
		// The last durable thing: what was written behind the mark, or failed there,
		// would count as stopped cleanly. Nor is it clean where storage failed and the
		// stop was faster: the next start must not believe what it finds in the page
		// cache.
		if clean && err == nil && !h.unsound.Load() && (h.reconciler.OpenedAll() || h.node.CleanStop()) {
			err = h.node.MarkClean()
		}
		err = errors.Join(err, h.closeNode())
	})
	return err
}

// closeParts closes everything but the identity of the data folder.
func (h *Host) closeParts() error {
	var errs []error
	if h.heartbeats != nil {
		h.heartbeats.Close()
	}
	if h.meta != nil {
		errs = append(errs, h.meta.Close())
	}
	if h.router != nil {
		errs = append(errs, h.router.Close())
	}
	switch {
	case h.mux != nil:
		errs = append(errs, h.mux.Close())
	case h.config.Listener != nil:
		errs = append(errs, h.config.Listener.Close())
	}
	if h.votes != nil {
		errs = append(errs, h.votes.Close())
	}
	if h.logs != nil {
		errs = append(errs, h.logs.Close())
	}
	return errors.Join(errs...)
}

// closeNode unlocks the data folder.
func (h *Host) closeNode() error {
	if h.node == nil {
		return nil
	}
	return h.node.Close()
}

// HungDisks are the folders whose disk hangs now, none in general. Only calls that
// store entries are watched: a disk to which nothing is written is not known to hang.
func (h *Host) HungDisks() (hung []raftutil.HungDisk) {
	for _, d := range []*raftutil.DiskHealth{h.disk, h.meta.Disk()} {
		if one, is := d.Hung(); is {
			hung = append(hung, one)
		}
	}
	return hung
}

// Usage measures the volume of this node's partitions.
func (h *Host) DiskSpace() diskspace.Usage { return h.space.Refresh() }

// keepSpare makes the spare file as large as it should be.
func (h *Host) keepSpare() { h.space.KeepSpare(h.replicas.Len()) }

// openNode locks the data directory.
func (h *Host) openNode() error {
	c := &h.config
	return h.space.OpenDataDir(func() (err error) {
		h.node, err = datadir.OpenChecked(c.FS, c.DataDir, c.Node, c.MetaStores)
		return err
	})
}

// explainFull adds what to do to the error of a start that had no space.
func (h *Host) explainFull(err error) error {
	if !diskerr.NoSpace(err) {
		return err
	}
	return fmt.Errorf("the volume of %s is full: free a few megabytes outside of that folder, or enlarge it, and start again: %w", h.config.DataDir, err)
}
