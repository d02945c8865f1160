package cleanup

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/health/clock"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const (
	defaultRetentionInterval = 5 * time.Minute
	defaultExpiryInterval    = 10 * time.Minute
	// firstCheckDelay is the time from a start to one extra check. Without it, nothing would expire on a
	// broker that is restarted more often than the interval.
	firstCheckDelay = 30 * time.Second
	// waitReportInterval is how often the log names the members that retention waits for.
	waitReportInterval = time.Hour
	// pauseResolution keeps the many checks of a full volume from each storing what is left of a pause.
	pauseResolution = 10 * time.Second
)

// RetentionConfig is what Retention needs of its node.
type RetentionConfig struct {
	Replicas Replicas
	Policies *Policies
	// Archive may be nil.
	Archive Archive
	// Readers and TombstoneReaders may be nil. Records then wait for as long as their policy allows.
	Readers, TombstoneReaders Readers
	// HasRoomToWait reports whether the volumes of some replicas can keep expired records for readers.
	HasRoomToWait func([]metadata.Replica) bool
	// Node stores the cluster's time for the next start.
	Node  *datadir.Node
	Space *diskspace.Tracker
	Clock *clock.Clock
	// Interval is the time between two checks for expired records; 5 minutes if 0.
	Interval time.Duration
	// ProducerExpiration returns how long a log remembers a producer that has stopped writing; may be
	// nil. That is checked at each ExpiryInterval, 10 minutes if 0, and so up to two intervals late.
	ProducerExpiration func(*metadata.View) time.Duration
	ExpiryInterval     time.Duration

	Logger *slog.Logger
	// Fatal is called when the disk can no longer be trusted.
	Fatal func(error)
}

// Retention removes expired records and producers. An idle partition costs it one look at memory per interval.
//
// Where this node leads, it proposes a trim for what has expired: at an interval, and in between
// when CheckSoon asks for it. At the same interval it rolls the segments that no write has rolled.
// Where a trim was applied, on a leader or a follower, it deletes the segments.
type Retention struct {
	config RetentionConfig
	wake   chan struct{}
	// finished has the result of the last checkTombstones, for the cleaner.
	finished atomic.Pointer[map[transport.GroupID]segment.Offset]

	mu      sync.Mutex
	pending map[*replica.Replica]struct{} // may have files to delete; guarded by mu
	due     map[*replica.Replica]struct{} // CheckSoon was called for them; guarded by mu

	// Only Run's goroutine uses these.
	reported time.Duration // when it last logged that it waits for a member, by the monotonic clock
	warned   time.Time     // when it last logged a jump of the clock
}

// NewRetention returns a node's retention. It accepts calls of Reclaim before Run has started.
func NewRetention(config RetentionConfig) *Retention {
	return &Retention{
		config: config, wake: make(chan struct{}, 1), pending: map[*replica.Replica]struct{}{},
		reported: -waitReportInterval,
	}
}

// Reclaim queues a replica that may have files to delete. It does not block.
func (r *Retention) Reclaim(p *replica.Replica) {
	r.queue(p)
	syncutil.Signal(r.wake)
}

// CheckSoon has a partition that this node leads checked before the interval is over: it has grown
// by a segment, or one of its volumes is full. It does not block.
func (r *Retention) CheckSoon(p *replica.Replica) {
	if !p.Deletes() || !p.Leadership().Ready {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.due == nil {
		r.due = map[*replica.Replica]struct{}{}
	}
	r.due[p] = struct{}{}
	syncutil.Signal(r.wake)
}

// checkDue checks the partitions that CheckSoon has queued.
func (r *Retention) checkDue(ctx context.Context) {
	r.mu.Lock()
	due := slices.Collect(maps.Keys(r.due))
	clear(r.due)
	r.mu.Unlock()

	if len(due) > 0 {
		r.check(ctx, due, forSpace)
	}
}

func (r *Retention) queue(p *replica.Replica) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending[p] = struct{}{}
}

