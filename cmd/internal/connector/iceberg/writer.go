package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/archive/store"
)

// lastCommitWithin is how long a writer that is told to stop may take to commit what it has read.
const lastCommitWithin = connector.StopWithin / 2

// writer appends a topic's records to a table, and keeps that up. Any error ends it: the next attempt drops
// all that this one has read, and begins at the table's position.
type writer struct {
	opened
	env      *connector.Env
	schedule schedule

	// batch is nil while the table has all that was read.
	batch *batch
	// completeAt is a time at which the topic had no record that the table lacks.
	completeAt time.Time
}

func newWriter(env *connector.Env, found opened, commitInterval time.Duration) *writer {
	return &writer{opened: found, env: env, schedule: schedule{interval: commitInterval}, completeAt: time.Now()}
}

// run works until ctx ends or something fails.
func (w *writer) run(ctx context.Context, cluster *client.Client) error {
	showTotals(w.env, w.table.Totals())

	from := w.position.Clone()
	updates := make(chan source.Update)
	working, end := context.WithCancelCause(ctx)

	var reader sync.WaitGroup
	defer reader.Wait()
	defer end(nil)

	reader.Go(func() {
		err := source.Read(working, cluster, from, updates)
		end(err)
	})

	err := w.handleAll(working, updates)
	return cmp.Or(context.Cause(working), err)
}

// handleAll handles updates until ctx ends, and then commits the last batch.
func (w *writer) handleAll(ctx context.Context, updates <-chan source.Update) error {
	// Appends go on for a while after ctx has ended. Upkeep does not.
	appending, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	context.AfterFunc(ctx, func() { time.AfterFunc(lastCommitWithin, cancel) })

	defer w.discardBatch(ctx)

	for {
		select {
		case update := <-updates:
			if err := w.handle(ctx, appending, update); err != nil {
				return err
			}

		case <-ctx.Done():
			w.commitLast(appending, context.Cause(ctx))
			return ctx.Err()
		}
	}
}

// handle adds an update to the batch, and does what is due.
func (w *writer) handle(ctx, appending context.Context, update source.Update) error {
	if err := w.add(appending, update.Pages); err != nil {
		return err
	}

	commits := w.batch != nil && (w.batch.isFull() || w.schedule.isCommitDue(time.Now(), update.Behind))
	if commits {
		if err := w.commit(appending); err != nil {
			return err
		}
	}

	if commits || w.batch == nil && w.schedule.isUpkeepDue(time.Now(), update.Behind) {
		if err := w.keepUp(ctx); err != nil {
			return err
		}
	}

	if w.batch == nil {
		w.completeAt = update.CompleteAt
	}
	w.showState(update)
	return nil
}

func (w *writer) add(ctx context.Context, pages []source.Page) error {
	for _, page := range pages {
		if w.batch == nil {
			w.batch = newBatch(w.table, w.converter, w.position)
			w.schedule.batchBegan = time.Now()
		}

		if err := w.batch.add(ctx, page); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) commit(ctx context.Context) error {
	if !w.batch.isFull() {
		// The rest of a backlog does not wait for an interval after its last full batch.
		w.schedule.lastCommit = time.Now()
	}

	if err := w.batch.commit(ctx); err != nil {
		return err
	}

	showCommit(w.env, w.batch)
	showTotals(w.env, w.table.Totals())

	w.position = w.batch.position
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

// upkeepStep is one part of a table's upkeep.
type upkeepStep struct {
	// failure begins the step's warning, and is its subject.
	failure string
	run     func(context.Context) error
}

// keepUp does the table's upkeep, for which there must be no batch. A step that fails for good, as without
// the right to delete, gives a warning and stops no append.
func (w *writer) keepUp(ctx context.Context) error {
	if err := w.table.RepairHint(ctx); err != nil {
		return err
	}

	steps := []upkeepStep{
		{"small files are not merged", w.table.Compact},
		{"expired files are not deleted", w.table.DeleteExpired},
	}
	if w.schedule.isSweepDue(time.Now()) {
		w.schedule.lastSweep = time.Now()
		steps = append(steps, upkeepStep{"the hourly check of the table has failed", w.table.Sweep})
	}

	for _, step := range steps {
		err := step.run(ctx)

		switch {
		case err == nil:
			w.env.ClearWarning(step.failure)
		case ctx.Err() != nil, store.IsOutage(err), errors.Is(err, table.ErrSuperseded):
			return err
		default:
			w.env.Warn(step.failure, fmt.Sprintf("%s: %v", step.failure, err))
		}
	}

	w.schedule.lastUpkeep = time.Now()
	showTotals(w.env, w.table.Totals())
	return nil
}

func (w *writer) showState(update source.Update) {
	w.env.SetLag(w.schedule.lag(time.Now(), w.completeAt))

	switch {
	case update.Outage != nil:
		w.env.Retrying(update.Outage)
	case !w.schedule.lastUpkeep.IsZero():
		// Only now is it known that what has ended an earlier attempt is over.
		w.env.Running()
	}
}
