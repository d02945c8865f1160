package outbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/client"
)

// This file has the statements of a relay. Each is a transaction of its own, so a relay that hangs
// holds no lock.
//
// The order does not depend on the lease. A relay always reads from the lowest number on, in one
// snapshot, and an event is deleted only after it was acknowledged. So whatever a relay reads of a
// lane, however late it sends that, begins with the lane's first unsent event or an earlier one.
//
// An event that failed has a row in the table of failures, for its key or its whole topic. The
// relay sends no other event that such a row covers, and marks those as held, so that it need not
// read past them again. A held event must never be without such a row, or later ones would
// overtake it: that is why the lease fences the statements that write marks and failures.
//
// "IS TRUE" keeps PostgreSQL from making a join of a subquery, which may compare all pairs of rows.

const (
	// batchEvents bounds the events that a relay reads, marks or deletes at a time.
	batchEvents = 1000
	// maxErrorBytes bounds the text of an error in the table of failures.
	maxErrorBytes = 1024
)

var errLeaseLost = errors.New("another relay has taken over")

// store is the tables of an outbox as one relay uses them.
type store struct {
	db    *database
	owner string
	// term rises with each acquisition, which fences a statement that the relay has given up but
	// the database has yet to run.
	term    int64
	lease   time.Duration
	timeout time.Duration // of a statement
}

// fence is a condition that holds while the lease is this relay's, and makes a takeover wait for
// the statement. Neither value comes from the user.
func (s *store) fence() string {
	return fmt.Sprintf(`EXISTS (SELECT 1 FROM {lease} WHERE owner = '%s' AND term = %d {for share})`, s.owner, s.term)
}

func (s *store) exec(ctx context.Context, statement string, args ...any) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return s.db.exec(ctx, statement, args...)
}

func read[T any](ctx context.Context, s *store, fields func(*T) []any, statement string, args ...any) ([]T, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return query(ctx, s.db, fields, statement, args...)
}

// acquire takes the lease unless another relay has it. A relay that has to wait only reads.
func (s *store) acquire(ctx context.Context) (bool, error) {
	others, err := read(ctx, s, column[string], `SELECT owner FROM {lease} WHERE owner <> $1 AND expires_ms > {now}`, s.owner)
	if err != nil || len(others) > 0 {
		return false, err
	}
	s.term++
	n, err := s.exec(ctx, `INSERT INTO {lease} AS l (id, owner, term, expires_ms) VALUES (1, $1, $2, {now} + $3)
		ON CONFLICT (id) DO UPDATE SET owner = excluded.owner, term = excluded.term, expires_ms = excluded.expires_ms
		WHERE l.expires_ms <= {now} OR l.owner = excluded.owner AND l.term < excluded.term`,
		s.owner, s.term, s.lease.Milliseconds())
	return n > 0, err
}

func (s *store) renew(ctx context.Context) error {
	return fenced(s.exec(ctx, `UPDATE {lease} SET expires_ms = {now} + $1 WHERE owner = $2 AND term = $3`,
		s.lease.Milliseconds(), s.owner, s.term))
}

func (s *store) resign(ctx context.Context) error {
	_, err := s.exec(ctx, `UPDATE {lease} SET expires_ms = 0 WHERE owner = $1`, s.owner)
	return err
}

// fenced is the error of a statement that changes a row as long as the relay has the lease.
func fenced(rows int64, err error) error {
	if err == nil && rows == 0 {
		return errLeaseLost
	}
	return err
}

// entry is an event without its contents.
type entry struct {
	seq, size int64
	covered   bool // by a failure
}

const covered = `EXISTS (SELECT 1 FROM {failures} f WHERE f.topic = e.topic AND f.key_hash IN (0, e.key_hash))`

// next lists the first events that are not held. Here and in release, the range on held and the
// order by it leave only the partial index: with "held = 0", PostgreSQL walks the primary key past
// every held event, each time.
func (s *store) next(ctx context.Context) ([]entry, error) {
	return read(ctx, s, func(e *entry) []any { return []any{&e.seq, &e.size, &e.covered} },
		fmt.Sprintf(`SELECT seq, size, %s FROM {table} e WHERE held < 1 ORDER BY held, seq LIMIT %d`, covered, batchEvents))
}

// hold marks events that a failure covers.
func (s *store) hold(ctx context.Context, seqs []int64) error {
	n, err := s.exec(ctx, `UPDATE {table} AS e SET held = 1 WHERE seq {in seqs} AND (`+covered+`) IS TRUE AND `+s.fence(), list(seqs))
	if err == nil && n == 0 { // the events are gone, or the lease is
		return s.renew(ctx)
	}
	return err
}

