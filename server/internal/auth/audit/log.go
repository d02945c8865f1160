package audit

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/replication/metadata"
)

const (
	// queueBytes is the size of the queue. Its last quarter is kept for changes, so that a flood of
	// logins or denials neither displaces them nor has them refused.
	queueBytes  = 16 << 20
	floodBytes  = queueBytes / 4 * 3
	paceBytes   = queueBytes / 2 // see pace
	pacePause   = 10 * time.Millisecond
	batchBytes  = 256 << 10
	retryPause  = 250 * time.Millisecond
	flushWait   = 2 * time.Second
	stalledWait = 15 * time.Second // before a failure that an election may cure counts as a problem
)

// Config configures a Log.
type Config struct {
	Node metadata.NodeID
	// Refuse is set by millrace.audit.on.full=refuse.
	Refuse bool
	// Append returns nil once the records are committed. After an error the Log sends them again.
	Append func(ctx context.Context, records [][]byte) error
	Logger *slog.Logger
}

// Stats describes a Log.
type Stats struct {
	// Written counts the records that are committed, Dropped the events for which the queue had no
	// room, and Refused the requests that were rejected for that.
	Written, Dropped, Refused int64
	QueuedBytes               int
	// Problem is why no record can be written, or "".
	Problem string
}

// Log queues the events of one broker, and appends them in order. It is safe for concurrent use.
type Log struct {
	config   Config
	run      string // tells this process's ids from those of others
	sequence atomic.Int64
	queued   chan struct{} // wakes Run
	advanced chan struct{} // wakes Flush

	mu           sync.Mutex // a leaf; guards the rest
	queue        [][]byte
	repeats      repeats
	stats        Stats
	untold       int64     // dropped events that no record counts yet
	untoldSince  time.Time // when the first of them happened
	failingSince time.Time
}

// New returns a Log whose first record says that the broker has started.
func New(config Config) *Log {
	l := &Log{config: config, run: rand.Text()[:10], queued: make(chan struct{}, 1), advanced: make(chan struct{}, 1)}
	l.record(event{facts: facts{Type: typeStart}})
	return l
}

// record queues an event, or counts it as a repeat.
func (l *Log) record(e event) {
	now := time.Now()
	if e.bound(); !e.essential() {
		l.mu.Lock()
		first := l.repeats.add(&e, now)
		l.mu.Unlock()
		if !first {
			return
		}
	}
	e.Time, e.Count = stamp(now), 1
	l.enqueue(&e)
}

// enqueue queues an event, or drops it.
func (l *Log) enqueue(e *event) {
	line, limit := l.encode(e), floodBytes
	switch {
	case e.essential() && l.config.Refuse:
		limit = 2 * queueBytes // for the changes that were admitted, and those of superusers
	case e.essential():
		limit = queueBytes
	}
	l.mu.Lock()
	fits := l.stats.QueuedBytes+len(line) <= limit
	switch {
	case fits:
		l.pushLocked(line)
	case l.untold == 0:
		l.untoldSince = time.Now()
		fallthrough
	default:
		l.untold += e.Count
		l.stats.Dropped += e.Count
	}
	begins := !fits && l.untold == e.Count
	l.mu.Unlock()
	if signal(l.queued); begins {
		l.config.Logger.Warn("the audit's queue is full: events are dropped, and counted", "topic", metadata.AuditTopic)
	}
}

// pace waits while the queue is half full, unless an append has failed. A request with many changes
// would otherwise outrun a healthy topic, and have its own records and those of others dropped.
func (l *Log) pace(ctx context.Context) {
	for {
		l.mu.Lock()
		behind := l.stats.QueuedBytes >= paceBytes && l.failingSince.IsZero()
		l.mu.Unlock()
		if !behind || !timeutil.Sleep(ctx, pacePause) {
			return
		}
	}
}

// encode gives an event its id, and returns its record.
func (l *Log) encode(e *event) []byte {
	e.Broker, e.ID = int32(l.config.Node), fmt.Sprintf("%s-%d", l.run, l.sequence.Add(1))
	return e.encode()
}

