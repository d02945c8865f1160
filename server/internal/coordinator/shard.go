package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/segment"
)

// status says whether a shard can serve requests.
type status int

const (
	loading status = iota // waiting for a barrier, or replaying the log
	active                // serving
	deposed               // the log has rejected the term; lasts until it accepts it again
	closed                // resigned; final
)

// maxRetryDelay bounds the backoff between two attempts at a load or a barrier.
const maxRetryDelay = 5 * time.Second

// Shard is one partition led in one term: the lock, the write queue and the timers of a state
// machine. One goroutine loads the machine and then appends its writes.
//
// Partition, Term, Logger and BatchBytes may be called at any time. The other methods need the
// shard's lock.
type Shard struct {
	cfg       *Config
	timers    *timers
	partition int32
	term      segment.Term
	log       *slog.Logger
	machine   StateMachine
	ctx       context.Context // canceled by close
	cancel    context.CancelFunc
	wake      chan struct{} // capacity 1: the queue is not empty
	// reloadDelay is the pause before the last load that a rejected write caused, or 0 if an append
	// has succeeded since. Only the shard's goroutine uses it.
	reloadDelay time.Duration

	mu     sync.Mutex // guards the fields below and the machine's state
	status status
	queue  []*Write
	last   *Write // the newest write that has not ended, or nil
	queued int    // bytes in queue and in the append in flight
	drops  int    // how often the machine has dropped its state; older timers do not fire
}

// Partition returns the shard's partition.
func (s *Shard) Partition() int32 { return s.partition }

// Term returns the term in which this broker leads the partition.
func (s *Shard) Term() segment.Term { return s.term }

// Logger returns a logger that names the topic, the partition and the term.
func (s *Shard) Logger() *slog.Logger { return s.log }

// Unlock releases the lock that Runtime.Lock took.
func (s *Shard) Unlock() { s.mu.Unlock() }

// Relock takes the lock again after Unlock, and reports whether the shard is active. If it is not,
// the lock is not held. The machine may have dropped and loaded its state in between.
func (s *Shard) Relock() bool {
	s.mu.Lock()
	if s.status != active {
		s.mu.Unlock()
		return false
	}
	return true
}

// Active reports whether the machine is loaded and serves requests.
func (s *Shard) Active() bool { return s.status == active }

// Loading reports whether the shard is on its way to being active. A shard that is neither has lost
// its leadership.
func (s *Shard) Loading() bool { return s.status == loading }

// run loads the machine and appends its writes. After a write that invalidates the machine's state
// it starts over (see the package comment).
func (s *Shard) run() {
	defer s.close()
	for s.retry("load", s.load) && s.prepareReload(s.writeQueue()) {
	}
}

// prepareReload waits until the shard may load again after a write failed with err, and returns
// false if the shard is closed first. A rejected write is certainly not in the log, so it needs no
// barrier, which a full disk would reject too. The pause keeps a machine that writes when it is
// loaded from loading without end.
func (s *Shard) prepareReload(err error) bool {
	switch {
	case s.ctx.Err() != nil:
		return false
	case errors.Is(err, ErrRejected):
		s.reloadDelay = min(max(2*s.reloadDelay, s.cfg.RetryDelay), maxRetryDelay)
		return s.pause(s.reloadDelay)
	}
	return s.retry("barrier", s.barrier)
}

// pause waits for d, and returns false if the shard is closed first.
func (s *Shard) pause(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-s.ctx.Done():
		return false
	}
}

// retry calls step until it succeeds, and returns false if the shard is closed first. It does not
// give up on ErrNotCoordinator, because a leader also rejects writes during a leadership transfer
// that may fail. Only Resign, Lead or Close ends a shard.
func (s *Shard) retry(what string, step func() error) bool {
	delay := s.cfg.RetryDelay
	for {
		err := step()
		if s.ctx.Err() != nil {
			return false
		}
		if err == nil {
			return true
		}
		s.mu.Lock()
		s.resetLocked(err)
		s.mu.Unlock()
		s.log.Warn("coordinator is not available, will try again", "step", what, "err", err, "again_in", delay)
		if !s.pause(delay) {
			return false
		}
		delay = min(2*delay, maxRetryDelay)
	}
}

// load replays the log from its start and makes the shard active.
func (s *Shard) load() error {
	start, records := s.cfg.Now(), 0
	err := s.cfg.Store.Replay(s.ctx, s.partition, s.term, func(h segment.Header, r segment.Record) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.status == closed {
			return ErrNotCoordinator
		}
		records++
		s.machine.Replay(h, r)
		return nil
	})
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.status == closed {
		return ErrNotCoordinator
	}
	s.status = active
	s.machine.Loaded(records, start)
	return nil
}

// barrier appends a record that changes nothing. Proposals reach the log in order, so once the
// barrier is durable in this term, every earlier write of the term is either before it in the log
// or will never be there. A load then sees all of them.
func (s *Shard) barrier() error {
	_, err := s.append([]segment.Record{s.cfg.Barrier(s.cfg.Now())})
	return err
}

// append calls Store.AppendBatch with the shard's term and the append timeout.
func (s *Shard) append(records []segment.Record) (segment.Offset, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.AppendTimeout)
	defer cancel()
	return s.cfg.Store.AppendBatch(ctx, s.partition, s.term, Batch{Records: records})
}

// close ends the shard for good and makes run return. It is idempotent.
func (s *Shard) close() {
	s.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.status != closed {
		s.status = closed
		s.dropLocked(ErrNotCoordinator)
	}
}

// resetLocked takes the shard out of service after err, until the next successful load.
func (s *Shard) resetLocked(err error) {
	switch {
	case s.status == closed:
		return
	case errors.Is(err, ErrNotCoordinator):
		s.status = deposed
	default:
		s.status = loading
	}
	s.dropLocked(err)
}

// dropLocked fails the queued writes with err and has the machine drop its state. The caller has
// set a status that admits no requests.
func (s *Shard) dropLocked(err error) {
	for _, w := range s.queue {
		s.endLocked(w, err, err)
	}
	s.queue, s.last, s.queued = nil, nil, 0
	s.machine.Drop(err)
	s.drops++
}
