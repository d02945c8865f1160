package scrub

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
)

const (
	// minRetry is the first pause after an attempt that left something corrupt.
	minRetry = 100 * time.Millisecond
	// leadGrace is how long a corrupt replica goes on leading.
	leadGrace = time.Second
	// replaceAfter is how long a running replica waits for intact copies before it is replaced.
	replaceAfter = 30 * time.Second
)

// repairer works on the replicas that are not known to be intact.
type repairer struct {
	config                   *Config
	counters                 *counters
	wakeRepair, wakeTransfer chan struct{}

	mu    sync.Mutex // a leaf
	tasks map[transport.GroupID]*repairTask
}

// repairTask tracks one corrupt replica: when it was reported and when to retry.
type repairTask struct {
	since     time.Time
	reported  atomic.Bool                // another file was reported since the last attempt began
	confirmed atomic.Bool                // an attempt has found corruption
	overdue   atomic.Pointer[Unrepaired] // nil until the repair is overdue
	blocked   atomic.Pointer[error]      // nil unless the last attempt could not use a file

	// Only run's goroutine uses these.
	retryAt  time.Time
	backoff  syncutil.Backoff
	unopened *log.Unopened        // the repair of a log that cannot be opened
	cause    *log.CorruptionError // the error for which unopened was made
}

func newRepairer(config *Config, counters *counters) *repairer {
	return &repairer{config: config, counters: counters, tasks: map[transport.GroupID]*repairTask{},
		wakeRepair: make(chan struct{}, 1), wakeTransfer: make(chan struct{}, 1)}
}

func (r *repairer) add(group transport.GroupID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tasks[group] == nil {
		r.tasks[group] = &repairTask{since: time.Now(), backoff: syncutil.Backoff{Min: minRetry, Max: timing.MaxRetry}}
	}
	r.tasks[group].reported.Store(true)
	syncutil.Signal(r.wakeRepair)
	syncutil.Signal(r.wakeTransfer)
}

func (r *repairer) snapshot() map[transport.GroupID]*repairTask {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.tasks)
}

// wait blocks until wake receives or, if there are tasks, for an interval. It returns false when
// ctx ends.
func (r *repairer) wait(ctx context.Context, wake <-chan struct{}, interval time.Duration) bool {
	var again <-chan time.Time
	if len(r.snapshot()) > 0 {
		again = time.After(interval)
	}
	select {
	case <-ctx.Done():
		return false
	case <-wake:
	case <-again:
	}
	return true
}

// run repairs one replica after the other, because they share a disk.
func (r *repairer) run(ctx context.Context) {
	for r.wait(ctx, r.wakeRepair, minRetry) {
		for group, task := range r.snapshot() {
			if !task.reported.Swap(false) && time.Now().Before(task.retryAt) {
				continue
			}
			done := r.attempt(ctx, group, task)
			task.retryAt = time.Now().Add(task.backoff.Next())
			r.mu.Lock()
			if done && !task.reported.Load() {
				delete(r.tasks, group)
			}
			r.mu.Unlock()
		}
	}
}

// attempt tries once to repair a replica, and reports whether no further attempt is needed.
func (r *repairer) attempt(ctx context.Context, group transport.GroupID, task *repairTask) (done bool) {
	a, assigned := r.config.assignment(group)
	if !assigned || ctx.Err() != nil {
		return true
	}
	p, runs := r.config.Replicas.Get(group)
	if !runs {
		return r.attemptUnopened(ctx, a, task)
	}
	if diskerr.Corruption(p.Failed()) != nil { // it has stopped, and cannot rejoin as it is
		r.abandon(p)
		return true
	}
	repair := func() error { return r.record(a, task, p.Log().Heal(ctx, r.options(ctx, a, task))) }
	err := repair()
	if errors.Is(err, log.ErrNoCopy) && time.Since(task.since) > leadGrace {
		p.StepDownIfCorrupt(err, leadGrace)
	}
	if errors.Is(err, log.ErrNoCopy) && time.Since(task.since) > replaceAfter && leaderVerifies(ctx, r.config, group, replica.VerifyRemovable) {
		// The leader may have returned, or been repaired, only since the attempt above.
		if errors.Is(repair(), log.ErrNoCopy) {
			r.abandon(p)
		}
	}
	return p.Log().Health().Files == 0
}

