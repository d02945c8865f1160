package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/rules"
)

// testQueue is a topic of numbers with a queue of the same name.
type testQueue struct {
	t    *testing.T
	c    *client.Client
	name string
}

var noLog = client.WithLogger(slog.New(slog.DiscardHandler))

func newQueue(t *testing.T, records int, configs ...client.ConfigChange) testQueue {
	t.Parallel()
	c := open(t, noLog)
	q := testQueue{t, c, newTopic(t, c, 1)}
	numbers(t, c, q.name, records)
	q.check(c.Admin().AlterConfigs(limited(t), client.GroupResource(q.name), configs...))
	return q
}

func (q testQueue) check(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q testQueue) run(ctx context.Context, handler client.Handler, options ...client.RunOption) error {
	return q.c.RunQueue(ctx, handler, append(options, client.Topics(q.name), client.Group(q.name))...)
}

func (q testQueue) start(handler client.Handler, options ...client.RunOption) (stop func() error) {
	ctx, cancel := context.WithCancel(limited(q.t))
	result := make(chan error, 1)
	go func() { result <- q.run(ctx, handler, options...) }()
	return func() error { cancel(); return <-result }
}

func (q testQueue) reaches(want client.QueueFigures) {
	q.t.Helper()
	waitUntil(q.t, fmt.Sprintf("the queue has %+v", want), func() bool {
		ctx, cancel := context.WithTimeout(q.t.Context(), 3*time.Second)
		defer cancel()
		lags, err := q.c.Admin().Lag(ctx, q.name)
		return err == nil && len(lags[0].Partitions) > 0 && lags[0].Queue == want
	})
}

// firstDelivery is a handler that accepts, and fails the test if a record has come before.
func (q testQueue) firstDelivery(ctx context.Context, r *client.Record) error {
	if client.Attempt(ctx) != 1 || ctx.Err() != nil {
		q.t.Errorf("offset %d: delivery %d, context %v", r.Offset, client.Attempt(ctx), context.Cause(ctx))
	}
	return nil
}

func untilCancelled(ctx context.Context, _ *client.Record) error {
	<-ctx.Done()
	return client.Permanent(ctx.Err())
}

func TestQueueOutcomes(t *testing.T) {
	q := newQueue(t, 4)
	q.check(q.c.Admin().ConfigureQueue(limited(t), q.name, client.QueueSpec{DeliveryLimit: 3, DeadLetter: "dlq." + q.name}))
	var calls trail
	q.check(q.run(limited(t), func(ctx context.Context, r *client.Record) error {
		calls.note("%s/%d", r.Value, client.Attempt(ctx))
		defer func() { *r = client.Record{} }()
		if r.Offset == 3 && client.Attempt(ctx) == 1 {
			panic("once")
		}
		return []error{nil, errors.New("later"), client.Permanent(errors.New("never")), nil}[r.Offset]
	}, client.Concurrency(3), client.UntilEmpty()))
	if got := fmt.Sprint(slices.Sorted(slices.Values(calls.all()))); got != "[0/1 1/1 1/2 1/3 2/1 3/1 3/2]" {
		t.Error(got)
	}
	q.reaches(client.QueueFigures{Dead: 2})
	if dead := values(t, subscribe(t, q.c, client.Topics("dlq."+q.name), client.Until(client.End()))); len(dead) != 2 {
		t.Error(dead)
	}
}

