package cleanup

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/health/clock"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// Each replica compacts its own log, at its own time, so replicas differ in bytes and in which old
// records they still have. Yet none of them ever serves a key that its log says is deleted:
//
//   - A log drops a tombstone only after it has durably dropped all earlier records of the key.
//   - A leader sends entries as they were appended or not at all, and a compacted segment has none
//     to send. So a follower gets every tombstone, from whichever leader.
//   - A follower that needs a compacted entry receives a snapshot. That replaces its whole log by
//     the segments of one replica at one moment; it keeps what an earlier transfer has left only
//     where the bytes are the same.
//
// None of that depends on a clock, or on the clean horizon. The horizon only spares live members a
// snapshot: the leader moves it to what every member holds, and leaves out only members that have
// been silent for longer than delete.retention.ms.
//
// So a node that is short of space need not wait for the horizon, and needs no other's consent. It
// compacts all that it has applied, however little that frees, and looks for more every second.

const (
	defaultCleanerInterval = 15 * time.Second
	defaultCleanerRate     = 128 << 20
	defaultCleanerMap      = 128 << 20
	defaultHorizons        = time.Minute
	// failureBackoff is for how many intervals the cleaner skips a log that it failed to compact.
	failureBackoff = 20
	// never is an age that nothing reaches.
	never time.Duration = math.MaxInt64
)

var (
	// errServesSnapshot ends the compaction of a log that another replica, or the archive, is copying.
	errServesSnapshot = errors.New("another replica is seeded from this log")
	// errPolicyChanged ends a compaction whose policy has changed, or may have; see Policies.
	errPolicyChanged = errors.New("the topic's configuration is not known to be the same")
	// errMapTooLarge ends a compaction that has more memory for keys than new settings give it.
	errMapTooLarge = errors.New("the cleaner's memory is divided anew")
)

// CleanerConfig is what Cleaner needs of its node.
type CleanerConfig struct {
	Replicas Replicas
	Policies *Policies
	// Archive may be nil.
	Archive Archive
	// Finished is [Retention.Finished].
	Finished func(transport.GroupID) segment.Offset
	Space    *diskspace.Tracker
	Clock    *clock.Clock
	// Settings returns the settings in force, and must not block. Nil stands for the defaults.
	Settings func(*metadata.View) policies.Cleaner
	Logger   *slog.Logger
	// Fatal is called when the disk can no longer be trusted.
	Fatal func(error)
}

// Cleaner compacts the logs of a node. Run's goroutine proposes the horizons and decides whose turn
// it is, and each compaction has a goroutine of its own, so a long one delays neither.
type Cleaner struct {
	wake     chan struct{} // starts a round before the interval is over
	finished chan outcome  // from the compactions to Run
	config   CleanerConfig
	clock    *clock.Clock
	throttle *rate.Limiter // shared by all compactions

	// Only Run's goroutine uses the other fields.
	schedules map[*replica.Replica]*schedule
	queues    [topicKinds]compactionQueue
	// volume is as it was when the round began. A round that began for lack of space goes on in that
	// way after it has freed the first few bytes.
	volume diskspace.Usage
}

// compaction is one log's turn, with all that was decided when it began.
type compaction struct {
	replica  *replica.Replica
	kind     topicKind
	policy   log.Compaction
	mapBytes int64
	volume   diskspace.Usage
}

// outcome is how a compaction has ended.
type outcome struct {
	compaction
	// backoff is for how long the log gets no turn. It is 0 unless the compaction has failed.
	backoff time.Duration
}

// schedule has the times, by the monotonic clock, before which the cleaner proposes no horizon for
// a replica and does not compact it.
type schedule struct{ propose, compact time.Duration }

// NewCleaner returns a node's cleaner.
func NewCleaner(config CleanerConfig) *Cleaner {
	return &Cleaner{
		config: config, clock: config.Clock, wake: make(chan struct{}, 1), finished: make(chan outcome),
		throttle: rate.NewLimiter(defaultCleanerRate, segment.ChunkFar), schedules: map[*replica.Replica]*schedule{},
	}
}

// settings returns the settings in force, with the defaults filled in.
func (c *Cleaner) settings() policies.Cleaner {
	var s policies.Cleaner
	if c.config.Settings != nil {
		s = c.config.Settings(c.config.Policies.meta.View())
	}
	return policies.Cleaner{
		Interval: cmp.Or(s.Interval, defaultCleanerInterval), Horizons: cmp.Or(s.Horizons, defaultHorizons),
		Rate: cmp.Or(s.Rate, defaultCleanerRate), MapBytes: cmp.Or(s.MapBytes, defaultCleanerMap),
		Threads: max(s.Threads, 1),
	}
}

