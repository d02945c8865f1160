package iceberg

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/timeutil"
)

// This file has a table follow its topic's erasures. A record that a known order chooses becomes no row. For a new
// order, the batch loses its rows before it is committed, and the table's files then lose theirs.

const (
	// ordersInterval is the longest time between two looks for new orders.
	ordersInterval = 5 * time.Second
	// longestErasureStep bounds the time for which an erasure holds up the appends.
	longestErasureStep = 30 * time.Second
	// The pause after a failure is this many commit intervals, and at most erasureRetry.
	erasureRetryIntervals = 10
	erasureRetry          = time.Minute

	erasureWarning = "an erasure is held up"
	ordersWarning  = "new erasures are not noticed"
)

// eraser is what a writer knows of its topic's erasures. Its methods do no I/O.
type eraser struct {
	// orders are all of the topic, oldest first.
	orders []source.Order
	// ahead has those that may choose a record which is yet to be read.
	ahead table.Orders

	// restsUntil is the end of the pause after a step or a failure.
	restsUntil time.Time
	// failure is that of the last step.
	failure error
}

// learn takes further orders. read has the offsets from which the reading goes on.
func (e *eraser) learn(orders []source.Order, read map[int32]int64) {
	for _, order := range orders {
		if indexOfOrder(e.orders, order.ID) < 0 {
			e.orders = append(e.orders, order)
		}
	}
	e.ahead = source.ByPartition(e.orders, read)
}

// after returns the orders that follow the one with an id. If none has that id, it returns them all.
func (e *eraser) after(id uint64) []source.Order { return e.orders[indexOfOrder(e.orders, id)+1:] }

func indexOfOrder(orders []source.Order, id uint64) int {
	// The one that is looked for is nearly always the last.
	for i, order := range slices.Backward(orders) {
		if order.ID == id {
			return i
		}
	}
	return -1
}

// isDue reports whether a step has work, and may run.
func (e *eraser) isDue(now time.Time, erased table.Erased) bool {
	hasWork := len(e.after(erased.Done)) > 0 || erased.NeedsUpkeep
	return hasWork && !now.Before(e.restsUntil)
}

// mustBegin reports whether the next step begins anew with all waiting orders. erasing is [table.Table.Erasing].
func (e *eraser) mustBegin(erased table.Erased, erasing uint64) bool {
	if erasing == 0 {
		return len(e.after(erased.Done)) > 0
	}

	// Later orders wait for an erasure that gets on, but not for one that a damaged file holds up.
	return e.failure != nil && len(e.after(erasing)) > 0
}

// watchOrders sends the topic's new orders until ctx ends.
func (w *writer) watchOrders(ctx context.Context, arrived chan<- []source.Order) {
	defer w.env.ClearWarning(ordersWarning)

	for timeutil.Sleep(ctx, min(ordersInterval, w.schedule.interval)) {
		orders, err := w.orderReader.Next(ctx)
		switch {
		case err == nil:
			w.env.ClearWarning(ordersWarning)
		case ctx.Err() == nil && !connector.IsClusterOutage(err):
			// The reader of the records tells of an outage.
			w.env.Warn(ordersWarning, fmt.Sprintf("%s: %v", ordersWarning, err))
		}

		if len(orders) > 0 {
			select {
			case arrived <- orders:
			case <-ctx.Done():
			}
		}
	}
}

// learnOrders lets no further record of some orders become a row.
func (w *writer) learnOrders(orders []source.Order) {
	w.eraser.learn(orders, w.nextPosition().Offsets)
	if w.batch != nil {
		w.batch.erased = w.eraser.ahead
	}
}

