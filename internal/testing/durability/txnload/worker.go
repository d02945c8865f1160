package txnload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
	"github.com/millrace/millrace/internal/timeutil"
)

// Move is an unusual way to end a transaction. Its text names it in counts.
type Move string

const (
	// Abandon leaves the transaction open, and its id unused from then on.
	Abandon Move = "a transaction is abandoned"
	// Successor initializes a second instance. The first then tries everything to commit (K3).
	Successor Move = "a fenced instance goes on"
	// Race commits while a second instance initializes (K3).
	Race Move = "a commit races a second instance"
	// LateEnd has a copy of EndTxn arrive in the middle of the next transaction (K4).
	LateEnd Move = "an EndTxn arrives late"
	// LateBatch has a batch arrive after its transaction was aborted.
	LateBatch Move = "a batch arrives late"
	// Deadline commits at about the time at which the coordinator aborts (K6).
	Deadline Move = "a commit races the timeout"

	// ZombieFenced is no move, but is counted like one: a member has missed its rebalance timeout,
	// gone on with its old partitions, and the group has rejected its offset commit (KIP-447).
	ZombieFenced Move = "a zombie member is fenced"
)

// Moves lists all moves.
var Moves = []Move{Abandon, Successor, Race, LateEnd, LateBatch, Deadline}

const (
	// One transaction in moveOneIn makes a move, and one of the others in abortOneIn aborts.
	moveOneIn, abortOneIn = 8, 4
	// shortTimeout is by how much the timeout of every second id is shorter. Only those ids wait
	// for it, because readers wait too.
	shortTimeout = 8
	// tableKeys is the number of keys in TableTopic.
	tableKeys = 48
)

var errAborted = errors.New("the transaction was not committed")

// worker runs one transaction after another, with as many ids and instances as that takes.
type worker struct {
	*client
	dialect dialect
	name    string
	commits atomic.Int64

	ids int
	// failed says that a request of the last transaction has failed. The next id then gets the long
	// timeout, since the cluster may be too slow for the short one.
	failed   bool
	producer *producer // nil if a new id is needed
	// late lets a delayed request arrive, once the next transaction has written.
	late func()
}

// ready makes sure that the worker has a producer. It returns false if ctx ends first.
func (w *worker) ready(ctx context.Context) bool {
	if w.producer == nil {
		w.ids++
		id := &identity{dialect: w.dialect, name: fmt.Sprintf("%s-%d", w.name, w.ids), timeout: w.config.Timeout}
		if !w.failed && w.OneIn(2) {
			id.timeout /= shortTimeout
		}
		w.producer = w.newProducer(ctx, id)
	}
	return w.producer != nil
}

func (w *worker) close() {
	w.release()
	w.Disconnect()
}

func (w *worker) release() {
	if w.late != nil {
		w.late()
		w.late = nil
	}
}

// transact runs a transaction with the given content. It returns nil if that is known to be
// committed. The worker must be ready.
func (w *worker) transact(ctx context.Context, content func(*transaction) error) error {
	t := w.producer.begin()
	err := content(t)
	w.release()
	if w.failed = err != nil; w.failed {
		w.fail(ctx, t)
		return err
	}
	if err = w.finish(ctx, t); err == nil {
		w.commits.Add(1)
	}
	switch {
	case w.producer != t.producer:
	case err != nil && !errors.Is(err, errAborted), t.unsettled:
		w.recover(ctx)
	case w.OneIn(100):
		w.producer = nil
	}
	return err
}

// fail aborts a transaction of which a request has failed.
func (w *worker) fail(ctx context.Context, t *transaction) {
	if t.keepsEpoch {
		t.history.Ended(t.number, checker.Aborted)
	} else if t.abort(ctx) == nil && w.OneIn(2) {
		return
	}
	w.recover(ctx)
}

// recover raises the epoch. If that fails, the worker takes a new id. It does so at other times
// too, or an id whose timeout is too short for the cluster would never be replaced.
func (w *worker) recover(ctx context.Context) {
	if w.producer.initialize(ctx) != nil || w.OneIn(2) {
		w.producer = nil
	}
}

// draw picks how a transaction ends: by a move, or plainly.
func (w *worker) draw(t *transaction) Move {
	move := w.config.Favor
	if move == "" || !w.OneIn(3) {
		if !w.OneIn(moveOneIn) {
			return ""
		}
		move = Moves[w.Rand.IntN(len(Moves))]
	}
	if (move == Abandon || move == Deadline) && t.timeout == w.config.Timeout {
		return ""
	}
	w.count(move)
	return move
}

