package cleanup

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/storage/journal"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Each replica carries out the metadata's orders by itself, and stores the last one that it has finished. So a replica
// that was away, or has come from a snapshot or an old disk, finds its work in the same way as any other.
//
// An order's end lies before an entry at which all replicas roll (replica.Replica.Roll). The clean horizon only
// spares the other members a snapshot, as it does for compaction.

const (
	// erasureInterval is the time between two rounds while a replica has orders left.
	erasureInterval = 250 * time.Millisecond
	// erasurePatience is how long a replica waits for a member that lacks the entries of an order's records.
	erasurePatience = 5 * time.Minute
	// erasureBackoff is how long a replica rests after a failure.
	erasureBackoff = time.Minute
)

// EraserConfig is what Eraser needs of its node.
type EraserConfig struct {
	// Cleaner lends its replicas, its throttle and its limits.
	Cleaner *Cleaner
	Journal *journal.Journal
	Node    *datadir.Node
	Logger  *slog.Logger
}

// Eraser removes the records that orders have chosen from the logs of a node, one log at a time.
type Eraser struct {
	config  EraserConfig
	cleaner *Cleaner

	mu sync.Mutex
	// pending has the replicas that had orders left in the last round. Only Run's goroutine changes it.
	pending map[*replica.Replica]erasureProgress
}

// erasureProgress is what the eraser remembers of a replica. Its times are by the monotonic clock.
type erasureProgress struct {
	// order is the id of the replica's next order, which the eraser has first seen at since.
	order uint64
	since time.Duration
	// proposed is the last horizon that this replica has proposed as the leader, at proposedAt.
	proposed   segment.Horizon
	proposedAt time.Duration
	// failure is that of the last pass, which has ended at failedAt.
	failure  error
	failedAt time.Duration
}

// erasureJob is a replica with the orders that it has yet to carry out.
type erasureJob struct {
	replica *replica.Replica
	log     *log.Log
	orders  []*metadata.OrderErasure
	erasureProgress
}

// NewEraser returns a node's eraser.
func NewEraser(config EraserConfig) *Eraser { return &Eraser{config: config, cleaner: config.Cleaner} }

// Run works until ctx ends.
func (e *Eraser) Run(ctx context.Context) {
	meta := e.cleaner.config.Policies.meta
	changed := make(chan struct{}, 1)
	defer meta.Watch(changed)()

	// A new order brings work at once. A replica that is new, or has got a snapshot, is found by the next round.
	var next <-chan time.Time
	orders := 0
	for isDue := false; ; {
		if view := meta.View(); isDue || view.OrderCount() != orders {
			orders = view.OrderCount()
			next = time.After(e.round(ctx, view))
		}

		select {
		case <-ctx.Done():
			return
		case <-changed:
			isDue = false
		case <-next:
			isDue = true
		}
	}
}

// round does what can be done now, and returns the time until the next.
func (e *Eraser) round(ctx context.Context, view *metadata.View) time.Duration {
	if err := e.blankDeparted(); err != nil && ctx.Err() == nil {
		e.config.Logger.Warn("could not erase the records of removed replicas from the journal", "err", err)
	}

	jobs := e.findJobs(view)
	if len(jobs) == 0 {
		return e.cleaner.settings().Interval
	}

	// The other brokers wait for the horizons, so all are proposed before the first pass.
	var ready []*erasureJob
	for _, job := range jobs {
		if e.prepare(job) {
			ready = append(ready, job)
		}
		e.remember(job)
	}

	// The journal had the records of those orders by now, if it ever did.
	mark := e.config.Journal.Mark()
	for _, job := range ready {
		if ctx.Err() == nil {
			e.erase(ctx, job, mark)
			e.remember(job)
		}
	}
	return erasureInterval
}

// blankDeparted removes from the journal the records of replicas that have left this node, and so have no job here.
// It does nothing unless one has left since the journal was last blanked.
func (e *Eraser) blankDeparted() error {
	return e.config.Journal.Blank(e.config.Journal.LastDeparture())
}

