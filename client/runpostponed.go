package client

import (
	"errors"
	"time"

	"github.com/millrace/millrace/client/internal/dispatch"
	"github.com/millrace/millrace/internal/rules"
)

// shortestPostponement is above 0, since a drain gives up only on records that wait.
const shortestPostponement = time.Millisecond

// postpone does what a handler has asked for, and returns how long its record waits.
func (r *handling) postpone(task *dispatch.Task, record *Record, postponed *rules.Postponed) time.Duration {
	if postponed.SendAhead && r.sendAhead(task, record) {
		return shortestPostponement
	}
	return max(postponed.Wait, shortestPostponement)
}

// sendAhead hands the handler the records behind a postponed one, for as long as it asks for the next. It
// reports whether one has succeeded.
func (r *handling) sendAhead(task *dispatch.Task, postponed *Record) (succeeded bool) {
	earlier := []*Record{postponed}

	for wantsNext := true; wantsNext && task.Context.Err() == nil; {
		wantsNext = false
		succeeded = task.TryBehind(len(earlier), func(later *Record) bool {
			d := delayed{record: later}
			if stage, isRetry := r.stages[later.Topic]; isRetry {
				d = stage.unwrap(later)
			}
			if time.Now().Before(d.due) {
				return false
			}

			ctx := rules.WithAheadOf(task.Context, earlier)
			err := r.attempt(ctx, sourceOfRecord(later), []*Record{d.record}, d.attempts+1)

			again, isPostponed := errors.AsType[*rules.Postponed](err)
			wantsNext = isPostponed && again.SendAhead
			earlier = append(earlier, d.record)
			return err == nil
		})
	}
	return succeeded
}