func TestQueueWithNothingSetUp(t *testing.T) {
	q := newQueue(t, 3, client.SetConfig("share.delivery.count.limit", "1"))
	var log warnings
	q.c = open(t, client.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	producer, err := kgo.NewClient(kgo.SeedBrokers(q.c.Kgo().OptValue(kgo.SeedBrokers).([]string)...), kgo.TransactionalID(q.name))
	q.check(err)
	defer producer.Close()
	q.check(producer.BeginTransaction())
	q.check(producer.ProduceSync(limited(t), &kgo.Record{Topic: q.name}).FirstErr())
	q.check(producer.EndTransaction(limited(t), kgo.TryAbort))
	stop := q.start(func(context.Context, *client.Record) error { return errors.New("down") })
	q.reaches(client.QueueFigures{Dead: 3})
	q.check(stop())
	configs, err := q.c.Admin().Configs(limited(t), "dlq."+q.name)
	if configs["retention.ms"] != "-1" || !log.has("the record is dead; it goes to the dead-letter topic") {
		t.Errorf("retention.ms=%s (%v), and the log has: %s", configs["retention.ms"], err, &log.text)
	}
}

func TestQueueGoesOnBesideASlowRecord(t *testing.T) {
	q := newQueue(t, 300)
	stop := q.start(func(ctx context.Context, r *client.Record) error {
		if r.Offset == 0 {
			return untilCancelled(ctx, r)
		}
		return nil
	}, client.Concurrency(2), client.DrainTimeout(time.Millisecond))
	q.reaches(client.QueueFigures{InFlight: 1})
	q.check(stop())
	q.reaches(client.QueueFigures{Waiting: 1})
}

// The clock is a second queue, which may not renew, and loses a lock that it took later.
func TestQueueRenewsRunningAndWaitingRecords(t *testing.T) {
	short := client.SetConfig("share.record.lock.duration.ms", "3000")
	q := newQueue(t, 50, short)
	q.check(q.c.Admin().AlterConfigs(limited(t), client.GroupResource(q.name+".clock"), short, client.SetConfig("share.renew.acknowledge.enable", "false")))
	q.check(q.run(limited(t), func(ctx context.Context, r *client.Record) error {
		if r.Offset == 30 {
			if err := q.c.RunQueue(ctx, untilCancelled, client.Topics(q.name), client.Group(q.name+".clock"), client.StopAfter(1)); err != nil {
				t.Error(err)
			}
		}
		return q.firstDelivery(ctx, r)
	}, client.StopAfter(50)))
	q.reaches(client.QueueFigures{})
}

func TestQueueStopsWithoutLosingDeliveries(t *testing.T) {
	q := newQueue(t, 2000)
	q.check(q.run(limited(t), q.firstDelivery, client.Concurrency(10), client.StopAfter(25)))
	q.reaches(client.QueueFigures{Waiting: 1975})
	ctx, stop := context.WithCancel(limited(t))
	defer stop()
	q.check(q.run(ctx, func(ctx context.Context, r *client.Record) error {
		if r.Offset == 200 {
			stop()
		}
		return q.firstDelivery(ctx, r)
	}))
	q.check(q.run(limited(t), q.firstDelivery, client.UntilEmpty()))
	q.reaches(client.QueueFigures{})
}

func TestQueueCountsNoDeliveryOfRecordsFetchedAhead(t *testing.T) {
	q := newQueue(t, 3000, client.SetConfig("millrace.share.redelivery.backoff.ms", "600000"))
	ctx, stop := context.WithCancel(limited(t))
	defer stop()
	q.check(q.run(ctx, func(ctx context.Context, r *client.Record) error {
		if r.Offset < 500 {
			return nil
		}
		stop()
		return untilCancelled(ctx, r)
	}, client.DrainTimeout(time.Millisecond)))
	q.reaches(client.QueueFigures{Delayed: 1, Waiting: 2499})
	q.check(q.run(limited(t), q.firstDelivery, client.UntilEmpty()))
}

func TestQueueSkipsNothingOfARecreatedTopic(t *testing.T) {
	q := newQueue(t, 1)
	outer := limited(t)
	err := q.run(outer, func(context.Context, *client.Record) error {
		return errors.Join(q.c.Admin().Delete(outer, q.name), q.c.Admin().Create(outer, client.TopicSpec{Name: q.name}))
	}, client.DrainTimeout(time.Minute))
	if !errors.Is(err, client.ErrUnknownTopic) && !strings.Contains(fmt.Sprint(err), "created again") {
		t.Fatal(err)
	}
	numbers(t, open(t), q.name, 3)
	q.check(q.run(limited(t), q.firstDelivery, client.StopAfter(3)))
}

func TestQueueStart(t *testing.T) {
	q := newQueue(t, 3, client.SetConfig("share.auto.offset.reset", "latest"))
	stop := q.start(untilCancelled)
	q.reaches(client.QueueFigures{})
	numbers(t, q.c, q.name, 2)
	q.reaches(client.QueueFigures{InFlight: 1, Waiting: 1})

	// Without that key, a topic is read from its start even if the queue has workers already.
	q.check(q.c.Admin().AlterConfigs(limited(t), client.GroupResource(q.name), client.DeleteConfig("share.auto.offset.reset")))
	other := newTopic(t, q.c, 2)
	numbers(t, q.c, other, 3)
	q.check(q.c.RunQueue(limited(t), q.firstDelivery, client.Topics(other), client.Group(q.name), client.StopAfter(3)))

	q.check(q.c.Close())
	if err := stop(); !errors.Is(err, client.ErrClosed) {
		t.Error(err)
	}
}

func TestQueueMistakes(t *testing.T) {
	q := newQueue(t, 1)
	err := q.c.RunQueue(limited(t), nil, client.Concurrency(0), client.ByKey(2), client.DeadLetter("d"), client.StopAfter(0))
	for _, want := range []string{"use Topics", "use Group", "handler is nil", "Concurrency(0)", "use Concurrency", "ConfigureQueue", "StopAfter(0)"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("no %q in: %v", want, err)
		}
	}
	if err := q.c.Run(limited(t), q.firstDelivery, client.Topics(q.name), client.Concurrency(2)); !strings.Contains(fmt.Sprint(err), "RunQueue") {
		t.Error(err)
	}
	err = q.run(limited(t), func(ctx context.Context, _ *client.Record) error { return q.c.Admin().Delete(ctx, q.name) })
	if !errors.Is(err, client.ErrUnknownTopic) {
		t.Error(err)
	}
}