// finish ends a transaction whose requests have all succeeded. It returns errAborted if the
// producer can go on after an abort.
func (w *worker) finish(ctx context.Context, t *transaction) error {
	commit := !w.OneIn(abortOneIn)
	switch w.draw(t) {
	case Abandon:
		t.history.Ended(t.number, checker.Aborted)
		w.producer = nil
		return errAborted
	case Successor:
		return w.fence(ctx, t)
	case Race:
		return w.race(ctx, t)
	case LateEnd:
		w.late = w.Hold(ctx, rawclient.CoordinatorOf(t.identity.name), t.endRequest(commit))
	case LateBatch:
		return w.abortBeforeBatch(ctx, t)
	case Deadline:
		timeutil.Sleep(ctx, time.Until(t.began.Add(t.timeout))+time.Duration(w.Rand.IntN(24)-8)*time.Millisecond)
		commit = true
	}
	if commit {
		return t.commit(ctx)
	}
	if err := t.abort(ctx); err != nil {
		return err
	}
	return errAborted
}

// fence initializes a successor, and lets the fenced instance try to commit: this transaction, or
// one more with any epoch that it can get.
func (w *worker) fence(ctx context.Context, t *transaction) error {
	t.replaced.Store(true)
	if w.producer = w.newProducer(ctx, t.identity); w.producer == nil {
		t.history.Ended(t.number, checker.Aborted)
		return errAborted
	}
	var err error
	switch w.Rand.IntN(3) {
	case 0:
		return t.commit(ctx)
	case 1:
		err = t.abort(ctx)
	default:
		t.history.Ended(t.number, checker.Aborted)
		err = t.initialize(ctx)
	}
	if rawclient.Retriable(err) {
		return errAborted
	}
	next := t.begin()
	if next.write(ctx, w.input()) == nil {
		_ = next.commit(ctx)
	} else {
		next.history.Ended(next.number, checker.Aborted)
	}
	return errAborted
}

// race commits while a successor initializes on other connections.
func (w *worker) race(ctx context.Context, t *transaction) error {
	t.replaced.Store(true)
	other := w.newClient()
	defer other.Disconnect()
	var successor *producer
	var initializing sync.WaitGroup
	other.Resolve(ctx, rawclient.CoordinatorOf(t.identity.name))
	initializing.Go(func() { successor = other.newProducer(ctx, t.identity) })
	w.Pause(ctx, 2*time.Millisecond)
	err := t.commit(ctx)
	initializing.Wait()
	if w.producer = successor; successor != nil {
		successor.client = w.client
	}
	return err
}

// abortBeforeBatch aborts a transaction while one of its batches is delayed. The batch arrives
// during the next transaction, unless the producer keeps its epoch: then it could join that one.
func (w *worker) abortBeforeBatch(ctx context.Context, t *transaction) error {
	write := w.input()
	if t.add(ctx, write.Partition) == nil {
		req, _ := t.batch(write)
		w.late = w.Hold(ctx, rawclient.LeaderOf(write.Partition), req)
	}
	err := t.abort(ctx)
	if t.unsettled = t.keepsEpoch; t.unsettled {
		w.Pause(ctx, 5*time.Millisecond)
		w.release()
	}
	if err != nil {
		return err
	}
	return errAborted
}

// input returns a record for a random partition of InputTopic.
func (w *worker) input() checker.Write {
	return checker.Write{Partition: checker.Partition{Topic: InputTopic, Number: w.Rand.Int32N(w.config.Partitions)}, Transformed: true}
}

// row returns a record for TableTopic. Keys 0 and 1 are those of the abort and the commit marker.
func (w *worker) row() checker.Write {
	return checker.Write{Partition: table, Key: string([]byte{0, 0, 0, byte(w.Rand.IntN(tableKeys))})}
}

// write is the loop of a writer. It finishes its transaction when until ends.
func (w *worker) write(ctx, until context.Context) {
	for w.Pause(until, w.config.Pause/4) && w.ready(until) {
		_ = w.transact(ctx, func(t *transaction) error {
			for range 1 + w.Rand.IntN(3) {
				writes := []checker.Write{w.input()}
				if w.OneIn(3) {
					writes = []checker.Write{w.row(), w.row()}
				} else if w.OneIn(2) {
					writes = append(writes, writes[0], writes[0])
				}
				if err := t.write(ctx, writes...); err != nil {
					return err
				}
			}
			// Faults and late requests should mostly find the transaction open.
			w.Pause(until, w.config.Pause*3/4)
			return nil
		})
	}
}