// Run works until ctx ends.
func (r *Retention) Run(ctx context.Context) {
	tick := time.NewTicker(r.interval())
	defer tick.Stop()

	expiry := time.NewTicker(cmp.Or(r.config.ExpiryInterval, defaultExpiryInterval))
	defer expiry.Stop()

	first := time.NewTimer(firstCheckDelay)
	defer first.Stop()
	if r.interval() > defaultRetentionInterval {
		// An operator raises the interval to gain time after a recovery, and must get all of it.
		first.Stop()
	}

	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-first.C:
			r.checkAll(ctx)
		case <-tick.C:
			r.checkAll(ctx)
		case <-expiry.C:
			r.expireProducers(ctx)
		}
		r.deleteTrimmed()
		r.checkDue(ctx)
	}
}

// expireProducers has every log forget the producers that have stopped writing to it.
func (r *Retention) expireProducers(ctx context.Context) {
	c := &r.config

	// The time may have been raised since this node's view.
	if c.ProducerExpiration == nil || !c.Policies.confirm(ctx) {
		return
	}

	after := c.ProducerExpiration(c.Policies.meta.View())
	for _, p := range c.Replicas.All() {
		p.Log().ExpireProducers(after)
	}
}

// interval returns the time between two checks of all partitions.
func (r *Retention) interval() time.Duration {
	return cmp.Or(r.config.Interval, defaultRetentionInterval)
}

// checkAll checks every partition, and rolls the segments that reach their age before the next check.
func (r *Retention) checkAll(ctx context.Context) {
	c := &r.config
	partitions := c.Replicas.All()
	r.check(ctx, partitions, regular)

	// A roll deletes nothing, so it needs neither a steady clock nor a confirmed policy. It is not part
	// of check, since every roll asks for a check: with a short age, each batch would get a segment.
	view := c.Policies.meta.View()

	// The next check would come after an append has rolled the leader's segment alone. A replica that
	// was created meanwhile would then go on with its own, which holds older records than it knows.
	nextCheck := c.Clock.Now().Add(r.interval())
	for _, p := range partitions {
		topic, ok := view.Topic(p.ID().Topic)
		if ok && p.Leadership().Ready && !topic.HoldsState() {
			p.RollIfDue(c.Policies.of(view, topic), nextCheck)
		}
	}

	r.checkTombstones(ctx)
}

// deleteTrimmed deletes the trimmed segments of the queued replicas. A replica that has no space
// for its new manifest stays queued until the next check, or until SpaceMonitor wakes Run.
func (r *Retention) deleteTrimmed() {
	r.mu.Lock()
	pending := r.pending
	r.pending = map[*replica.Replica]struct{}{}
	r.mu.Unlock()
	for p := range pending {
		p.RemoveStaging()
		r.config.Space.MakeRoom(0)
		switch err := p.Reclaim(); {
		case err == nil || errors.Is(err, log.ErrClosed):
		case errors.As(err, new(*log.FatalError)):
			r.config.Fatal(err)
		default:
			r.config.Logger.Debug("could not free trimmed segments", "topic", p.Topic(), "partition", p.ID().Partition, "err", err)
			r.queue(p)
		}
	}
}

// occasion is why partitions are checked.
type occasion int

const (
	// regular is the check of all partitions. Only this one asks the readers.
	regular occasion = iota
	// forSpace is a check in between, for the limits that wait for nobody.
	forSpace
)

// check proposes trims for what has expired in those of the partitions that this node leads.
func (r *Retention) check(ctx context.Context, partitions []*replica.Replica, why occasion) {
	c := &r.config
	if err := r.saveClock(); err != nil && !diskerr.Transient(err) {
		c.Fatal(err)
		return
	}

	now, steady := c.Clock.Steady()
	if !steady {
		r.warnOfPause()
	}

	confirmed := c.Policies.confirm(ctx) // after the clock was read, see Policies
	trims := r.trimsOf(partitions, confirmed, steady)

	expiries := r.expiriesOf(trims, now)
	if why == regular && confirmed && steady {
		r.askReaders(ctx, trims, expiries, now)
	}
	r.apply(trims, now)
}