// Run works until ctx ends, and then waits for the compactions.
func (c *Cleaner) Run(ctx context.Context) {
	var compactions sync.WaitGroup
	defer compactions.Wait()

	changed := make(chan struct{}, 1)
	defer c.config.Policies.meta.Watch(changed)()

	lastRound := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed: // the interval or the number of threads may have changed
		case ended := <-c.finished:
			c.finish(ended)
		case <-c.wake:
			c.beginRound(ctx)
			lastRound = time.Now()
		case <-time.After(c.settings().Interval - time.Since(lastRound)):
			c.beginRound(ctx)
			lastRound = time.Now()
		}

		for _, job := range c.admit() {
			compactions.Go(func() { c.runCompaction(ctx, job) })
		}
	}
}

// beginRound proposes the horizons that are due, and queues every compacted log.
func (c *Cleaner) beginRound(ctx context.Context) {
	c.volume = c.config.Space.Last()
	c.forgetClosed()
	c.each(ctx, c.proposeHorizon)
	c.each(ctx, c.enqueue)
}

// each calls do for the local replicas of compacted topics.
func (c *Cleaner) each(ctx context.Context, do func(*replica.Replica, topicKind, log.Compaction)) {
	for p, topic := range c.config.Policies.compacted(c.config.Replicas) {
		if ctx.Err() != nil {
			return
		}
		if !c.servesSnapshot(p.Log(), c.volume) {
			do(p, topic.kind, topic.policy)
		}
	}
}

// enqueue lets a replica wait for its turn, unless its last compaction has failed lately.
func (c *Cleaner) enqueue(p *replica.Replica, kind topicKind, policy log.Compaction) {
	if c.clock.Elapsed() >= c.scheduleOf(p).compact {
		c.queues[kind].add(p, policy)
	}
}

// admit returns the compactions that may begin now, and counts them as running.
func (c *Cleaner) admit() (jobs []compaction) {
	settings := c.settings()
	for kind := range topicKinds {
		allowed := allowanceOf(settings, kind)
		if c.volume.Short {
			// The reserve has room for few unfinished segments.
			allowed.threads = 1
		}

		queue := &c.queues[kind]
		for queue.canStart(allowed) {
			p, policy := queue.start(allowed.bytesEach)
			jobs = append(jobs, compaction{replica: p, kind: kind, policy: policy, mapBytes: allowed.bytesEach, volume: c.volume})
		}
	}
	return jobs
}

// runCompaction compacts a log, and tells Run when it has ended.
func (c *Cleaner) runCompaction(ctx context.Context, job compaction) {
	backoff := c.compact(ctx, job)
	select {
	case c.finished <- outcome{job, backoff}:
	case <-ctx.Done():
	}
}

// finish frees the thread and the memory of a compaction.
func (c *Cleaner) finish(ended outcome) {
	c.queues[ended.kind].finish(ended.replica)
	if ended.backoff > 0 {
		c.scheduleOf(ended.replica).compact = c.clock.Elapsed() + ended.backoff
	}
}

// servesSnapshot reports whether another replica has lately copied from a log. The cleaner then
// leaves the log and its horizon alone; otherwise a transfer that takes longer than the time
// between two compactions would never end.
func (c *Cleaner) servesSnapshot(l *log.Log, volume diskspace.Usage) bool {
	if volume.Low {
		// Writes have stopped, and they come first. The transfer starts over with a smaller log.
		return false
	}
	return time.Since(l.LastSeedRead()) < c.settings().Horizons/2
}

// adapt fits a topic's policy to this node's volume and clock. It also returns the time against which
// ages are measured.
func (c *Cleaner) adapt(policy log.Compaction, volume diskspace.Usage) (log.Compaction, time.Time) {
	policy.MergeBytes = min(policy.MergeBytes, c.config.Space.CompactionStep())
	if volume.Short {
		policy.DirtyRatio = 0
		policy.ReaderWait = 0
	}

	now, steady := c.clock.Steady()
	if steady {
		return policy, now
	}

	// Replaced records can go whatever the time is. But consumers are promised time to read tombstones,
	// and records within the minimum lag, and a clock that has jumped cannot measure that.
	policy.DeleteRetention = never
	if policy.MinLag > 0 {
		policy.MinLag = never
	}
	return policy, c.clock.Now()
}

