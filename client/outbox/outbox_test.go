package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/outbox"
)

var uuid7 = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)

func recordsArriveAsAdded(f *fixture) {
	f.topic("t")
	type traceKey struct{}
	box := f.outbox(f.db, outbox.InjectTrace(func(ctx context.Context, r *client.Record) {
		client.SetHeader(r, "traceparent", []byte(ctx.Value(traceKey{}).(string)))
	}))
	binary, at := []byte("\x00\xff\xfe'$1?{now}\\"), time.UnixMilli(1_700_000_000_123)
	headers := []client.Header{{Key: "null"}, {Key: "", Value: []byte{}}, {Key: string(binary), Value: binary}, {Key: "null", Value: binary}}
	added := []*client.Record{
		{Topic: "t"},
		{Topic: "t", Key: []byte{}, Value: []byte{}, Timestamp: at},
		{Topic: "t", Key: binary, Value: binary, Headers: headers},
		{Topic: "t", Value: []byte("forwarded"), Headers: []client.Header{{Key: outbox.HeaderID, Value: []byte("old")}}},
	}
	ctx := context.WithValue(f.Context(), traceKey{}, "trace")
	tx := f.begin()
	f.must(box.Add(ctx, tx, events("t", "rolled back")...))
	f.must(tx.Rollback())
	tx = f.begin()
	f.must(box.Add(ctx, tx, added...))
	f.must(box.Add(ctx, tx))
	f.must(tx.Commit())
	committed := time.Now()
	if len(added[0].Headers) != 0 || !added[0].Timestamp.IsZero() {
		f.Errorf("Add changed a record: %+v", added[0])
	}
	f.exec(`UPDATE millrace_outbox SET added_ms = added_ms - 3600000`)
	if b := f.backlog(); b.Events != 4 || b.Bytes < 3*int64(len(binary)) || b.Age < time.Hour || b.Age > 2*time.Hour || b.Relay != "" {
		f.Errorf("before the relay: %+v", b)
	}

	brief, cancel := context.WithTimeout(f.Context(), 20*time.Millisecond)
	defer cancel()
	mentions(f.T, box.Flush(brief), "is a relay running?")

	f.relay(box)
	f.must(box.Flush(f.Context()))
	got := f.read("t")
	if len(firstDeliveries(got)) != 4 || len(got) != 4 {
		f.Fatalf("%d records with %d ids, want 4", len(got), len(firstDeliveries(got)))
	}
	added[3].Headers = nil
	for i, want := range added {
		r := got[i]
		client.SetHeader(want, "traceparent", []byte("trace"))
		client.SetHeader(want, outbox.HeaderID, []byte(id(r)))
		if !reflect.DeepEqual([]any{r.Key, r.Value, r.Headers}, []any{want.Key, want.Value, want.Headers}) || !uuid7.MatchString(id(r)) {
			f.Errorf("record %d is %#v %#v %#v", i, r.Key, r.Value, r.Headers)
		}
	}
	if !got[1].Timestamp.Equal(at) || got[0].Timestamp.After(committed) || got[0].Timestamp.Before(at) {
		f.Errorf("timestamps %v and %v", got[0].Timestamp, got[1].Timestamp)
	}
	if b := f.backlog(); b.Events != 0 || b.Bytes != 0 || b.Age != 0 || b.Relay == "" || b.Failures != nil {
		f.Errorf("after the relay: %+v", b)
	}
}

func concurrentStarts(f *fixture) {
	var starts sync.WaitGroup
	for range 6 {
		db := f.open(nil)
		box := f.outbox(db, outbox.Table("order")) // a reserved word
		inbox, err := outbox.NewInbox(db, f.dialect, "billing")
		f.must(err)
		starts.Go(func() {
			if err := errors.Join(box.CreateTables(f.Context()), inbox.CreateTables(f.Context())); err != nil {
				f.Error(err)
			}
		})
	}
	starts.Wait()
	box, tx := f.outbox(f.db, outbox.Table("order")), f.begin()
	f.must(box.Add(f.Context(), tx, events("t", "a1")...))
	f.must(box.CreateTables(f.Context())) // a start does not wait for an open transaction
	f.must(tx.Commit())
	if n := f.count(`"order"`); n != 1 {
		f.Errorf("%d events, want 1", n)
	}
}

