package outbox_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/outbox"
)

// inbox returns a consumer's inbox, and a handler that adds a row to the table effects before it
// calls then, unless that is nil.
func (f *fixture) inbox(consumer string, then func() error) (*outbox.Inbox, client.Handler) {
	inbox, err := outbox.NewInbox(f.db, f.dialect, consumer)
	f.must(err)
	f.must(inbox.CreateTables(f.Context()))
	f.exec(`CREATE TABLE IF NOT EXISTS effects (n INTEGER)`)
	return inbox, inbox.Handler(func(ctx context.Context, tx *sql.Tx, _ *client.Record) error {
		if _, err := tx.ExecContext(ctx, `INSERT INTO effects VALUES (1)`); err != nil || then == nil {
			return err
		}
		return then()
	})
}

func withID(id, topic string, offset int64) *client.Record {
	return &client.Record{Topic: topic, Offset: offset, Headers: []client.Header{{Key: outbox.HeaderID, Value: []byte(id)}}}
}

func inboxDropsRepeats(f *fixture) {
	_, billing := f.inbox("billing", nil)
	_, shipping := f.inbox("shipping", nil)
	long := strings.Repeat("\x00\xff", 5000)
	for _, step := range []struct {
		name    string
		handler client.Handler
		record  *client.Record
		effects int
	}{
		{"new id", billing, withID("1", "t", 0), 1},
		{"same id", billing, withID("1", "t", 7), 0},
		{"same id in another topic", billing, withID("1", "t.billing.retry.1", 0), 0},
		{"same id for another consumer", shipping, withID("1", "t", 0), 1},
		{"another id at the same offset", billing, withID("2", "t", 0), 1},
		{"long binary id", billing, withID(long, "t", 1), 1},
		{"long binary id again", billing, withID(long, "t", 2), 0},
		{"empty id", billing, withID("", "t", 3), 1},
		{"empty id at another offset", billing, withID("", "t", 4), 1},
		{"no id", billing, &client.Record{Topic: "t"}, 1},
		{"no id again", billing, &client.Record{Topic: "t"}, 0},
		{"another topic", billing, &client.Record{Topic: "u"}, 1},
		{"another partition", billing, &client.Record{Topic: "t", Partition: 1}, 1},
		{"same offset at another time", billing, &client.Record{Topic: "t", Timestamp: time.UnixMilli(1)}, 1},
		{"same offset with another value", billing, &client.Record{Topic: "t", Value: []byte("v")}, 1},
	} {
		before := f.count("effects")
		f.must(step.handler(f.Context(), step.record))
		if n := f.count("effects") - before; n != step.effects {
			f.Errorf("%s: %d effects, want %d", step.name, n, step.effects)
		}
	}
}

func inboxForgetsWhatFailed(f *fixture) {
	_, failing := f.inbox("billing", func() error { return client.Permanent(errors.New("declined")) })
	_, panicking := f.inbox("billing", func() error { panic("bug") })
	_, working := f.inbox("billing", nil)
	if err := failing(f.Context(), withID("1", "t", 0)); !client.IsPermanent(err) {
		f.Errorf("the handler's error became %v", err)
	}
	func() {
		defer func() { recover() }()
		f.Errorf("the panic became %v", panicking(f.Context(), withID("1", "t", 0)))
	}()
	if n := f.count("effects") + f.count("millrace_inbox"); n != 0 {
		f.Fatalf("failed attempts left %d rows", n)
	}
	f.must(working(f.Context(), withID("1", "t", 9)))
	if n := f.count("effects"); n != 1 {
		f.Errorf("%d effects, want 1", n)
	}
}

func inboxWithATypedTopic(f *fixture) {
	inbox, _ := f.inbox("billing", nil)
	topic := client.NewTopic(nil, "t", client.JSON[int](), nil)
	handler := outbox.TypedHandler(inbox, topic, func(ctx context.Context, tx *sql.Tx, m *client.Message[int]) error {
		_, err := tx.ExecContext(ctx, fmt.Sprintf(`INSERT INTO effects VALUES (%d)`, m.Value))
		return err
	})
	record := withID("1", "t", 0)
	record.Value = []byte("seven")
	if err := handler(f.Context(), record); !client.IsPermanent(err) || !errors.As(err, new(*client.DecodeError)) {
		f.Errorf("a record that cannot be decoded gave %v", err)
	}
	record.Value = []byte("7") // mended, and then repeated
	f.must(handler(f.Context(), record))
	f.must(handler(f.Context(), record))
	if n := f.count("effects WHERE n = 7"); n != 1 {
		f.Errorf("%d effects, want 1", n)
	}
	if inbox.Handler(nil) != nil || outbox.TypedHandler(inbox, topic, nil) != nil {
		f.Error("a nil function gives a handler that Run would accept")
	}
}

// Run passes a record that was written straight to a retry topic as one of the original topic, at
// an offset that another record had there.
func inboxUnderRun(f *fixture) {
	f.topic("t")
	f.topic("dead")
	var mended atomic.Bool
	_, handler := f.inbox("billing", nil)
	_, failing := f.inbox("billing", func() error { return errors.New("declined") })
	ctx, cancel := context.WithCancel(f.Context())
	ended := make(chan error)
	defer func() { cancel(); f.must(<-ended) }()
	go func() {
		ended <- f.c.Run(ctx, func(ctx context.Context, r *client.Record) error {
			if string(r.Key) == "b" && !mended.Load() {
				return failing(ctx, r)
			}
			return handler(ctx, r)
		}, client.Topics("t"), client.Group("billing"),
			client.Retry(client.Backoff{Attempts: 1}), client.RetryTopics(time.Millisecond), client.DeadLetter("dead"))
	}()
	f.must(f.c.Produce(ctx, events("t", "a0", "a1", "b1")...))
	f.await("the dead letter", func() bool { return len(f.read("dead")) == 1 })
	mended.Store(true)
	dead := f.read("dead")[0]
	f.must(f.c.Produce(ctx, &client.Record{Topic: client.RetryTopic("t", "billing", 1), Key: dead.Key, Value: dead.Value}))
	f.await("the redriven record", func() bool { return f.count("effects") == 3 })
}

func inboxWithConcurrentHandlers(f *fixture) {
	_, handler := f.inbox("billing", nil)
	var handlers sync.WaitGroup
	for range 4 {
		handlers.Go(func() {
			for i := range 20 {
				if err := handler(f.Context(), withID(fmt.Sprint(i), "t", 0)); err != nil {
					f.Error(err)
				}
			}
		})
	}
	handlers.Wait()
	if n := f.count("effects"); n != 20 {
		f.Errorf("%d effects, want 20", n)
	}
}

func inboxPrune(f *fixture) {
	inbox, billing := f.inbox("billing", nil)
	_, shipping := f.inbox("shipping", nil)
	tx := f.begin()
	for i := range 1100 { // more than one statement deletes
		_, err := inbox.Claim(f.Context(), tx, withID(fmt.Sprint(i), "t", 0))
		f.must(err)
	}
	f.must(tx.Commit())
	f.must(shipping(f.Context(), withID("1", "t", 0)))
	f.exec(`UPDATE millrace_inbox SET handled_ms = handled_ms - 7200000`)
	f.must(billing(f.Context(), withID("new", "t", 0)))

	_, err := inbox.Prune(f.Context(), 7)
	mentions(f.T, err, "7ns is less than 1s")
	if n, err := inbox.Prune(f.Context(), time.Hour); n != 1100 || err != nil || f.count("millrace_inbox") != 2 {
		f.Errorf("pruned %d, %v; %d are left, want 2", n, err, f.count("millrace_inbox"))
	}
}