// proposeHorizon advances the clean horizon if this node leads and compaction would gain by it. It
// does not wait for the outcome: a later round proposes again.
func (c *Cleaner) proposeHorizon(p *replica.Replica, _ topicKind, policy log.Compaction) {
	role, l := p.Leadership(), p.Log()
	if !role.Ready {
		return
	}

	// A leader that is short of space is about to compact all that it has. It tells its followers
	// now, because afterwards its own log no longer shows that anything is due.
	short := c.volume.Short
	if !short && c.clock.Elapsed() < c.scheduleOf(p).propose {
		return
	}

	// However soon tombstones expire, a member is not skipped between two heartbeats.
	patience := max(policy.DeleteRetention, progress.InSyncLag)
	through, _ := p.HeldByAll(role.Term, func(_ raft.ServerID, silent time.Duration) bool { return short || silent > patience })
	adapted, now := c.adapt(policy, c.volume)
	horizon, due := l.NextHorizon(adapted, now, through)
	if !due || c.config.Space.RoomToCompact(segment.ChunkFar) != nil {
		return
	}
	c.scheduleOf(p).propose = c.clock.Elapsed() + c.settings().Horizons
	p.ProposeHorizon(role.Term, horizon)
}

// compact does what is due in one log, and returns for how long to leave the log alone after a
// failure. The log itself reports any corruption that it finds.
func (c *Cleaner) compact(ctx context.Context, job compaction) (backoff time.Duration) {
	p, policy := job.replica, job.policy
	l := p.Log()
	start := c.clock.Elapsed()

	// The replica may have waited long for its turn.
	if p.Failed() != nil || c.servesSnapshot(l, job.volume) {
		return 0
	}

	if job.volume.Short {
		l.AdvanceHorizon()
	}

	adapted, now := c.adapt(policy, job.volume)
	worked, confirmed := 0, false
	err := l.Compact(adapted, log.Cleaning{
		Now: now, MapBytes: job.mapBytes, Limit: new(c.limit(p)), Finished: c.config.Finished(p.ID()), Room: c.config.Space.RoomToCompact,
		Pace: func(bytes int) error {
			worked += bytes
			if err := c.pace(ctx, l, job.volume, bytes); err != nil {
				return err
			}
			if c.limit(p) < 0 {
				return errServesSnapshot
			}
			if job.mapBytes > allowanceOf(c.settings(), job.kind).bytesEach {
				return errMapTooLarge
			}
			// The policy is confirmed only here, once it is known that there is work, and up to
			// which horizon.
			if confirmed = confirmed || c.config.Policies.confirm(ctx); !confirmed || !c.inForce(p, policy) {
				return errPolicyChanged
			}
			return nil
		},
	})
	switch {
	case errors.As(err, new(*log.FatalError)):
		c.config.Fatal(err)
	case errors.Is(err, log.ErrClosed), errors.Is(err, errServesSnapshot), errors.Is(err, errPolicyChanged), ctx.Err() != nil:
	case errors.Is(err, errMapTooLarge): // it goes on in the next round, with a smaller map
	case err != nil:
		backoff = failureBackoff * c.settings().Interval
		c.config.Logger.Warn("could not compact a log", "topic", p.Topic(), "partition", p.ID().Partition, "again_in", backoff, "err", err)
	case worked > 0:
		c.config.Logger.Debug("compacted a log", "topic", p.Topic(), "partition", p.ID().Partition, "bytes", l.Size(),
			"read_and_written", worked, "took", c.clock.Elapsed()-start)
	}
	return backoff
}

// limit is Archive.CompactionLimit.
func (c *Cleaner) limit(p *replica.Replica) segment.Offset {
	if c.config.Archive == nil {
		return math.MaxInt64
	}
	return c.config.Archive.CompactionLimit(p.ID(), p.Log())
}

// inForce reports whether the current view still gives the partition this policy.
func (c *Cleaner) inForce(p *replica.Replica, policy log.Compaction) bool {
	view := c.config.Policies.meta.View()
	topic, ok := view.Topic(p.ID().Topic)
	if !ok {
		return false
	}
	current := c.config.Policies.of(view, topic).Compaction
	return current != nil && *current == policy
}

// pace waits until the throttle allows so many bytes. An error ends the compaction.
func (c *Cleaner) pace(ctx context.Context, l *log.Log, volume diskspace.Usage, bytes int) error {
	c.throttle.SetLimit(rate.Limit(c.settings().Rate))
	for ; bytes > 0; bytes -= c.throttle.Burst() {
		if err := c.throttle.WaitN(ctx, min(bytes, c.throttle.Burst())); err != nil {
			return err
		}
	}
	if c.servesSnapshot(l, volume) {
		return errServesSnapshot
	}
	return nil
}

// scheduleOf returns the schedule of a replica, a new one at the first call.
func (c *Cleaner) scheduleOf(p *replica.Replica) *schedule {
	if c.schedules[p] == nil {
		c.schedules[p] = &schedule{}
	}
	return c.schedules[p]
}

// forgetClosed drops the schedules of replicas that no longer run.
func (c *Cleaner) forgetClosed() {
	maps.DeleteFunc(c.schedules, func(p *replica.Replica, _ *schedule) bool {
		running, _ := c.config.Replicas.Get(p.ID())
		return running != p
	})
}