func TestQueueRights(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Secure())
	q := testQueue{t: t, c: cluster.Client()}
	q.name = newTopic(t, q.c, 1)
	other := newTopic(t, q.c, 1)
	numbers(t, q.c, q.name, 1)
	q.c = cluster.Client(cluster.CreateUser("worker", millracetest.Consumes(q.name, q.name), millracetest.Produces(other)).Login())
	q.check(q.run(limited(t), q.firstDelivery, client.StopAfter(1)))
	for want, names := range map[string][2]string{"Read on group": {q.name, other}, "Read on topic": {other, q.name}} {
		err := q.c.RunQueue(limited(t), q.firstDelivery, client.Topics(names[0]), client.Group(names[1]))
		if !errors.Is(err, client.ErrDenied) || !strings.Contains(err.Error(), "User:worker lacks "+want) {
			t.Errorf("want %s: %v", want, err)
		}
	}
}

func TestQueueOutlivesALeader(t *testing.T) {
	t.Parallel()
	const records = 90
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	q := testQueue{t: t, c: cluster.Client(noLog)}
	q.name = newTopic(t, q.c, 3)
	for i := range records {
		q.check(q.c.Produce(limited(t), &client.Record{Topic: q.name, Key: fmt.Append(nil, i)}))
	}
	var handled sync.Map
	var count atomic.Int64
	var stuck atomic.Bool
	stop := q.start(func(ctx context.Context, r *client.Record) error {
		if r.Partition == 0 && !stuck.Swap(true) {
			return untilCancelled(ctx, r)
		}
		if _, again := handled.LoadOrStore(string(r.Key), true); !again {
			count.Add(1)
		}
		return nil
	})
	waitUntil(t, "a record of partition 0 is in flight", stuck.Load)
	cluster.Kill(cluster.Leader(q.name, 0))
	waitUntil(t, "all records are handled", func() bool { return count.Load() == records })
	q.reaches(client.QueueFigures{})
	q.check(stop())
}

// BenchmarkQueue has a handler of 10 ms on one partition.
func BenchmarkQueue(b *testing.B) {
	for _, concurrency := range []int{1, 100} {
		b.Run(fmt.Sprint(concurrency), func(b *testing.B) {
			records := 400 * concurrency
			c, topic := filledTopic(b, 1, records, 100)
			for b.Loop() {
				err := c.RunQueue(b.Context(), func(context.Context, *client.Record) error { time.Sleep(10 * time.Millisecond); return nil },
					client.Topics(topic), client.Group(fmt.Sprint(topic, topicCount.Add(1))), client.Concurrency(concurrency), client.StopAfter(int64(records)))
				if err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.N*records)/b.Elapsed().Seconds(), "records/s")
		})
	}
}

func TestQueuePutsHandlersErrorsIntoDeadLetters(t *testing.T) {
	q := newQueue(t, 4)
	q.check(q.c.Admin().ConfigureQueue(limited(t), q.name, client.QueueSpec{DeliveryLimit: 2, DeadLetter: "dlq." + q.name}))
	q.check(q.run(limited(t), func(ctx context.Context, r *client.Record) error {
		switch r.Offset {
		case 0:
			return client.Permanent(errors.New(strings.Repeat("x", 2000)))
		case 1:
			panic("no address")
		}
		return fmt.Errorf("record %d fails in delivery %d", r.Offset, client.Attempt(ctx))
	}, client.Concurrency(4), client.UntilEmpty()))
	q.reaches(client.QueueFigures{Dead: 4})

	got := map[string]string{}
	for letter, err := range subscribe(t, q.c, client.Topics("dlq."+q.name), client.Until(client.End())).Records(limited(t)) {
		q.check(err)
		got[string(letter.Value)] = rules.LetterHeader(letter, client.HeaderErrorMessage)
	}
	want := map[string]string{"0": strings.Repeat("x", 1024), "1": "panic: no address", "2": "record 2 fails in delivery 2", "3": "record 3 fails in delivery 2"}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQueueEndsAtUnhandledAndCountsNoDelivery(t *testing.T) {
	q := newQueue(t, 1000, client.SetConfig("millrace.share.redelivery.backoff.ms", "600000"))
	broken := errors.New("no such program")
	err := q.run(limited(t), func(_ context.Context, r *client.Record) error {
		if r.Offset < 500 {
			return nil
		}
		if r.Offset > 500 {
			t.Errorf("a handler has started for offset %d", r.Offset)
		}
		return client.Unhandled(broken)
	})
	if !errors.Is(err, broken) {
		t.Errorf("got %v", err)
	}

	q.reaches(client.QueueFigures{Waiting: 500})
	q.check(q.run(limited(t), q.firstDelivery, client.UntilEmpty()))
}
