package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/health/clock"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/rpctls"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/repair/ownfiles"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
)

// closeIdleInterval is how often segments are closed that were not used since the last time.
const closeIdleInterval = 5 * time.Second

// checkDirInterval is how often a node checks that its data directory is still the same.
const checkDirInterval = 2 * time.Second

// Storage is the data directory, and what all logs in it share.
type Storage struct {
	Node  *datadir.Node
	Votes *votes.File
	Space *diskspace.Tracker
	// Clock dates what the logs append, and says what has expired.
	Clock *clock.Clock
	// Replicas are those that run, or have failed to.
	Replicas *replicaset.Set

	fileSystems
	disk         *raftutil.DiskHealth // of the topics directory
	cache        *log.TailCache
	files        *log.FileCache
	flusher      *log.Flusher
	checkpointer *log.Checkpointer
	producers    *log.ProducerBudget // nil without Config.ProducerMemory
}

// ProducerUsage describes the memory in which the logs remember producers. It is zero without
// Config.ProducerMemory.
func (h *Host) ProducerUsage() log.ProducerUsage {
	if h.producers == nil {
		return log.ProducerUsage{}
	}
	return h.producers.Usage()
}

// openStorage locks the data directory, replays the journal and opens the votes.
func (h *Host) openStorage(ctx context.Context) (err error) {
	c := &h.config
	expected := datadir.Expectation{Cluster: c.ExpectCluster, MayJoin: len(c.Join) > 0}
	if err := expected.Check(c.FS, c.DataDir); err != nil {
		return err
	}

	h.guardDataDir()

	h.Replicas = replicaset.New()
	h.Space = diskspace.NewTracker(c.FS, c.DataDir, c.Node, c.DiskReserve)
	if err := h.Space.OpenDataDir(func() error { return h.openNode(ctx) }); err != nil {
		return err
	}
	h.Clock = clock.New(clock.SourceOf(c.WallClock), c.ClockPause, clock.Saved{Time: h.Node.Clock(), Pause: h.Node.ClockPause()})
	// The directory's name is durable before a replica is created in it, because node.json beside
	// it is replaced before any start is registered.
	topics := replicastore.TopicsDir(c.DataDir)
	if err := c.FS.MkdirAll(topics); err != nil {
		return fmt.Errorf("make the topics folder: %w", err)
	}
	if err := h.replayJournal(topics); err != nil {
		return err
	}
	if h.Votes, err = votes.Open(c.FS, h.Node.Path(datadir.VotesName)); err != nil {
		return err
	}
	h.completeLogFS()
	h.Space.KeepSpare(0)
	h.cache = log.NewTailCache(cmp.Or(c.CacheBytes, defaultCacheBytes))
	h.flusher, h.checkpointer = log.NewFlusher(), log.NewCheckpointer()
	if c.ProducerMemory != nil {
		h.producers = log.NewProducerBudget(func() int64 { return c.ProducerMemory(h.Meta.View()) })
	}
	h.files = log.NewFileCache(cmp.Or(c.OpenFiles, defaultOpenFiles))
	if c.Observer != nil {
		h.files.Synced = c.Observer.Synced
	}
	return nil
}

// openNode opens the data directory. If the node's own files are corrupt, it waits until it may reset them.
func (h *Host) openNode(ctx context.Context) (err error) {
	c := &h.config
	h.Node, err = datadir.OpenChecked(c.FS, c.DataDir, c.Node, c.MetaStores)
	if !c.MendOwnFiles || !errors.Is(err, datadir.ErrOwnFile) {
		return err
	}

	if err := ownfiles.Reset(ctx, h.mendConfig(), err); err != nil {
		return err
	}
	h.Node, err = datadir.OpenChecked(c.FS, c.DataDir, c.Node, c.MetaStores)
	return err
}

func (h *Host) mendConfig() ownfiles.Config {
	c := &h.config
	return ownfiles.Config{
		FS: c.FS, DataDir: c.DataDir, Node: c.Node, Space: h.Space, ExpectCluster: c.ExpectCluster, Join: c.Join, Own: c.RPCAddress, Dial: c.Dial,
		TLS: rpctls.Config{Node: c.Node, Mode: c.TLSMode, Credentials: c.TLSCredentials}, Logger: h.logger,
	}
}

// watchDataDir stops a node whose data directory has become another, even if the node is idle or
// only appends to open files.
func (h *Host) watchDataDir(ctx context.Context) {
	for timeutil.Sleep(ctx, checkDirInterval) {
		_ = h.guarded.Check() // it calls fatal itself, and any other error may be gone next time
	}
}

// closeIdleFiles keeps idle partitions from holding a file open.
func (h *Host) closeIdleFiles(ctx context.Context) {
	for timeutil.Sleep(ctx, closeIdleInterval) {
		h.files.CloseIdle()
	}
}

// explainFull adds what to do to the error of a start that had no space.
func (h *Host) explainFull(err error) error {
	if !diskerr.NoSpace(err) {
		return err
	}
	return fmt.Errorf("the volume of %s is full: free a few megabytes outside of that folder, or enlarge it (if it shows free space, look at its inodes and quotas), and start again: %w", h.config.DataDir, err)
}