// load reads those of the events that are still there, in their order.
func (s *store) load(ctx context.Context, seqs []int64) ([]*event, error) {
	type row struct {
		event
		key, value, headers []byte
		hasKey, hasValue    bool
		timestamp           int64
	}
	rows, err := read(ctx, s, func(r *row) []any {
		return []any{&r.seq, &r.id, &r.topic, &r.keyHash, &r.key, &r.hasKey, &r.value, &r.hasValue, &r.headers, &r.timestamp}
	}, `SELECT seq, id, topic, key_hash, record_key, record_key IS NOT NULL, record_value, record_value IS NOT NULL,
		headers, timestamp_ms FROM {table} WHERE seq {in seqs} ORDER BY seq`, list(seqs))
	if err != nil {
		return nil, err
	}
	orEmpty := func(b []byte, present bool) []byte { // some drivers give nil for empty bytes
		if b == nil && present {
			return []byte{}
		}
		return b
	}
	events := make([]*event, len(rows))
	for i, r := range rows {
		e := r.event
		e.record = &client.Record{
			Topic: e.topic, Key: orEmpty(r.key, r.hasKey), Value: orEmpty(r.value, r.hasValue), Timestamp: time.UnixMilli(r.timestamp),
		}
		e.record.Headers, e.err = decodeHeaders(r.headers)
		client.SetHeader(e.record, HeaderID, []byte(e.id))
		events[i] = &e
	}
	return events, nil
}

// remove deletes events. It compares the ids too, because a database that has failed over to a
// replica may have given the same numbers to other events.
func (s *store) remove(ctx context.Context, seqs []int64, ids []string) error {
	_, err := s.exec(ctx, `DELETE FROM {table} WHERE seq {in seqs} AND (id IN ({ids})) IS TRUE`, list(seqs), list(ids))
	return err
}

// failure is a row of the table of failures.
type failure struct {
	lane     // with the key hash wholeTopic if it covers the topic
	entry    // the event that failed; its size is 0 if it is gone
	attempts int
}

// fail notes a failure, and when its event is to be tried again.
func (s *store) fail(ctx context.Context, f failure, cause error, wait time.Duration) error {
	text := cause.Error()
	text = strings.ToValidUTF8(strings.ReplaceAll(text[:min(len(text), maxErrorBytes)], "\x00", ""), "")
	return fenced(s.exec(ctx, `INSERT INTO {failures} (topic, key_hash, seq, attempts, retry_ms, error)
		SELECT CAST($1 AS TEXT), CAST($2 AS BIGINT), CAST($3 AS BIGINT), CAST($4 AS BIGINT), {now} + $5, CAST($6 AS TEXT)
		WHERE `+s.fence()+`
		ON CONFLICT (topic, key_hash) DO UPDATE
		SET seq = excluded.seq, attempts = excluded.attempts, retry_ms = excluded.retry_ms, error = excluded.error`,
		f.topic, f.keyHash, f.seq, f.attempts, wait.Milliseconds(), text))
}

// due lists the failures that have waited longest for their next attempt.
func (s *store) due(ctx context.Context, limit int) ([]failure, error) {
	return read(ctx, s, func(f *failure) []any { return []any{&f.topic, &f.keyHash, &f.seq, &f.attempts, &f.size} },
		fmt.Sprintf(`SELECT topic, key_hash, seq, attempts, coalesce((SELECT size FROM {table} e WHERE e.seq = f.seq), 0)
		FROM {failures} f WHERE retry_ms <= {now} ORDER BY retry_ms LIMIT %d`, limit))
}

// release takes the mark from some events that a failure covers, and deletes the failure once none
// is left. It reports whether it has.
func (s *store) release(ctx context.Context, l lane) (done bool, err error) {
	which, args := `topic = $1 AND held > 0`, []any{l.topic}
	if l.keyHash != wholeTopic {
		which, args = which+` AND key_hash = $2`, append(args, l.keyHash)
	}
	n, err := s.exec(ctx, fmt.Sprintf(`UPDATE {table} SET held = 0
		WHERE seq {in}SELECT seq FROM {table} WHERE %s ORDER BY key_hash, held LIMIT %d{end in} AND %s`,
		which, batchEvents, s.fence()), args...)
	if err != nil || n == batchEvents {
		return false, err
	}
	n, err = s.exec(ctx, `DELETE FROM {failures} WHERE topic = $1 AND key_hash = $2
		AND NOT EXISTS (SELECT 1 FROM {table} WHERE `+which+`) AND `+s.fence(), l.topic, l.keyHash)
	if err != nil || n > 0 {
		return err == nil, err
	}
	// Either the lease is lost, or Discard took an event from under the first statement.
	left, err := read(ctx, s, column[int64], `SELECT seq FROM {failures} WHERE topic = $1 AND key_hash = $2`, l.topic, l.keyHash)
	if err != nil {
		return false, err
	}
	return len(left) == 0, s.renew(ctx)
}

// list is the parameter for {in seqs} or {ids}.
func list[T int64 | string](values []T) string {
	text, _ := json.Marshal(values)
	return string(text)
}
