package outbox_test

import (
	"context"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"modernc.org/sqlite"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/outbox"
)

var sqliteBackend = backend{dialect: outbox.SQLite, driver: &sqlite.Driver{}, create: func(t *testing.T) string {
	return filepath.Join(t.TempDir(), "test.db") + "?_txlock=immediate&_pragma=busy_timeout(60000)&_pragma=journal_mode(WAL)&_pragma=synchronous(OFF)"
}}

func TestSQLite(t *testing.T) {
	sqliteBackend.run(t, suite)
	sqliteBackend.run(t, map[string]func(*fixture){
		"WriterHasTheLock":      writerHasTheLock,
		"NoLockWhileItSends":    noLockWhileItSends,
		"NumbersAreUsedAgain":   numbersAreUsedAgain,
		"OnlyOneConnectionOpen": func(f *fixture) { f.db.SetMaxOpenConns(1); concurrentWriters(f) },
	})
}

func writerHasTheLock(f *fixture) {
	f.topic("t")
	tx := f.begin()
	f.must(f.box.Add(f.Context(), tx, events("t", "a1")...))
	f.dsn = strings.Replace(f.dsn, "busy_timeout(60000)", "busy_timeout(0)", 1)
	var writes atomic.Int32
	f.relay(f.outbox(f.open(func(statement string) error {
		if strings.Contains(statement, "INSERT") {
			writes.Add(1)
		}
		return nil
	})))
	f.await("the relay to meet the lock", func() bool { return writes.Load() >= 3 })
	f.must(tx.Commit())
	f.awaitBacklog(0)
	f.expect(f.read("t"), "a1")
}

func noLockWhileItSends(f *fixture) {
	f.topic("t")
	written := make(chan error, 1)
	f.c = f.cluster.Client(client.WithHooks(client.Hooks{Producing: func(ctx context.Context, _ *client.Record) context.Context {
		_, err := f.db.Exec(`CREATE TABLE meanwhile (n INTEGER)`)
		written <- err
		return ctx
	}}))
	f.add(events("t", "a1")...)
	f.relay(f.box)
	f.must(<-written)
}

// A relay that comes back after its events were deleted must not delete newer ones.
func numbersAreUsedAgain(f *fixture) {
	f.topic("t")
	f.add(events("t", "a1")...)
	resume := f.hang("DELETE")
	f.exec(`DELETE FROM millrace_outbox; DELETE FROM sqlite_sequence`) // as a restored backup would
	f.add(events("t", "a2")...)
	resume()
	f.awaitBacklog(0)
	f.expect(f.read("t"), "a1 a2")
}
