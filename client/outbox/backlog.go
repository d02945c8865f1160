package outbox

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
)

// listedFailures bounds Backlog.Failures.
const listedFailures = 100

// Backlog is what waits in an outbox.
type Backlog struct {
	// Events counts the events that are committed and not yet removed.
	Events int64
	// Bytes is the size of their keys, values and headers.
	Bytes int64
	// Age is how long ago the oldest was added, or 0. It is the figure to alert on.
	Age time.Duration
	// Relay names the active relay by host and process; empty if there is none.
	Relay string
	// Failures are the oldest 100 of the events that could not be sent and hold up others.
	Failures []Failure
}

// Failure is an event that could not be sent, and is tried again.
type Failure struct {
	// ID is the event's [HeaderID].
	ID string
	// Topic is its topic.
	Topic string
	// Key is its key, cut to 1 KiB.
	Key []byte
	// Attempts counts the attempts that failed.
	Attempts int
	// Error says why the last one did.
	Error string
}

// Backlog tells what waits to be sent, and why. It reads the whole table.
func (o *Outbox) Backlog(ctx context.Context) (Backlog, error) {
	totals, err := query(ctx, o.db, func(b *Backlog) []any { return []any{&b.Events, &b.Bytes, &b.Age, &b.Relay} },
		`SELECT count(*), CAST(coalesce(sum(size), 0) AS BIGINT), coalesce({now} - min(added_ms), 0) * 1000000,
			coalesce((SELECT owner FROM {lease} WHERE expires_ms > {now}), '')
		FROM {table}`)
	if err != nil {
		return Backlog{}, fmt.Errorf("outbox: backlog: %w", explain(err))
	}
	b := totals[0]
	b.Age = max(b.Age, 0)
	b.Failures, err = query(ctx, o.db, func(f *Failure) []any { return []any{&f.ID, &f.Topic, &f.Key, &f.Attempts, &f.Error} },
		`SELECT e.id, e.topic, substr(e.record_key, 1, 1024), f.attempts, f.error
		FROM {failures} f JOIN {table} e ON e.seq = f.seq ORDER BY f.seq LIMIT $1`, listedFailures)
	if err != nil {
		return Backlog{}, fmt.Errorf("outbox: backlog: %w", err)
	}
	return b, nil
}

// Discard deletes an event that could not be sent, by the ID of its [Failure], and so lets those
// behind it go on. Nothing else ever gives up an event.
func (o *Outbox) Discard(ctx context.Context, id string) error {
	n, err := o.db.exec(ctx, `DELETE FROM {table} WHERE seq IN (SELECT seq FROM {failures}) AND id = $1`, id)
	if err != nil {
		return fmt.Errorf("outbox: discard event %q: %w", id, explain(err))
	}
	if n == 0 {
		return fmt.Errorf("outbox: discard event %q: no event with this id has failed; Backlog lists those that have", id)
	}
	// If this fails, the relay notices at its next attempt that the event is gone.
	o.db.exec(ctx, `UPDATE {failures} SET retry_ms = 0 WHERE NOT EXISTS (SELECT 1 FROM {table} e WHERE e.seq = {failures}.seq)`)
	o.Wake()
	return nil
}

// Flush waits until the events that are committed now have been sent, by a relay in any process. It
// is for a job that is about to exit, and for tests. With no relay, or an event that cannot be
// sent, it waits until ctx ends.
func (o *Outbox) Flush(ctx context.Context) error {
	o.Wake()
	last := int64(math.MaxInt64)
	for wait := firstPoll; ; wait = min(2*wait, 250*time.Millisecond) {
		left, err := query(ctx, o.db, column[int64], `SELECT seq FROM {table} WHERE seq <= $1 ORDER BY seq DESC LIMIT 1`, last)
		if err == nil && len(left) == 0 {
			return nil
		}
		if err == nil && timeutil.Sleep(ctx, wait) {
			last = left[0]
			continue
		}
		if ctx.Err() != nil {
			return fmt.Errorf("outbox: flush: events may still wait; is a relay running? Backlog tells: %w", ctx.Err())
		}
		return fmt.Errorf("outbox: flush: %w", explain(err))
	}
}
