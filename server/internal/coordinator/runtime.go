package coordinator

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/segment"
)

// StateMachine is the state of one partition in one term. The runtime calls every method with the
// shard's lock held.
type StateMachine interface {
	// Replay applies one record during a load, in the order of the log. That includes markers, and
	// the records of open and aborted transactions. It must copy the bytes that it keeps. It is not
	// called for the machine's own writes: their Done applies them.
	Replay(batch segment.Header, record segment.Record)
	// Loaded ends a load that began at start and replayed that many records. The shard is active,
	// so the machine may queue writes and start timers.
	Loaded(records int, start time.Time)
	// Drop discards all state that came from the log, and fails the requests that wait. It follows
	// a failed load, a write of unknown outcome, any failure of a write that is Applied, and the loss
	// of leadership; in the last case err is ErrNotCoordinator or wraps it. A new load may follow.
	Drop(err error)
}

// Config configures a Runtime. All fields are required.
type Config struct {
	// Store is the replicated log.
	Store Store
	// Partitions returns the topic's number of partitions, or 0 while it does not exist.
	Partitions func() int32
	// Barrier returns a record that changes nothing for any reader of the topic.
	Barrier func(now time.Time) segment.Record
	// Now is the clock of timers and barriers.
	Now func() time.Time
	// Logger receives failures. Each shard adds the keys topic, partition and term.
	Logger *slog.Logger
	// Topic is the topic's name, and LogName is what log messages call it, such as "offsets log".
	Topic, LogName string

	// MaxAppendBytes is the size of the largest write. Writes share a batch up to this size or
	// 1 MiB, whichever is less.
	MaxAppendBytes int
	// MaxQueuedBytes is the size of a shard's pending writes at which QueueFull reports true.
	MaxQueuedBytes int
	// AppendTimeout is how long an Append may take before its outcome counts as unknown.
	AppendTimeout time.Duration
	// RetryDelay is the first backoff after a failed load or barrier, or after the log rejected a
	// write that is Applied. It doubles up to 5 s.
	RetryDelay time.Duration
}

// Runtime runs a state machine of type S for each partition that this broker leads. It is safe for
// concurrent use.
type Runtime[S StateMachine] struct {
	cfg        Config
	newMachine func(*Shard) S
	timers     *timers
	running    sync.WaitGroup // the goroutines of the shards

	mu     sync.Mutex // guards the fields below; taken before a shard's lock
	shards map[int32]*Shard
	closed bool
}

// New returns a runtime that leads nothing yet. It calls newMachine once for each partition and
// term that it leads; newMachine must not call the Runtime. The caller must call Close.
func New[S StateMachine](cfg Config, newMachine func(*Shard) S) *Runtime[S] {
	return &Runtime[S]{cfg: cfg, newMachine: newMachine, timers: newTimers(cfg.Now), shards: map[int32]*Shard{}}
}

// Lead starts a shard for a partition of which this broker is the ready leader in term, and closes
// that of an earlier term. The shard loads in the background. Lead ignores a term that is not above
// the one it leads in.
func (r *Runtime[S]) Lead(partition int32, term segment.Term) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return
	}
	if old := r.shards[partition]; old != nil {
		if old.term >= term {
			return
		}
		old.close()
	}
	s := &Shard{
		cfg: &r.cfg, timers: r.timers, partition: partition, term: term, wake: make(chan struct{}, 1),
		log: r.cfg.Logger.With("topic", r.cfg.Topic, "partition", partition, "term", term),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.machine = r.newMachine(s)
	r.shards[partition] = s
	r.running.Go(s.run)
}

// Resign closes a partition's shard: its queued writes fail with ErrNotCoordinator and its machine
// drops its state. Resign cancels an Append or Replay in flight and does not wait for it.
func (r *Runtime[S]) Resign(partition int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.shards[partition]; s != nil {
		s.close()
		delete(r.shards, partition)
	}
}

// Close resigns every partition and waits for all goroutines. It is idempotent.
func (r *Runtime[S]) Close() {
	r.mu.Lock()
	closed := r.closed
	r.closed = true
	for _, s := range r.shards {
		s.close()
	}
	clear(r.shards)
	r.mu.Unlock()
	r.running.Wait()
	if !closed {
		r.timers.close()
	}
}

// Lock returns the loaded state machine of a key's partition and the code 0. The caller must then
// call Unlock on its shard. Otherwise Lock returns the Kafka error code for the client:
// COORDINATOR_NOT_AVAILABLE while the topic does not exist, COORDINATOR_LOAD_IN_PROGRESS or
// NOT_COORDINATOR.
func (r *Runtime[S]) Lock(key string) (machine S, code int16) {
	n := r.cfg.Partitions()
	if n < 1 {
		return machine, kerr.CoordinatorNotAvailable.Code
	}
	return r.LockPartition(PartitionFor(key, n))
}

// LockPartition is Lock for a partition's number.
func (r *Runtime[S]) LockPartition(partition int32) (machine S, code int16) {
	r.mu.Lock()
	s := r.shards[partition]
	r.mu.Unlock()
	if s == nil {
		return machine, kerr.NotCoordinator.Code
	}
	s.mu.Lock()
	switch s.status {
	case active:
		return s.machine.(S), 0
	case loading:
		code = kerr.CoordinatorLoadInProgress.Code
	default:
		code = kerr.NotCoordinator.Code
	}
	s.mu.Unlock()
	return machine, code
}

// All yields the state machine of every shard, active or not, in no order. It holds the shard's
// lock during the body of the loop.
func (r *Runtime[S]) All() iter.Seq[S] {
	return func(yield func(S) bool) {
		r.mu.Lock()
		shards := slices.Collect(maps.Values(r.shards))
		r.mu.Unlock()
		visit := func(s *Shard) bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return yield(s.machine.(S))
		}
		for _, s := range shards {
			if !visit(s) {
				return
			}
		}
	}
}

// Every calls f for each state machine of All, once per interval until Close.
func (r *Runtime[S]) Every(interval time.Duration, f func(S)) {
	r.timers.start(&Timer{fire: func() {
		for machine := range r.All() {
			f(machine)
		}
		r.Every(interval, f)
	}}, interval)
}
