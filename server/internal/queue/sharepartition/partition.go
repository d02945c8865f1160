package sharepartition

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/queue/sharerpc"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// tick is the longest time between two looks at the locks, the configuration and the leadership. No
	// lock is shorter.
	tick = time.Second
	// maxIdle is how long a Partition, or what it knows of a worker, is kept without a fetch. It is longer
	// than any long poll.
	maxIdle = 2 * time.Minute
	// httpWorkerTime is how long a worker of the HTTP API counts as present after it has asked for records.
	httpWorkerTime = time.Minute
	// While maxRetries records wait for redelivery on a broker, which take about 250 MB, the limit of each
	// Partition is crowdedRetries.
	maxRetries, crowdedRetries = 5_000_000, 1000
)

// Partition is one share group's use of one partition, in one term. It is safe for concurrent use.
type Partition struct {
	key
	manager *Manager
	topic   *metadata.Topic // as it was at the start
	replica routing.Partition
	term    segment.Term
	ctx     context.Context
	end     context.CancelCauseFunc // the cause is an *apierror.Error
	// missing is the coordinator's response if a Partition that may create no state has found none.
	missing atomic.Pointer[apierror.Error]

	// Each wakes one goroutine, and has room for one signal.
	rescheduled, unstored, dying chan struct{}

	// mu guards the rest. A fetch holds it while it reads the log, which delays only this group.
	mu       sync.Mutex
	state    *sharestate.State // nil until it is open
	writer   sharegroup.Writer
	settings configs.ShareGroup
	view     *metadata.View // that settings come from
	pending  chan struct{}  // closed when the next write is confirmed; nil if nobody waits for that
	verified time.Time      // when the coordinator last confirmed the writer
	fetched  time.Time
	wakeAt   time.Time
	retries  int // its part of Manager.retries
	workers  map[string]*worker
	waiters  []chan<- struct{} // of fetches that found nothing, oldest first
	reader   reader
	errors   errorTexts
	// httpFetched is when a fetch without a session last asked for records. Only the HTTP API sends those.
	httpFetched time.Time
	// The problems that last, for QueueFigures.
	storeProblem, letterProblem string
}

func newPartition(m *Manager, k key, topic *metadata.Topic, replica routing.Partition, term segment.Term) *Partition {
	p := &Partition{key: k, manager: m, topic: topic, replica: replica, term: term, workers: map[string]*worker{}, fetched: time.Now(),
		rescheduled: make(chan struct{}, 1), unstored: make(chan struct{}, 1), dying: make(chan struct{}, 1)}
	p.reader = reader{log: replica.Log(), memory: m.memory}
	p.errors.total = &m.errorBytes
	p.ctx, p.end = context.WithCancelCause(m.ctx)
	return p
}

// Topic returns the partition's topic.
func (p *Partition) Topic() *metadata.Topic { return p.topic }

// Ended returns why the Partition serves no more, or nil.
func (p *Partition) Ended() *apierror.Error {
	failure, _ := context.Cause(p.ctx).(*apierror.Error)
	return failure
}

// broken reports whether the Partition has ended for a reason that lasts until an operator acts.
func (p *Partition) broken() bool {
	failure := p.Ended()
	return failure != nil && (failure.Code == kerr.KafkaStorageError.Code || failure.Code == kerr.PolicyViolation.Code)
}

// run follows the log and the clock until the Partition ends.
func (p *Partition) run(by opener) {
	var helpers sync.WaitGroup
	defer helpers.Wait()
	helpers.Go(func() {
		if p.open(by) {
			helpers.Go(p.writeLetters)
			p.store()
		}
	})
	appended, elected := make(chan struct{}, 1), make(chan struct{}, 1)
	defer p.replica.Log().Subscribe(appended)()
	defer p.manager.Router.Watch(elected)()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-appended:
			p.update(func(time.Time) {})
		case <-elected:
			p.checkLeadership()
		case <-p.rescheduled:
			timer.Reset(0)
		case <-timer.C:
			p.checkLeadership()
			timer.Reset(p.maintain())
		case <-p.ctx.Done():
			p.mu.Lock()
			defer p.mu.Unlock()
			p.reader.drop()
			p.errors.removeAll()
			p.manager.retries.Add(-int64(p.retries))
			for _, w := range p.waiters {
				signal(w)
			}
			return
		}
	}
}

// checkLeadership keeps the locks through a transfer that fails, since the term stays.
func (p *Partition) checkLeadership() {
	_, _, _, failure := p.manager.leading(p.Partition)
	if l := p.replica.Leadership(); !l.Leader || l.Term != p.term || failure != nil && failure != errNotLeader {
		p.end(cmp.Or(failure, ErrDropped))
	}
}