func schemaAsText(f *fixture) {
	f.topic("t")
	name := strings.Repeat("n", 48)
	if f.dialect == outbox.PostgreSQL {
		f.exec(`CREATE SCHEMA shop`)
		name = "shop." + name
	}
	f.box = f.outbox(f.db, outbox.Table(name))
	tx := f.begin()
	mentions(f.T, f.box.Add(f.Context(), tx, events("t", "a1")...), "call CreateTables")
	f.must(tx.Rollback())
	f.relay(f.box)
	f.awaitLog("call CreateTables")

	inbox, err := outbox.NewInbox(f.db, f.dialect, "billing")
	f.must(err)
	f.exec(f.box.Schema() + inbox.Schema())
	f.must(f.box.CreateTables(f.Context()))
	f.add(events("t", "a1")...)
	f.await("the event", func() bool { return f.count(name) == 0 })
	f.expect(f.read("t"), "a1")
	_, err = inbox.Prune(f.Context(), time.Hour)
	f.must(err)
}

const counters = 3

// increment raises a counter and adds its new value as an event.
func (f *fixture) increment(counter int) error {
	tx, err := f.db.BeginTx(f.Context(), nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var n string
	if err := tx.QueryRow(fmt.Sprintf(`UPDATE counters SET n = n + 1 WHERE id = %d RETURNING n`, counter)).Scan(&n); err != nil {
		return err
	}
	if err := f.box.Add(f.Context(), tx, &client.Record{Topic: "t", Key: fmt.Append(nil, counter), Value: []byte(n)}); err != nil {
		return err
	}
	return tx.Commit()
}

func (f *fixture) createCounters() {
	f.topic("t")
	f.exec(`CREATE TABLE counters (id INTEGER PRIMARY KEY, n INTEGER); INSERT INTO counters VALUES (0, 0), (1, 0), (2, 0)`)
}

// expectCounters checks that each counter's events count from 1 to its value in the database.
func (f *fixture) expectCounters(records []*client.Record) {
	f.Helper()
	last := map[string]int{}
	for _, r := range records {
		if last[string(r.Key)]++; string(r.Value) != strconv.Itoa(last[string(r.Key)]) {
			f.Fatalf("counter %s: got %s, want %d", r.Key, r.Value, last[string(r.Key)])
		}
	}
	for counter := range counters {
		if n := last[strconv.Itoa(counter)]; f.count(fmt.Sprintf(`counters WHERE id = %d AND n = %d`, counter, n)) != 1 {
			f.Errorf("counter %d has %d events, which is not its value", counter, n)
		}
	}
}

func concurrentWriters(f *fixture) {
	f.createCounters()
	f.relay(f.box)
	f.relay(f.outbox(f.open(nil)))
	var writers sync.WaitGroup
	for w := range 6 {
		writers.Go(func() {
			for i := range 25 {
				if err := f.increment((w + i) % counters); err != nil {
					f.Error(err)
				}
			}
		})
	}
	writers.Wait()
	f.awaitBacklog(0)
	f.expectCounters(f.read("t")) // without repeats: only one relay was active
}

func addWakesTheRelay(f *fixture) {
	f.topic("t")
	var looks atomic.Int32
	box := f.outbox(f.open(func(statement string) error {
		if strings.Contains(statement, "ORDER BY held, seq") {
			looks.Add(1)
		}
		return nil
	}))
	f.relay(box, outbox.PollEvery(time.Hour))
	f.await("the first look", func() bool { return looks.Load() > 0 })
	f.add(events("t", "a1")...) // as another process would
	box.Wake()
	f.awaitBacklog(0)

	tx := f.begin()
	f.must(box.Add(f.Context(), tx, events("t", "a2")...))
	before := looks.Load()
	f.await("looks before the commit", func() bool { return looks.Load() >= before+3 })
	f.must(tx.Commit())
	f.awaitBacklog(0)
	f.expect(f.read("t"), "a1 a2")
	if n := looks.Load(); n > 25 {
		f.Errorf("the relay looked %d times", n)
	}
}

func batchesAreBoundedByBytes(f *fixture) {
	f.topic("t")
	records := events("t", "a1", "b1", "c1", "d1", "e1", "f1")
	for i, size := range []int{400, 400, 400, 5000, 10, 10} {
		records[i].Value = append(records[i].Value, make([]byte, size)...)
	}
	f.add(records...)
	var left []int // at each load
	box := f.outbox(f.open(func(statement string) error {
		var n int
		if !strings.Contains(statement, "record_value") {
			return nil
		}
		err := f.db.QueryRow(`SELECT count(*) FROM millrace_outbox`).Scan(&n)
		left = append(left, n)
		return err
	}))
	stop := f.relay(box, outbox.BatchBytes(1000))
	f.awaitBacklog(0)
	stop()
	if fmt.Sprint(left) != "[6 4 3 2]" {
		f.Errorf("the batches began with %v events left", left)
	}
	f.expect(f.read("t"), "a1 b1 c1 d1 e1 f1")
}

func mentions(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("the error does not say %q: %v", text, err)
		}
	}
}

