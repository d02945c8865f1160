//go:build external && unix

package outbox_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/millrace/millrace/client/outbox"
	"github.com/millrace/millrace/internal/testing/testpostgres"
)

// postgres is a server of the test's own.
type postgres struct{ *testpostgres.Server }

func startPostgres(t *testing.T) postgres {
	return postgres{testpostgres.Start(t, "max_connections=200")}
}

func (p postgres) backend() backend {
	create := func(t *testing.T) string { return p.URL(p.NewDatabase(t)) }
	return backend{dialect: outbox.PostgreSQL, driver: stdlib.GetDefaultDriver(), create: create}
}

func TestExternalPostgreSQL(t *testing.T) {
	b := startPostgres(t).backend()
	b.run(t, suite)
	b.run(t, map[string]func(*fixture){"LateCommit": lateCommit, "HeldEventsAreNotRead": heldEventsAreNotRead})
}

func lateCommit(f *fixture) {
	f.topic("t")
	f.relay(f.box)
	late := f.begin()
	f.must(f.box.Add(f.Context(), late, events("t", "a1")...))
	f.add(events("t", "b1", "b2")...) // with higher numbers
	f.awaitBacklog(0)
	f.expect(f.read("t"), "b1 b2")
	f.must(late.Commit())
	f.add(events("t", "a2")...)
	f.awaitBacklog(0)
	f.expect(f.read("t"), "a1 a2 b1 b2")
}

// The plan of the relay's own statement shows what each poll costs while many events are held.
func heldEventsAreNotRead(f *fixture) {
	f.topic("t")
	var poll atomic.Pointer[string]
	stop := f.relay(f.outbox(f.open(func(statement string) error {
		if strings.HasPrefix(statement, "SELECT seq, size") {
			poll.Store(&statement)
		}
		return nil
	})))
	f.await("a poll", func() bool { return poll.Load() != nil })
	stop()
	f.exec(`INSERT INTO millrace_outbox (id, topic, headers, timestamp_ms, added_ms, size, key_hash, held)
		SELECT n, 't', '', 0, 0, 0, 1, (n < 10000)::int FROM generate_series(1, 30000) n; ANALYZE`)
	var plan string
	f.must(f.db.QueryRow("EXPLAIN (FORMAT YAML) " + *poll.Load()).Scan(&plan))
	if !strings.Contains(plan, "millrace_outbox_ready") || strings.Contains(plan, "Sort") {
		f.Errorf("the plan reads more than a batch:\n%s", plan)
	}
}

func TestExternalPostgreSQLRestarts(t *testing.T) {
	p := startPostgres(t)
	f := p.backend().fixture(t)
	f.createCounters()
	f.relay(f.box)
	f.relay(f.outbox(f.open(nil)))
	var committed atomic.Int32
	var enough atomic.Bool
	var writers sync.WaitGroup
	stop := func() { enough.Store(true); writers.Wait() }
	defer stop()
	for w := range 6 {
		writers.Go(func() {
			for i := w; !enough.Load(); i++ {
				if f.increment(i%counters) == nil {
					committed.Add(1)
				} else {
					time.Sleep(10 * time.Millisecond)
				}
			}
		})
	}
	progress := func() {
		goal := committed.Load() + 100
		f.await("commits", func() bool { return committed.Load() >= goal })
	}
	progress()
	p.Crash()
	f.awaitLog("cannot use the database")
	p.Restart()
	progress()
	stop()
	f.db = f.open(nil) // without connections to the server that crashed
	f.awaitBacklog(0)
	f.awaitLog("the relay works again")
	f.expectCounters(f.read("t")) // without repeats: the relay remembers what it has sent
}

func TestExternalPostgreSQLTenants(t *testing.T) {
	f := startPostgres(t).backend().fixture(t)
	f.db.SetMaxOpenConns(1) // the search_path belongs to the session
	inbox, err := outbox.NewInbox(f.db, outbox.PostgreSQL, "c")
	f.must(err)
	f.must(inbox.CreateTables(f.Context()))
	tablesOf := func(tenant string) (n int) {
		f.exec("CREATE SCHEMA " + tenant + "; SET search_path = " + tenant + ", public")
		f.must(f.outbox(f.db).CreateTables(f.Context()))
		f.must(inbox.CreateTables(f.Context()))
		f.must(f.db.QueryRow("SELECT count(*) FROM pg_tables WHERE schemaname = $1", tenant).Scan(&n))
		return n
	}
	if n := tablesOf("fresh"); n != 4 {
		t.Errorf("a new tenant has %d tables", n)
	}
	f.exec("COMMENT ON TABLE public.millrace_outbox IS NULL; COMMENT ON TABLE public.millrace_inbox IS NULL") // they may be shared
	if n := tablesOf("upgraded"); n != 0 {
		t.Errorf("%d new tables hide those in use", n)
	}
}
