package host

import (
	"cmp"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
)

const (
	defaultRetentionInterval = 5 * time.Minute
	// clockTolerance is how far the wall clock may move against the monotonic one, and
	// how long retention rests after it moved further.
	clockTolerance = time.Hour
	// heldBackInterval is how often it is said who holds retention back.
	heldBackInterval = time.Hour
)

// retainer removes what has expired, for all partitions of a node, on one goroutine:
// thousands of partitions that are idle cost a look at their memory every few minutes.
//
// Where this node leads, it proposes a trim for what has expired; where a trim was
// applied, leader or not, it frees the space. A trim removes nothing that some member
// of the group has not acknowledged, so that a member that is away holds the files of
// its groups back on every replica, and retention by time and size waits for it, for as
// long as Config.RetentionWait; that is logged once an hour.
type retainer struct {
	host  *Host
	clock clockWatch

	mu      sync.Mutex
	pending map[*replica.Replica]struct{} // something to free
	poke    chan struct{}

	reported time.Duration // when somebody was last said to hold retention back
}

// newRetainer makes one; clock is set before it runs.
func newRetainer(h *Host) *retainer {
	return &retainer{host: h, pending: map[*replica.Replica]struct{}{}, poke: make(chan struct{}, 1), reported: -heldBackInterval}
}

// tidy notes that a partition may have something to free. It does not wait.
func (r *retainer) tidy(p *replica.Replica) {
	r.mu.Lock()
	r.pending[p] = struct{}{}
	r.mu.Unlock()
	syncutil.Signal(r.poke)
}

func (r *retainer) run() {
	defer r.host.workers.Done()
	tick := time.NewTicker(cmp.Or(r.host.config.RetentionInterval, defaultRetentionInterval))
	defer tick.Stop()
	for {
		select {
		case <-r.host.stop:
			return
		case <-r.poke:
		case <-tick.C:
			r.check()
		}
		r.reclaim()
	}
}

// reclaim frees the space of what was trimmed. Without space for a new manifest it
// tries again at the next check, or when shedLoop says so.
func (r *retainer) reclaim() {
	r.mu.Lock()
	pending := r.pending
	r.pending = map[*replica.Replica]struct{}{}
	r.mu.Unlock()
	for p := range pending {
		p.RemoveStaging()
		r.host.space.MakeRoom(0)
		var fatal *log.FatalError
		switch err := p.Log().Reclaim(); {
		case err == nil || errors.Is(err, log.ErrClosed):
		case errors.As(err, &fatal):
			r.host.fatal(err)
		default:
			r.host.logger.Debug("could not free trimmed segments", "topic", p.Topic(), "partition", p.ID().Partition, "err", err)
			r.mu.Lock()
			r.pending[p] = struct{}{}
			r.mu.Unlock()
		}
	}
}

// check looks for what has expired where this node leads.
func (r *retainer) check() {
	now, steady := r.clock.look()
	if !steady {
		r.host.logger.Warn("the wall clock has jumped, or this broker was away for hours: nothing expires for an hour", "now", now.Format(time.RFC3339))
		return
	}
	if now.Sub(r.host.node.Clock()).Abs() > clockTolerance {
		if err := r.host.node.RecordClock(now); err != nil && !diskerr.Transient(err) {
			r.host.fatal(err)
			return
		}
	}
	confirmed := r.host.confirmPolicies() // after now was read, see configure.go
	var held heldBack
	for _, p := range r.host.All() {
		view := r.host.meta.View()
		topic, ok := view.Topic(p.ID().Topic)
		if ok && !topic.Internal {
			policy := r.host.policy(view, topic)
			policy.Delete = policy.Delete && confirmed // what earlier trims have left is freed in any case
			if member, waiting := p.ApplyRetention(policy, now); waiting {
				held.add(p, member)
			}
		}
	}
	r.report(&held)
}

// heldBack counts the partitions whose retention waits for a member.
type heldBack struct {
	partitions int
	example    *replica.Replica
	members    map[raft.ServerID]int
}

func (h *heldBack) add(p *replica.Replica, member raft.ServerID) {
	if h.members == nil {
		h.members = map[raft.ServerID]int{}
	}
	h.partitions++
	h.members[member]++
	h.example = p
}

// report says who holds retention back, once an hour at most.
func (r *retainer) report(held *heldBack) {
	since := r.clock.elapsed()
	if held.partitions == 0 || since-r.reported < heldBackInterval {
		return
	}
	r.reported = since
	for member, count := range held.members {
		r.host.logger.Warn("retention waits for a replica that has not acknowledged what would be removed",
			"replica", member, "partitions", count, "topic", held.example.Topic(), "partition", held.example.ID().Partition)
	}
}

// clockWatch compares the wall clock with the monotonic one. A wall clock that jumped
// makes all records look old, or new records look as if they came from the future; it
// must not remove a week of data before anybody has noticed (T1 of the fault
// catalogue). Jumps add up: the clocks are compared with where they were when they
// were last believed. A machine may also boot with a wrong clock, and a broker be started
// again because of one: so node.json has the time that was last believed. A broker that was
// away for hours looks the same.
type clockWatch struct {
	now   func() (wall time.Time, since time.Duration)
	apart time.Duration // wall clock minus monotonic clock, as believed
	begun time.Time
	rests time.Duration // until when, by the monotonic clock
}

// newClockWatch begins to compare; believed is the wall clock as it was last believed, zero if
// that is not known.
func newClockWatch(now func() (time.Time, time.Duration), believed time.Time) clockWatch {
	wall, since := now()
	w := clockWatch{now: now, begun: wall, apart: -since, rests: math.MinInt64}
	if !believed.IsZero() && wall.Sub(believed).Abs() > 2*clockTolerance { // it is recorded once an hour
		w.rests = since + clockTolerance
	}
	return w
}

// machineClock reads both clocks of the machine at once.
func machineClock() func() (time.Time, time.Duration) {
	start := time.Now()
	return func() (time.Time, time.Duration) {
		now := time.Now()
		return now.Round(0), now.Sub(start)
	}
}

// look is the wall clock, and whether it can be believed: it has not moved by more than
// an hour against the monotonic clock, within the last hour.
func (w *clockWatch) look() (time.Time, bool) {
	wall, since := w.now()
	apart := wall.Sub(w.begun) - since
	if (apart - w.apart).Abs() > clockTolerance {
		w.apart, w.rests = apart, since+clockTolerance
	}
	return wall, since >= w.rests
}

// elapsed is the monotonic clock.
func (w *clockWatch) elapsed() time.Duration {
	_, since := w.now()
	return since
}