// attemptUnopened is attempt for a replica that could not be opened.
func (r *repairer) attemptUnopened(ctx context.Context, a datadir.Assignment, task *repairTask) (done bool) {
	manager, group := r.config.Manager, a.Group()
	cause := diskerr.Corruption(manager.Failure(group))
	if cause == nil {
		return true
	}
	if task.cause != cause {
		unopened, err := log.NewUnopened(manager.LogOptions(a), cause)
		if err != nil {
			return true // with invalid options the log would not have come as far as its files
		}
		task.unopened, task.cause = unopened, cause
	}
	repair := func() error { return r.record(a, task, task.unopened.Heal(ctx, r.options(ctx, a, task))) }
	err := repair()
	if errors.Is(err, log.ErrNoCopy) {
		if !leaderVerifies(ctx, r.config, group, replica.VerifyRead) {
			return false
		}
		err = repair()
	}
	switch {
	case err == nil:
		manager.Reopen(group, cause)
	case errors.Is(err, log.ErrNoCopy):
		if manager.MarkLost(group, cause) {
			r.counters.replaced.Add(1)
		}
	default:
		return diskerr.Corruption(manager.Failure(group)) != cause // the manager has moved on
	}
	return true
}

func (r *repairer) quarantine() string { return r.config.Node.Path(datadir.QuarantineName) }

// options returns the log's options for one attempt.
func (r *repairer) options(ctx context.Context, a datadir.Assignment, task *repairTask) log.HealOptions {
	options := log.HealOptions{Quarantine: r.quarantine(), Found: func(d log.Damage) {
		task.confirmed.Store(true)
		r.counters.corrupt.Add(d.Bytes)
		r.config.Logger.Error("a file of a replica is corrupt", "topic", a.Topic.Name, "partition", a.Partition,
			"offset", d.Offset, "next_offset", d.Next, "bytes", d.Bytes, "file", d.File, "what", d.Detail)
		r.counters.found.Add(1)
	}}
	for _, peer := range a.Topic.Partitions[a.Partition].Members() {
		if peer.Node != r.config.Node.ID() {
			options.Sources = append(options.Sources, r.source(ctx, a.Group(), peer.Node))
		}
	}
	return options
}

// record logs the outcome of an attempt if it differs from the last one, and returns err.
func (r *repairer) record(a datadir.Assignment, task *repairTask, err error) error {
	logger := r.config.Logger.With("topic", a.Topic.Name, "partition", a.Partition)
	if !diskerr.Blocked(err) {
		task.blocked.Store(nil)
	} else if task.blocked.Swap(&err) == nil {
		logger.Error("a file of a replica cannot be used, and is left as it is", "err", err,
			"hint", diskerr.Unblock(err, r.config.Node.Dir()).String())
	}

	switch {
	case errors.As(err, new(*log.FatalError)):
		r.config.Manager.StorageFailed(a.Dir(r.config.Node.Dir()), err)
	case err == nil && task.confirmed.Swap(false):
		task.overdue.Store(nil)
		logger.Info("replica is healed; damaged files are kept", "in", r.quarantine())
	case err != nil && task.confirmed.Load() && time.Since(task.since) > leadGrace:
		first, _, _ := strings.Cut(err.Error(), "\n") // there is a line for each file
		if task.overdue.Swap(&Unrepaired{Topic: a.Topic.Name, Partition: a.Partition, Detail: first}) == nil {
			logger.Warn("replica cannot be healed yet, and what is damaged answers KAFKA_STORAGE_ERROR: that takes free space, and a running broker with a sound copy", "err", err)
		}
	}
	return err
}

func (r *repairer) abandon(p *replica.Replica) {
	if r.config.Manager.Abandon(p) {
		r.counters.replaced.Add(1)
	}
}

// transferLeaderships hands over what corrupt replicas lead. It has its own goroutine, because run
// may be copying a large segment.
func (r *repairer) transferLeaderships(ctx context.Context) {
	c := r.config
	for r.wait(ctx, r.wakeTransfer, leadGrace) {
		for group, task := range r.snapshot() {
			p, runs := c.Replicas.Get(group)
			if !runs || !p.Leadership().Ready || p.Log().Health().Files == 0 || time.Since(task.since) < leadGrace {
				continue
			}
			ctx, cancel := context.WithTimeout(ctx, timing.Handover)
			if slices.ContainsFunc(c.Successors(p), func(to metadata.NodeID) bool {
				return replica.RequestVerification(ctx, c.Peers, to, group, replica.VerifyKnown) == nil && c.Transfer(ctx, group, to) == nil
			}) {
				c.Logger.Info("leadership is handed over while the replica is healed", "topic", p.Topic(), "partition", group.Partition)
			}
			cancel()
		}
	}
}
