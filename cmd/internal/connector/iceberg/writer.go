package iceberg

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// lastCommitWithin is how long a writer that ends may take to commit what it has read.
	lastCommitWithin = connector.StopWithin / 2
	// lagInterval is how often the lag is brought up to date.
	lagInterval = 200 * time.Millisecond
)

// writer appends a topic's records to a table, and keeps that up. Any error ends it: the next attempt drops
// all that this one has read, and begins at the table's position.
type writer struct {
	opened
	env      *connector.Env
	cluster  *client.Client
	schedule schedule
	eraser   eraser

	told progress

	// batch is nil while the table has all that was read.
	batch *batch
	// completeAt is a time at which the topic had no record that the table lacks.
	completeAt atomic.Pointer[time.Time]
	// completeWithBatch is the same for the table and the batch together.
	completeWithBatch time.Time
	// isKnownToWork says that no attempt has failed, or that this one has committed or has had nothing to
	// commit. Until then, what has ended an earlier attempt may still last.
	isKnownToWork bool
}

func newWriter(env *connector.Env, found opened, commitInterval time.Duration) *writer {
	w := &writer{opened: found, env: env, schedule: schedule{interval: commitInterval}, completeWithBatch: time.Now()}
	w.completeAt.Store(new(w.completeWithBatch))
	return w
}

// run works until ctx ends or something fails.
func (w *writer) run(ctx context.Context, cluster *client.Client) error {
	w.cluster = cluster
	w.learnOrders(w.firstOrders)

	w.showTotals()
	w.commitProgress(ctx)

	from := w.position.Clone()
	updates := make(chan source.Update)
	orders := make(chan []source.Order)
	working, end := context.WithCancelCause(ctx)

	var background sync.WaitGroup
	defer background.Wait()
	defer end(nil)

	background.Go(func() { w.showLag(working) })
	background.Go(func() { w.watchOrders(working, orders) })
	background.Go(func() {
		err := source.Read(working, cluster, from, updates)
		end(err)
	})

	if w.follower != nil {
		defer w.follower.Close()
		background.Go(func() { end(w.follower.Read(working)) })

		if err := w.follower.Resume(working, w.position, w.converter); err != nil {
			return cmp.Or(context.Cause(working), err)
		}
	}

	if w.isKnownToWork {
		w.env.Running()
	}

	err := w.handleAll(working, updates, orders)
	return cmp.Or(context.Cause(working), err)
}

// handleAll handles updates and orders until working ends, and then commits the last batch.
func (w *writer) handleAll(working context.Context, updates <-chan source.Update, orders <-chan []source.Order) error {
	// Appends go on for a while after that. Upkeep does not.
	appending, cancel := context.WithCancel(context.WithoutCancel(working))
	defer cancel()
	context.AfterFunc(working, func() { time.AfterFunc(lastCommitWithin, cancel) })

	defer w.discardBatch(working)

	for {
		select {
		case update := <-updates:
			if err := w.handle(working, appending, update); err != nil {
				return err
			}

		case arrived := <-orders:
			w.learnOrders(arrived)
			if err := w.eraseIfDue(working, appending); err != nil {
				return err
			}

		case <-working.Done():
			w.commitLast(appending, context.Cause(working))
			return working.Err()
		}
	}
}

// handle adds an update to the batch, and does what is due.
func (w *writer) handle(working, appending context.Context, update source.Update) error {
	if w.follower != nil {
		if err := w.follower.Prepare(working, update); err != nil {
			return err
		}
	} else {
		// A follower has a warning of its own for these, which a backfill ends.
		showMissedDeletes(w.env, update.MissedDeletes)
	}

	// A page may fill the batch, and no commit may pass the removed offsets without a note of them.
	w.nextPosition().MissedDeletes = update.MissedDeletes

	for _, page := range update.Pages {
		if err := w.add(working, appending, page); err != nil {
			return err
		}
	}

	w.nextPosition().CaughtUpAt = update.CaughtUpAt
	w.completeWithBatch = update.CompleteAt
	if w.batch == nil {
		w.completeAt.Store(new(w.completeWithBatch))
	}

	if w.follower != nil {
		if err := w.followDescription(working, appending); err != nil {
			return err
		}
	}

	if err := w.eraseIfDue(working, appending); err != nil {
		return err
	}

	due := w.schedule.next(time.Now(), situation{hasBatch: w.batch != nil, isBehind: update.Behind})
	if err := w.do(working, appending, due); err != nil {
		return err
	}

	w.showState(update)
	return nil
}

// nextPosition returns the position that the next commit builds on.
func (w *writer) nextPosition() *table.Position {
	if w.batch != nil {
		return &w.batch.position
	}
	return &w.position
}

func (w *writer) do(working, appending context.Context, due task) error {
	if due == readOn {
		return nil
	}

	if due == commitOnTime {
		w.schedule.lastCommitOnTime = time.Now()
	}
	if due != keepUpOnly {
		if err := w.commit(appending); err != nil {
			return err
		}
	}

	w.commitProgress(working)

	if err := w.keepUp(working); err != nil {
		return err
	}
	w.isKnownToWork = true
	return nil
}

// add adds a page to the batch, and commits each batch that it fills.
func (w *writer) add(working, appending context.Context, page source.Page) (err error) {
	for {
		w.beginBatch()
		page, err = w.batch.add(appending, page)
		if err != nil || !w.batch.isFull() {
			return err
		}

		err = w.do(working, appending, commitFull)
		if err != nil || len(page.Records) == 0 {
			return err
		}
	}
}

// beginBatch does nothing if there is one.
func (w *writer) beginBatch() {
	if w.batch == nil {
		w.batch = newBatch(w.table, w.converter, w.position)
		w.batch.follower = w.follower
		w.batch.erased = w.eraser.ahead
		w.schedule.batchBegan = time.Now()
	}
}

func (w *writer) commit(ctx context.Context) error {
	err := w.batch.commit(ctx)
	if w.batch.draft.IsCommitted() {
		showCommit(w.env, w.batch)
		showAbsentFields(w.env, w.converter)
		w.showTotals()
	}
	if err != nil {
		return err
	}

	w.position = w.batch.position
	w.completeAt.Store(new(w.completeWithBatch))
	w.batch = nil
	return nil
}

// commitLast commits the batch of a writer that ends. If the topic was deleted, nobody else has those records.
func (w *writer) commitLast(ctx context.Context, cause error) {
	if w.batch == nil || errors.Is(cause, source.ErrOtherHistory) {
		// In that case the records of the other partitions are in doubt too.
		return
	}

	if err := w.commit(ctx); err != nil {
		w.env.Log.Warn("the last rows are not committed; the next run reads them again", "err", err)
	}
}

func (w *writer) discardBatch(ctx context.Context) {
	if w.batch != nil {
		w.batch.draft.Discard(ctx)
	}
}

// showLag shows by how much more than the commit interval the table is older than its topic, until ctx ends.
// It runs beside the writer, so the lag also grows during a long commit, or while the store hangs.
func (w *writer) showLag(ctx context.Context) {
	for timeutil.Sleep(ctx, lagInterval) {
		age := time.Since(*w.completeAt.Load())
		w.env.SetLag(max(0, age-w.schedule.interval))
	}
}

func (w *writer) showState(update source.Update) {
	switch {
	case update.Outage != nil:
		w.env.Retrying(update.Outage)
	case w.isKnownToWork:
		w.env.Running()
	}
}
