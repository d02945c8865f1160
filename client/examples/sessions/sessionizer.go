package main

import (
	"context"
	"database/sql"
	"errors"
	"time"

	_ "modernc.org/sqlite"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/outbox"
)

// Click is a page view. At is when it happened, which may be long before it is read.
type Click struct {
	User string    `json:"user"`
	Page string    `json:"page"`
	At   time.Time `json:"at"`
}

// Session is clicks of one user without a pause of more than maxPause.
type Session struct {
	User   string    `json:"user"`
	Start  time.Time `json:"start"`
	End    time.Time `json:"end"`
	Clicks int       `json:"clicks"`
}

const maxPause = 30 * time.Minute

// sessionizer turns clicks into sessions. It keeps nothing in memory: a map would be empty after a
// restart, and stale after a rebalance. Members on several machines share a PostgreSQL instead.
type sessionizer struct {
	clicks   *client.TypedTopic[Click]
	sessions *client.TypedTopic[Session]
	db       *sql.DB
	inbox    *outbox.Inbox  // a click that is read again is not counted again
	outbox   *outbox.Outbox // a session that is closed is published
}

func (s *sessionizer) open(ctx context.Context, path string) (err error) {
	if s.db, err = sql.Open("sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)"); err != nil {
		return err
	}
	if s.inbox, err = outbox.NewInbox(s.db, outbox.SQLite, "sessionizer"); err != nil {
		return err
	}
	if s.outbox, err = outbox.New(s.db, outbox.SQLite); err != nil {
		return err
	}
	_, err = s.db.ExecContext(ctx, `
		CREATE TABLE IF NOT EXISTS open_sessions (user TEXT PRIMARY KEY, part INTEGER, first INTEGER, last INTEGER, clicks INTEGER);
		CREATE INDEX IF NOT EXISTS by_age ON open_sessions (part, last)`)
	return errors.Join(err, s.inbox.CreateTables(ctx), s.outbox.CreateTables(ctx))
}

// count adds a click to its user's session. The clicks' own times are the clock, so a consumer that
// is hours behind finds the same sessions. Each partition has its own clock, since one may be read
// far ahead of another.
func (s *sessionizer) count(ctx context.Context, tx *sql.Tx, m *client.Message[Click]) error {
	click, partition := m.Value, m.Record.Partition
	ended, err := takeSessions(ctx, tx, partition, click.At.Add(-maxPause))
	if err != nil {
		return err
	}
	result, err := tx.ExecContext(ctx, `INSERT INTO open_sessions VALUES (?1, ?2, ?3, ?3, 1)
		ON CONFLICT (user) DO UPDATE SET first = min(first, ?3), last = max(last, ?3), clicks = clicks + 1
		WHERE first - ?3 <= ?4`,
		click.User, partition, click.At.UnixMilli(), maxPause.Milliseconds())
	if err != nil {
		return err
	}
	if counted, err := result.RowsAffected(); err != nil {
		return err
	} else if counted == 0 { // a late click, from long before the user's open session
		ended = append(ended, Session{User: click.User, Start: click.At, End: click.At, Clicks: 1})
	}
	for _, session := range ended {
		event, err := s.sessions.Record(session)
		if err == nil {
			err = s.outbox.Add(ctx, tx, event)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// takeSessions removes and returns the partition's sessions that have had no click since a time.
func takeSessions(ctx context.Context, tx *sql.Tx, partition int32, since time.Time) (ended []Session, err error) {
	rows, err := tx.QueryContext(ctx, `DELETE FROM open_sessions WHERE part = ? AND last < ? RETURNING user, first, last, clicks`,
		partition, since.UnixMilli())
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var session Session
		var first, last int64
		if err := rows.Scan(&session.User, &first, &last, &session.Clicks); err != nil {
			return nil, err
		}
		session.Start, session.End = time.UnixMilli(first).UTC(), time.UnixMilli(last).UTC()
		ended = append(ended, session)
	}
	return ended, rows.Err()
}