// eraseIfDue does a step of the erasures. Like upkeep, one that fails does not stop the appends.
func (w *writer) eraseIfDue(working, appending context.Context) error {
	began := time.Now()
	erased := w.table.Erased(w.position.TopicID)

	if !w.eraser.isDue(began, erased) {
		w.env.SetErased(describeErased(w.position.TopicID, erased, w.eraser.failure))
		return nil
	}

	var orders table.Orders
	var failure error
	if w.eraser.mustBegin(erased, w.table.Erasing()) {
		orders, failure = source.ForRows(working, w.cluster, w.eraser.after(erased.Done), *w.nextPosition())
	}

	if failure == nil {
		if err := w.commitWithout(appending, orders); err != nil {
			return err
		}
		failure = w.eraseStep(working, orders)
	}

	if working.Err() != nil || errors.Is(failure, table.ErrSuperseded) || errors.Is(failure, source.ErrOtherHistory) {
		return failure
	}
	w.noteErasureStep(began, failure)
	return nil
}

// commitWithout commits the batch, if there is one, without the rows of some orders. Those may be nil.
func (w *writer) commitWithout(ctx context.Context, orders table.Orders) error {
	if w.batch == nil {
		return nil
	}

	if orders != nil {
		if err := w.batch.draft.Exclude(ctx, orders, w.batch.position); err != nil {
			return err
		}
	}
	return w.commit(ctx)
}

// eraseStep begins with some orders unless they are nil, goes on with the erasure, and deletes what has expired.
func (w *writer) eraseStep(ctx context.Context, orders table.Orders) error {
	if orders != nil {
		last := w.eraser.orders[len(w.eraser.orders)-1]
		if err := w.table.BeginErasure(ctx, orders, last.ID); err != nil {
			return err
		}
	}

	var failure error
	if w.table.Erasing() != 0 {
		failure = w.table.Erase(ctx, w.position, min(w.schedule.interval/2, longestErasureStep))
	}

	// The files of earlier erasures go in time also while this one is held up.
	return errors.Join(failure, w.table.DeleteErased(ctx))
}

// noteErasureStep shows the result of a step, and sets the time of the next.
func (w *writer) noteErasureStep(began time.Time, failure error) {
	// The appends get as much time as the step has taken.
	pause := time.Since(began)

	if failure == nil {
		w.env.ClearWarning(erasureWarning)
	} else {
		w.env.Warn(erasureWarning, fmt.Sprintf("%s: %v", erasureWarning, failure))
		pause += min(erasureRetry, erasureRetryIntervals*w.schedule.interval)
	}

	w.eraser.failure = failure
	w.eraser.restsUntil = time.Now().Add(pause)

	w.showTotals()
	w.env.SetErased(describeErased(w.position.TopicID, w.table.Erased(w.position.TopicID), failure))
}

// describeErased returns what the reports say of a table's erasures.
func describeErased(topicID string, erased table.Erased, failure error) connectorstatus.Erased {
	described := connectorstatus.Erased{TopicID: topicID, Done: erased.Done, Clean: erased.Clean, ExpiresAt: erased.ExpiresAt}
	described.HasOldFiles = erased.NeedsUpkeep || !erased.ExpiresAt.IsZero()
	if failure != nil {
		described.Obstacle = failure.Error()
	}
	return described
}

// eraseFormerTopic carries out the orders of a topic that the table will read no more, since it was deleted or is
// followed by a copy. They were given while the connector did not run.
func (c *iceberg) eraseFormerTopic(ctx context.Context, env *connector.Env, cluster *client.Client, t *table.Table) error {
	position := t.Position()
	reader := source.OrderReader{Cluster: cluster, TopicID: position.TopicID}

	orders, err := reader.Next(ctx)
	if err != nil {
		return err
	}

	e := eraser{orders: orders}
	if len(orders) == 0 || len(e.after(c.formerCleanThrough)) == 0 {
		return nil
	}

	if waiting := e.after(t.Erased(position.TopicID).Done); len(waiting) > 0 {
		// No leader is left to tell where the terms end, so the orders keep their own ends.
		err = t.BeginErasure(ctx, source.ByPartition(waiting, nil), orders[len(orders)-1].ID)
	}
	for err == nil && t.Erasing() != 0 {
		err = t.Erase(ctx, position, longestErasureStep)
	}
	if err == nil {
		err = t.DeleteErased(ctx)
	}

	erased := t.Erased(position.TopicID)
	c.formerCleanThrough = erased.Clean
	env.SetErased(describeErased(position.TopicID, erased, err))
	return err
}
