package outbox

import (
	"context"
	"time"
)

const (
	// firstRetry and maxRetry bound the wait before an event that failed alone is tried again.
	firstRetry, maxRetry = 250 * time.Millisecond, 30 * time.Second
	// retryEvents bounds the events of one round of attempts.
	retryEvents = 100
)

// retrier tries failed events again. It sends on a goroutine of its own, because the attempt for a
// missing topic takes a second or more, which the other events must not wait for.
type retrier struct {
	relay  *relay
	ctx    context.Context
	cancel context.CancelFunc
	looked time.Time // when no failure was due
	round  *retryRound
}

// retryRound belongs to its goroutine until done is closed.
type retryRound struct {
	failures []failure        // cut to those that were tried
	events   map[int64]*event // by number; without those that are gone
	err      error            // of relay.produce
	done     chan struct{}
}

func newRetrier(ctx context.Context, r *relay) *retrier {
	ctx, cancel := context.WithCancel(ctx)
	return &retrier{relay: r, ctx: ctx, cancel: cancel}
}

// lookSoon makes the next step look for failures that are due.
func (t *retrier) lookSoon() { t.looked = time.Time{} }

// finished is ready when step has results to store.
func (t *retrier) finished() <-chan struct{} {
	if t.round == nil {
		return nil
	}
	return t.round.done
}

// step stores the results of a round that has ended, and begins the next one if failures are due.
func (t *retrier) step(ctx context.Context) error {
	if round := t.round; round != nil {
		select {
		case <-round.done:
		default:
			return nil
		}
		t.collect()
		if err := t.settle(ctx, round); err != nil {
			return err
		}
	}
	if time.Since(t.looked) < min(t.relay.poll, firstRetry) {
		return nil
	}
	due, err := t.relay.store.due(ctx, retryEvents)
	if err != nil || len(due) == 0 {
		t.looked = time.Now()
		return err
	}
	return t.begin(ctx, due)
}

func (t *retrier) begin(ctx context.Context, due []failure) error {
	round := &retryRound{events: map[int64]*event{}, done: make(chan struct{})}
	var seqs []int64
	var bytes int64
	for _, f := range due {
		if bytes += f.size; bytes <= t.relay.batchBytes || seqs == nil {
			round.failures, seqs = append(round.failures, f), append(seqs, f.seq)
		}
	}
	events, err := t.relay.store.load(ctx, seqs)
	if err != nil {
		return err
	}
	for _, e := range events {
		round.events[e.seq] = e
	}
	t.round = round
	go t.try(round)
	return nil
}

// try sends each event alone, so that one which a broker rejects takes no other with it.
func (t *retrier) try(round *retryRound) {
	defer close(round.done)
	begin := time.Now()
	for i, f := range round.failures {
		if e := round.events[f.seq]; e != nil {
			round.err = t.relay.produce(t.ctx, e)
		}
		if round.err != nil || t.relay.stop.Err() != nil || time.Since(begin) > batchTime {
			round.failures = round.failures[:i+1]
			return
		}
	}
}

// collect hands the relay the events that the round has sent.
func (t *retrier) collect() {
	for _, f := range t.round.failures {
		if e := t.round.events[f.seq]; e != nil && e.err == nil {
			t.relay.noteSent(e)
		}
	}
	t.round = nil
}

// settle releases what waited for the events that are sent or gone, and puts off the others.
func (t *retrier) settle(ctx context.Context, round *retryRound) error {
	r := t.relay
	if round.err != nil {
		return round.err
	}
	if err := r.removeSent(ctx); err != nil {
		return err
	}
	for _, f := range round.failures {
		e := round.events[f.seq]
		if e != nil && e.err != nil {
			again := f
			if again.attempts++; f.keyHash == wholeTopic {
				again.lane = scope(e) // the topic may be well now, and only the event at fault
			}
			r.log.cannotSend(e, again.lane)
			if err := r.store.fail(ctx, again, e.err, min(firstRetry<<min(f.attempts-1, 10), maxRetry)); err != nil {
				return err
			}
			if again.lane == f.lane {
				continue
			}
		}
		if err := t.release(ctx, f.lane); err != nil {
			return err
		}
		if f.attempts > 1 || f.keyHash == wholeTopic {
			r.log.released(f.topic)
		}
	}
	return nil
}

func (t *retrier) release(ctx context.Context, l lane) error {
	for {
		if err := t.relay.keepLease(ctx); err != nil {
			return err
		}
		begin := time.Now()
		if done, err := t.relay.store.release(ctx, l); done || err != nil {
			return err
		}
		t.relay.store.db.yield(ctx, begin)
	}
}

// close ends a round that still runs.
func (t *retrier) close() {
	t.cancel()
	if t.round != nil {
		<-t.round.done
		t.collect()
	}
}
