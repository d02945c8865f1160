package coordinator

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/segment"
)

// table is the state machine of the tests: the list of the values in its log.
type table struct {
	*Shard
	f      *fixture
	values []string
}

func (m *table) Replay(h segment.Header, r segment.Record) {
	if r.Value != nil {
		m.values = append(m.values, string(r.Value))
	}
	m.f.note("replay %s of producer %d", r.Key, h.ProducerID)
}

func (m *table) Loaded(records int, _ time.Time) { m.f.note("loaded %d", records) }

func (m *table) Drop(err error) {
	m.values = nil
	m.f.note("drop: %s", errName(err))
}

// call is a call of the Store that waits for the test to end it.
type call struct {
	text   string
	ctx    context.Context
	each   func(segment.Header, segment.Record) error // nil for an Append
	result chan error
}

// fixture is a runtime of tables in a synctest bubble, and its Store. The test plays the log: it
// expects each call and chooses the outcome.
type fixture struct {
	*Runtime[*table]
	t          *testing.T
	partitions int32
	calls      chan *call
	events     chan string
	over       chan struct{} // closed when the test ends
}

// run runs a test on a runtime that has just begun to lead partition 0 of 1 in term 1.
func run(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, partitions: 1, calls: make(chan *call, 100), events: make(chan string, 100), over: make(chan struct{})}
		f.Runtime = New(Config{
			Store: f, Partitions: func() int32 { return f.partitions }, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
			Barrier:        func(time.Time) segment.Record { return segment.Record{Key: []byte("barrier")} },
			MaxAppendBytes: 4, MaxQueuedBytes: 10, AppendTimeout: 10 * time.Second, RetryDelay: time.Second,
		}, func(s *Shard) *table { return &table{Shard: s, f: f} })
		defer f.Close()
		defer close(f.over)
		f.Lead(0, 1)
		test(f)
	})
}

// runLoaded is run after the load of an empty log.
func runLoaded(t *testing.T, test func(*fixture)) {
	run(t, func(f *fixture) {
		f.expect("replay 0/1").end(nil)
		f.saw("loaded 0")
		test(f)
	})
}

// AppendBatch puts every batch at offset 100.
func (f *fixture) AppendBatch(ctx context.Context, partition int32, term segment.Term, b Batch) (segment.Offset, error) {
	text := fmt.Sprintf("append %d/%d", partition, term)
	for _, r := range b.Records {
		text += " " + string(r.Key)
	}
	return 100, f.wait(&call{text: text, ctx: ctx})
}

// AppendEach makes a call for the outcome of each batch. Its text has the producer and the number
// of records of all of them.
func (f *fixture) AppendEach(ctx context.Context, _ int32, _ segment.Term, batches []Batch) []Outcome {
	text := "each"
	for _, b := range batches {
		text += fmt.Sprintf(" %d:%d", b.Transaction.ProducerID, len(b.Records))
	}
	outcomes := make([]Outcome, len(batches))
	for i := range outcomes {
		outcomes[i].Err = f.wait(&call{text: text, ctx: ctx})
	}
	return outcomes
}

func (f *fixture) LastIndex(int32, segment.Term) (segment.Index, error) { return 0, nil }

func (f *fixture) InTransaction(int32, segment.Term, int64, int16) (bool, error) { return false, nil }

func (f *fixture) Replay(ctx context.Context, partition int32, term segment.Term, each func(segment.Header, segment.Record) error) error {
	return f.wait(&call{text: fmt.Sprintf("replay %d/%d", partition, term), ctx: ctx, each: each})
}

// wait ignores the call's context, so that a test can let a call succeed after it was canceled.
func (f *fixture) wait(c *call) error {
	c.result = make(chan error)
	f.calls <- c
	select {
	case err := <-c.result:
		return err
	case <-f.over:
		return context.Canceled
	}
}

// expect returns the only new call of the Store.
func (f *fixture) expect(text string) *call {
	f.t.Helper()
	synctest.Wait()
	if len(f.calls) != 1 {
		f.t.Fatalf("%d new calls of the store, want only %q", len(f.calls), text)
	}
	c := <-f.calls
	if c.text != text {
		f.t.Fatalf("the store got %q, want %q", c.text, text)
	}
	return c
}

// expectNoCall checks that the Store gets no call for a time.
func (f *fixture) expectNoCall(d time.Duration) {
	f.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if len(f.calls) > 0 {
		f.t.Fatalf("the store got %q", (<-f.calls).text)
	}
}

// deliver replays a record of producer 7.
func (c *call) deliver(value string) error {
	return c.each(segment.Header{ProducerID: 7}, record(value))
}

func (c *call) end(err error) {
	c.result <- err
	synctest.Wait()
}

func record(value string) segment.Record {
	return segment.Record{Key: []byte(value), Value: []byte(value)}
}

func (f *fixture) note(format string, args ...any) { f.events <- fmt.Sprintf(format, args...) }

// saw checks all events since its last call.
func (f *fixture) saw(want ...string) {
	f.t.Helper()
	synctest.Wait()
	var got []string
	for len(f.events) > 0 {
		got = append(got, <-f.events)
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("events %q, want %q", got, want)
	}
}

// with calls do with the locked table of the key "".
func (f *fixture) with(do func(*table)) {
	f.t.Helper()
	m, code := f.Lock("")
	if code != 0 {
		f.t.Fatal(kerr.ErrorForCode(code))
	}
	defer m.Unlock()
	do(m)
}

// put queues one write for each value, whose size is its length.
func (f *fixture) put(values ...string) {
	f.t.Helper()
	f.with(func(m *table) {
		for _, v := range values {
			m.Enqueue(&Write{
				Size:    len(v),
				Records: func() []segment.Record { return []segment.Record{record(v)} },
				Done: func(err error) {
					if err == nil {
						m.values = append(m.values, v)
					}
					f.note("%s: %s", v, errName(err))
				},
			})
		}
	})
	synctest.Wait()
}

// reads checks what a request for a key gets: the table's values, or the name of an error code.
func (f *fixture) reads(key, want string) {
	f.t.Helper()
	var got string
	if m, code := f.Lock(key); code != 0 {
		got = kerr.TypedErrorForCode(code).Message
	} else {
		got = strings.Join(m.values, " ")
		m.Unlock()
	}
	if got != want {
		f.t.Fatalf("key %q reads %q, want %q", key, got, want)
	}
}

func errName(err error) string {
	switch err {
	case nil:
		return "ok"
	case ErrNotCoordinator:
		return "not coordinator"
	case ErrRejected:
		return "rejected"
	case ErrUnknownOutcome:
		return "unknown"
	}
	return err.Error()
}

const (
	loadInProgress = "COORDINATOR_LOAD_IN_PROGRESS"
	notCoordinator = "NOT_COORDINATOR"
)
