package main

import (
	"context"
	"database/sql"
	"errors"
	"log"

	_ "modernc.org/sqlite"

	"github.com/millrace/millrace/client/outbox"
)

// service is a database with an outbox and an inbox. Each service has its own.
type service struct {
	db     *sql.DB
	outbox *outbox.Outbox
	inbox  *outbox.Inbox
	log    *log.Logger
}

func openService(ctx context.Context, path, group, tables string, out *log.Logger) (*service, error) {
	// With these settings a writer waits for another one instead of failing.
	db, err := sql.Open("sqlite", path+"?_txlock=immediate&_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)")
	if err != nil {
		return nil, err
	}
	s := &service{db: db, log: out}
	if s.outbox, err = outbox.New(db, outbox.SQLite); err != nil {
		return nil, err
	}
	if s.inbox, err = outbox.NewInbox(db, outbox.SQLite, group); err != nil {
		return nil, err
	}
	_, err = db.ExecContext(ctx, tables)
	return s, errors.Join(err, s.outbox.CreateTables(ctx), s.inbox.CreateTables(ctx))
}