// trimsOf returns the partitions to which retention applies, with the policy that is safe now.
func (r *Retention) trimsOf(partitions []*replica.Replica, confirmed, steady bool) (trims []trim) {
	c := &r.config
	for _, p := range partitions {
		view := c.Policies.meta.View()
		topic, ok := view.Topic(p.ID().Topic)
		if !ok || topic.HoldsState() || !p.Leadership().Ready {
			continue
		}

		policy := c.Policies.of(view, topic)
		policy.Delete = policy.Delete && confirmed // what earlier trims left is freed in any case
		if !steady {
			policy = policy.WithoutAgeLimits()
			policy.Delete = policy.Delete && !planted.SizeWaitsForClock
		}

		t := trim{replica: p, policy: policy}
		if policy.Local != nil && c.Archive != nil {
			t.needed = c.Archive.TrimLimit(p.ID(), p.Log())
		}
		trims = append(trims, t)
	}
	return trims
}

// apply proposes the trims, and logs the members for which their files have to stay.
func (r *Retention) apply(trims []trim, now time.Time) {
	c := &r.config
	waitsFor := map[raft.ServerID]int{} // how many partitions wait for each member
	var example *replica.Replica
	for _, t := range trims {
		if member, waiting := t.replica.ApplyRetention(t.policy, now, t.needed); waiting {
			waitsFor[member]++
			example = t.replica
		}
	}

	if elapsed := c.Clock.Elapsed(); example != nil && elapsed-r.reported >= waitReportInterval {
		r.reported = elapsed
		for member, count := range waitsFor {
			c.Logger.Warn("retention waits for a replica that has not acknowledged what would be removed, as long as the volume has room",
				"replica", member, "partitions", count, "topic", example.Topic(), "partition", example.ID().Partition)
		}
	}
}

// saveClock stores the cluster's time and what is left of a pause, if the stored ones are out of date.
// The next start then notices a jump, and does not begin an unfinished pause again.
func (r *Retention) saveClock() error {
	c := &r.config
	now, pause, known := c.Clock.Watched()
	if !known {
		return nil
	}

	timeMoved := now.Sub(c.Node.Clock()).Abs() > clock.JumpTolerance
	pauseMoved := (pause - c.Node.ClockPause()).Abs() >= pauseResolution
	pauseEnded := pause == 0 && c.Node.ClockPause() > 0
	if !timeMoved && !pauseMoved && !pauseEnded {
		return nil
	}
	return c.Node.RecordClock(now, pause)
}

// warnOfPause logs that nothing expires by age, but not at each of the many checks of a full volume.
func (r *Retention) warnOfPause() {
	now, pause, _ := r.config.Clock.Watched()
	if pause == 0 || time.Since(r.warned) < defaultRetentionInterval {
		return
	}

	r.warned = time.Now()
	r.config.Logger.Warn("the cluster's time has jumped, or its brokers were off for hours: nothing expires by age for now, so check the clocks",
		"now", now.Format(time.RFC3339), "for", pause.Round(time.Second))
}

// HandleReclaimed serves transport.MethodReclaimed: it tells a leader whether the local replica has
// applied a trim and deleted its files.
func (r *Retention) HandleReclaimed(request *transport.Request) {
	const size = raftutil.GroupSize + 8
	if len(request.Body) != size {
		request.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: fmt.Sprintf("a question about a trim of %d bytes, not %d", len(request.Body), size)})
		return
	}
	group, _ := raftutil.DecodeGroup(request.Body[:raftutil.GroupSize]) // it checks only the length
	start := segment.Offset(binary.BigEndian.Uint64(request.Body[raftutil.GroupSize:]))
	if p, ok := r.config.Replicas.Get(group); ok && (p.Log().StartOffset() < start || !p.Reclaimed()) {
		r.Reclaim(p) // the volume may have become short of space since the trim was applied
		request.Reply([]byte{0})
		return
	}
	request.Reply([]byte{1})
}