// maintain does what is due, and returns the time until the next call.
func (p *Partition) maintain() time.Duration {
	wait := tick
	p.update(func(now time.Time) {
		if p.state.Expire(now); p.state.Changed() {
			signal(p.unstored)
		}
		maps.DeleteFunc(p.workers, func(_ string, w *worker) bool { return now.Sub(w.fetched) > maxIdle })
		if now.Sub(p.reader.used) > tick {
			p.reader.drop()
		}
		p.limitRetries()
		p.wakeAt = p.state.NextEvent(now, now.Add(tick))
		wait = p.wakeAt.Sub(now)
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.fetched) > maxIdle && (p.state == nil || p.state.Idle() && p.storeProblem == "" && time.Since(p.verified) > maxIdle) {
		p.end(ErrDropped)
	}
	return wait
}

func (p *Partition) limitRetries() {
	total := p.manager.retries.Add(int64(p.state.Retries() - p.retries))
	if p.retries, p.state.Policy.MaxReturned = p.state.Retries(), p.settings.MaxDelayed; total >= maxRetries {
		p.state.Policy.MaxReturned = min(p.settings.MaxDelayed, crowdedRetries)
	}
	if p.state.Full() {
		p.warnLimited(fullProblem, "records", p.retries, "broker_records", total)
	}
}

// update calls change with the lock held, unless the state is not open, and then starts what that has made due.
func (p *Partition) update(change func(now time.Time)) (open bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state == nil || p.ctx.Err() != nil {
		return false
	}
	now, dead := time.Now(), p.state.Dead()
	p.follow(now)
	change(now)
	if p.state.Dead() > dead && !p.state.Policy.DeadLetters {
		p.warnLimited("a share group has given up records that were rejected or ran out of deliveries; " +
			"set errors.deadletterqueue.topic.name on the group to keep them")
	}
	if len(p.state.Archiving(1)) > 0 {
		signal(p.dying)
	}
	if p.state.NextEvent(now, p.wakeAt).Before(p.wakeAt) {
		signal(p.rescheduled)
	}
	// One fetch is woken at a time. It wakes the next when it stops waiting.
	if len(p.waiters) > 0 && p.state.Deliverable(now, p.logEnd()) {
		signal(p.waiters[0])
	}
	return true
}

// follow takes up changes of the configuration and of the log's start.
func (p *Partition) follow(now time.Time) {
	if view := p.manager.Router.View(); view != p.view {
		s, before := p.manager.Configs.ShareGroup(p.group), p.settings
		if p.view, p.settings = view, s; s != before {
			p.reader.drop()
			p.reader.committed = s.ReadCommitted
			p.state.Policy = sharestate.Policy{LockDuration: s.LockDuration, DeliveryLimit: s.DeliveryLimit, MaxLocks: s.MaxLocks,
				MaxReturned: s.MaxDelayed, Backoff: s.Backoff, MaxBackoff: s.MaxBackoff, DeadLetters: s.DeadLetterTopic != ""}

			switch {
			case before == (configs.ShareGroup{}): // the state was just loaded
				p.state.ClampLoadedDelays(now)
			case s.Backoff != before.Backoff || s.MaxBackoff != before.MaxBackoff:
				p.state.ClampDelays(now)
			}
		}
	}
	if missed := p.state.Trim(int64(p.replica.Log().StartOffset()), now); missed > 0 {
		p.warnLimited("records were deleted before a share group had finished them; see retention.ms and retention.bytes of the topic", "records", missed)
	}
}

func (p *Partition) logEnd() int64 { return endOf(p.replica.Log(), p.settings.ReadCommitted) }

const fullProblem = "a share group gets no new records, since too many wait for a retry; " +
	"mend what fails them, or raise millrace.share.partition.max.delayed.records (a broker keeps 5 million in all)"

// figures returns nil unless the state is that of a writer.
func (p *Partition) figures(w sharegroup.Writer) (f *sharerpc.Figures) {
	p.update(func(now time.Time) {
		if p.writer != w {
			return
		}
		f = &sharerpc.Figures{QueueFigures: p.state.Figures(now, p.logEnd()), Open: true}
		f.HTTPWorkers = p.hasHTTPWorkers(now, f.InFlight)
		if f.Problem = cmp.Or(p.storeProblem, p.letterProblem); f.Problem == "" && p.state.Full() {
			f.Problem = fullProblem
		}
	})
	return f
}

// hasHTTPWorkers returns QueueFigures.HTTPWorkers. It needs the lock.
func (p *Partition) hasHTTPWorkers(now time.Time, inFlight int64) bool {
	if p.httpFetched.IsZero() {
		return false
	}

	// A worker with a long job asks for nothing, and only renews its lock.
	holdsRecords := inFlight > 0 && len(p.workers) == 0
	return holdsRecords || now.Sub(p.httpFetched) < httpWorkerTime
}

// warnLimited logs a constant message, at a limited rate.
func (p *Partition) warnLimited(message string, args ...any) {
	if args, ok := p.manager.warnings.Allow(time.Now(), message, p.group, args); ok {
		p.manager.Logger.Warn(message, append([]any{"group", p.group, "topic", p.topic.Name, "partition", p.Number}, args...)...)
	}
}

func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// await reports false if the Partition ends before a channel has a value.
func await[T any](p *Partition, ch <-chan T) bool {
	select {
	case <-ch:
		return true
	case <-p.ctx.Done():
		return false
	}
}