func TestFaultyArgumentsAreAllNamed(t *testing.T) {
	f := sqliteBackend.fixture(t)
	_, err := outbox.New(nil, "mysql", outbox.Table("my-table"), nil)
	mentions(t, err, "database is nil", `unknown dialect "mysql"`, `table name "my-table"`)
	for _, name := range []string{"", "1a", "Outbox", `a"b`, "a; b", "a\n", "a.b.c", "shop.outbox", strings.Repeat("n", 49)} {
		_, err := outbox.New(f.db, outbox.SQLite, outbox.Table(name))
		mentions(t, err, "table name")
	}
	_, err = outbox.NewInbox(nil, outbox.SQLite, "", outbox.InjectTrace(func(context.Context, *client.Record) {}))
	mentions(t, err, "database is nil", "consumer name", "InjectTrace")
	mentions(t, f.box.Relay(t.Context(), nil, outbox.PollEvery(5), outbox.Lease(30), outbox.BatchBytes(0)),
		"client is nil", "PollEvery(5ns)", "Lease(30ns)", "BatchBytes")
	mentions(t, f.box.Add(t.Context(), nil), "transaction is nil")

	tx := f.begin()
	err = f.box.Add(t.Context(), tx, &client.Record{Topic: "t"}, nil, &client.Record{},
		&client.Record{Topic: "t", Value: make([]byte, 64<<20+1)}, &client.Record{Topic: "t", Timestamp: time.Unix(1_700_000_000_000, 0)})
	mentions(t, err, "2 of 5: the record is nil", "3 of 5: topic is not valid", "4 of 5: record is too large", "5 of 5: its timestamp")
	f.must(tx.Commit())
	if n := f.count("millrace_outbox"); n != 0 {
		t.Errorf("a call that failed added %d events", n)
	}
}

func TestRelayEndsWithWhatWasClosed(t *testing.T) {
	f := sqliteBackend.fixture(t)
	f.topic("t")
	f.add(events("t", "a1")...)
	closed := f.open(nil)
	closed.Close()
	mentions(t, f.outbox(closed).Relay(t.Context(), f.c), "database is closed")
	f.c.Close()
	if err := f.box.Relay(t.Context(), f.c); !errors.Is(err, client.ErrClosed) {
		t.Errorf("with a closed client: %v", err)
	}
	if b := f.backlog(); b.Events != 1 || b.Relay != "" {
		t.Errorf("afterwards: %+v", b)
	}
}