func (l *Log) pushLocked(line []byte) {
	l.queue = append(l.queue, line)
	l.stats.QueuedBytes += len(line)
}

func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Refuses reports whether a change by somebody who is no superuser must be rejected, and counts that.
func (l *Log) Refuses() bool {
	if l == nil || !l.config.Refuse {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stats.QueuedBytes < queueBytes {
		return false
	}
	l.stats.Refused++
	return true
}

// Stats returns the counts since the broker started.
func (l *Log) Stats() Stats {
	if l == nil {
		return Stats{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stats
}

// Run appends the queued records until ctx ends.
func (l *Log) Run(ctx context.Context) {
	if l == nil {
		return
	}
	var counting sync.WaitGroup
	defer counting.Wait()
	counting.Go(func() {
		for timeutil.Sleep(ctx, repeatPeriod) {
			l.tellRepeats()
		}
	})
	for ctx.Err() == nil {
		batch := l.next()
		if len(batch) == 0 {
			select {
			case <-l.queued:
			case <-ctx.Done():
			}
			continue
		}
		if err := l.config.Append(ctx, batch); err == nil {
			l.appended(batch)
		} else if ctx.Err() == nil {
			l.failed(err)
			timeutil.Sleep(ctx, retryPause)
		}
		signal(l.advanced)
	}
}

// tellRepeats queues the counts of the period, and begins the next one.
func (l *Log) tellRepeats() {
	l.mu.Lock()
	period := l.repeats
	l.repeats = repeats{}
	l.mu.Unlock()
	for _, e := range period.events() {
		l.enqueue(&e)
	}
}

// next returns the oldest records, which stay in the queue.
func (l *Log) next() [][]byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for size := 0; n < len(l.queue) && size < batchBytes; n++ {
		size += len(l.queue[n])
	}
	return l.queue[:n:n]
}

// appended removes a batch from the queue. Once there is room again, it queues the number of dropped
// events.
func (l *Log) appended(batch [][]byte) {
	l.mu.Lock()
	for _, line := range batch {
		l.stats.QueuedBytes -= len(line)
	}
	l.stats.Written += int64(len(batch))
	clear(batch)
	l.queue = l.queue[len(batch):]
	if l.untold > 0 && l.stats.QueuedBytes < floodBytes {
		l.pushLocked(l.encode(&event{facts: facts{Type: typeDropped}, Count: l.untold, Since: stamp(l.untoldSince), Time: stamp(time.Now())}))
		l.untold = 0
	}
	recovered := l.stats.Problem != ""
	l.stats.Problem, l.failingSince = "", time.Time{}
	l.mu.Unlock()
	if recovered {
		l.config.Logger.Info("audit records are written again", "topic", metadata.AuditTopic)
	}
}

// failed notes why a batch was not appended, and logs the beginning of a problem.
func (l *Log) failed(err error) {
	_, blocked := errors.AsType[blockedError](err)
	l.mu.Lock()
	if l.failingSince.IsZero() {
		l.failingSince = time.Now()
	}
	before := l.stats.Problem
	if blocked || time.Since(l.failingSince) >= stalledWait {
		l.stats.Problem = err.Error()
	}
	begins := l.stats.Problem != before && (before == "" || blocked)
	l.mu.Unlock()
	if begins {
		l.config.Logger.Error("no audit record can be written; events wait in memory", "topic", metadata.AuditTopic, "err", err)
	}
}

// Flush records that the broker stops, and waits a short time for Run to empty the queue. It logs
// what is left.
func (l *Log) Flush() {
	if l == nil {
		return
	}
	l.tellRepeats()
	l.record(event{facts: facts{Type: typeStop}})
	for deadline, waiting := time.After(flushWait), true; waiting; {
		if s := l.Stats(); s.QueuedBytes == 0 || s.Problem != "" {
			break
		}
		select {
		case <-l.advanced:
		case <-deadline:
			waiting = false
		}
	}
	l.mu.Lock()
	left, untold := len(l.queue), l.untold
	l.mu.Unlock()
	if left > 0 {
		l.config.Logger.Warn("the broker stops with audit records that are not written", "records", left, "dropped", untold)
	}
}