// findJobs returns the replicas that have orders left, and forgets all others.
func (e *Eraser) findJobs(view *metadata.View) (jobs []*erasureJob) {
	pending := map[*replica.Replica]erasureProgress{}
	for topic, partition := range view.OrderedPartitions() {
		p, runs := e.cleaner.config.Replicas.Get(transport.GroupID{Topic: topic, Partition: partition})
		if !runs {
			continue
		}

		l := p.Log()
		orders := view.OrdersAfter(l.Erased(), topic, partition)
		if len(orders) == 0 || p.Failed() != nil {
			continue
		}

		progress := e.pending[p]
		if progress.order != orders[0].ID {
			progress = erasureProgress{order: orders[0].ID, since: e.cleaner.clock.Elapsed()}
		}
		pending[p] = progress
		jobs = append(jobs, &erasureJob{replica: p, log: l, orders: orders, erasureProgress: progress})
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	e.pending = pending
	return jobs
}

func (e *Eraser) remember(job *erasureJob) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.pending[job.replica] = job.erasureProgress
}

// boundsOf returns an order for a replica, without its keys.
func boundsOf(order *metadata.OrderErasure, p *replica.Replica) log.Erasure {
	bounds := order.Bounds(p.ID().Topic, p.ID().Partition)
	if planted.ErasureIgnoresTerm {
		bounds.Term = math.MaxInt32
	}
	return bounds
}

// prepare helps a job's orders on, and leaves it only those that need not wait. It reports whether there are any.
func (e *Eraser) prepare(job *erasureJob) bool {
	now := e.cleaner.clock.Elapsed()
	waitOf := func(order *metadata.OrderErasure) log.ErasureWait {
		return job.log.ErasureWait(boundsOf(order, job.replica))
	}

	if waitOf(job.orders[0]) == log.AwaitsHorizon && now-job.since >= erasurePatience {
		job.log.AdvanceHorizon()
	}

	for i, order := range job.orders {
		if wait := waitOf(order); wait != log.AwaitsNothing {
			e.propose(job, wait)
			job.orders = job.orders[:i]
			break
		}
	}

	isResting := job.failure != nil && now-job.failedAt < erasureBackoff
	return len(job.orders) > 0 && !isResting
}

// propose has a leader append the entry that ends a wait. It does not wait for the outcome.
func (e *Eraser) propose(job *erasureJob, wait log.ErasureWait) {
	role := job.replica.Leadership()
	if !role.Ready || wait != log.AwaitsRoll && wait != log.AwaitsHorizon {
		return
	}

	// An order waits for a roll only after a forced recovery has lost its own.
	horizon := segment.Horizon{Roll: wait == log.AwaitsRoll}
	horizon.Through, _ = job.replica.HeldByAll(role.Term, func(raft.ServerID, time.Duration) bool { return false })

	// While a member is away, the same horizon would only fill the log.
	now := e.cleaner.clock.Elapsed()
	isRepeat := job.proposedAt > 0 && horizon == job.proposed && now-job.proposedAt < e.cleaner.settings().Horizons
	if isRepeat {
		return
	}

	job.proposed = horizon
	job.proposedAt = now
	job.replica.ProposeHorizon(role.Term, horizon)
}

// errIndexBehind ends an erasure that would remove records which the index of keys has yet to read, or that
// would disturb a full copy into the archive.
var errIndexBehind = errors.New("another reader of the log is behind")

// erase carries out a job's orders, and notes a failure in it.
func (e *Eraser) erase(ctx context.Context, job *erasureJob, mark journal.Mark) {
	c, p := e.cleaner, job.replica

	var orders []log.Erasure
	var end segment.Offset
	for _, order := range job.orders {
		erasure := boundsOf(order, p)
		erasure.HasKey = order.KeyMatcher()
		orders = append(orders, erasure)
		end = max(end, min(erasure.End, job.log.HighWatermark()))
	}

	pace := func(bytes int) error {
		if c.config.Archive != nil && c.config.Archive.ErasureLimit(p.ID()) < end {
			return errIndexBehind
		}
		return c.pace(ctx, job.log, c.config.Space.Last(), bytes)
	}

	// The journal comes first, so that a replica which has stored an order is clean in both.
	err := e.config.Journal.Blank(mark)
	if err == nil {
		err = job.log.Erase(orders, log.Cleaning{Now: c.clock.Now(), Pace: pace, Room: c.config.Space.RoomToCompact})
	}

	job.failure = nil
	switch {
	case errors.As(err, new(*log.FatalError)):
		c.config.Fatal(err)
	case errors.Is(err, log.ErrClosed), errors.Is(err, errServesSnapshot), errors.Is(err, errIndexBehind), ctx.Err() != nil:
	case err != nil:
		job.failure = err
		job.failedAt = c.clock.Elapsed()
		e.config.Logger.Warn("could not erase records from a log", "topic", p.Topic(), "partition", p.ID().Partition, "again_in", erasureBackoff, "err", err)
	}
}
