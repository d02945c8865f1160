package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace/internal/timeutil"
)

// natsTarget drives NATS JetStream: one stream a partition, so that both
// systems spread the same records over the same number of replicated logs.
type natsTarget struct{ step }

func (t natsTarget) stream(p int) string { return fmt.Sprintf("%s-%d", t.Topic, p) }

func (t natsTarget) connect() (*nats.Conn, jetstream.JetStream, error) {
	nc, err := nats.Connect(strings.Join(t.Addrs, ","), nats.MaxReconnects(-1))
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(nc, jetstream.WithPublishAsyncMaxPending(t.Inflight))
	return nc, js, err
}

func (t natsTarget) setup(ctx context.Context) error {
	nc, js, err := t.connect()
	if err != nil {
		return err
	}
	defer nc.Close()
	for p := range t.Partitions {
		cfg := jetstream.StreamConfig{Name: t.stream(p), Subjects: []string{t.stream(p)}, Replicas: brokers, Storage: jetstream.FileStorage}
		err := retrySetup(ctx, func(ctx context.Context) error {
			_, err := js.CreateOrUpdateStream(ctx, cfg)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// retrySetup repeats a request until it succeeds. A cluster that has just started may refuse it, or
// never respond, so each attempt has a time-out of its own.
func retrySetup(ctx context.Context, request func(context.Context) error) error {
	const (
		attempts = 20
		timeout  = 5 * time.Second
		pause    = 500 * time.Millisecond
	)

	var err error
	for range attempts {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err = request(attempt)
		cancel()
		if err == nil {
			return nil
		}

		if !timeutil.Sleep(ctx, pause) {
			break
		}
	}
	return err
}

func (t natsTarget) produce(ctx context.Context, producer int, evs [][]byte, next func() bool, lat *latencies) (int64, error) {
	nc, js, err := t.connect()
	if err != nil {
		return 0, err
	}
	defer nc.Close()
	type pending struct {
		f     jetstream.PubAckFuture
		start time.Time
	}
	var sent, failed atomic.Int64
	// Each stream has a queue, so that a slow one does not delay the times of the others.
	queues := make([]chan pending, t.Partitions)
	var wg sync.WaitGroup
	for i := range queues {
		queues[i] = make(chan pending, min(t.Inflight, int(t.Records)/t.Producers/t.Partitions+1))
		wg.Go(func() {
			for p := range queues[i] {
				select {
				case <-p.f.Ok():
					sent.Add(1)
					lat.add(time.Since(p.start))
				case <-p.f.Err():
					failed.Add(1)
				}
			}
		})
	}
	closeQueues := func() {
		for _, q := range queues {
			close(q)
		}
	}
	subjects := make([]string, t.Partitions)
	for p := range subjects {
		subjects[p] = t.stream(p)
	}
	for i := 0; next(); i++ {
		start := time.Now()
		subject, value := subjects[(producer+i)%len(subjects)], stamp(evs[(producer+i)%len(evs)], t.Mode == e2e)
		if t.Inflight == 1 {
			if _, err := js.Publish(ctx, subject, value); err != nil {
				failed.Add(1)
				continue
			}
			sent.Add(1)
			lat.add(time.Since(start))
			continue
		}
		var f jetstream.PubAckFuture
		for {
			f, err = js.PublishAsync(subject, value)
			if !errors.Is(err, jetstream.ErrTooManyStalledMsgs) {
				break
			}
		}
		if err != nil {
			closeQueues()
			return sent.Load(), err
		}
		queues[(producer+i)%len(queues)] <- pending{f, start}
	}
	closeQueues()
	wg.Wait()
	if n := failed.Load(); n > 0 {
		return sent.Load(), fmt.Errorf("%d messages failed", n)
	}
	return sent.Load(), nil
}

func (t natsTarget) consume(ctx context.Context, want int64, each func(value []byte)) (int64, int64, error) {
	nc, js, err := t.connect()
	if err != nil {
		return 0, 0, err
	}
	defer nc.Close()
	var got, bytes atomic.Int64
	done := make(chan struct{})
	var once sync.Once
	policy := jetstream.DeliverAllPolicy
	if t.Mode == e2e {
		policy = jetstream.DeliverNewPolicy
	}
	for p := range t.Partitions {
		cons, err := js.OrderedConsumer(ctx, t.stream(p), jetstream.OrderedConsumerConfig{DeliverPolicy: policy})
		if err != nil {
			return 0, 0, err
		}
		cc, err := cons.Consume(func(m jetstream.Msg) {
			bytes.Add(int64(len(m.Data())))
			if each != nil {
				each(m.Data())
			}
			if got.Add(1) >= want {
				once.Do(func() { close(done) })
			}
		}, jetstream.PullMaxMessages(10000))
		if err != nil {
			return 0, 0, err
		}
		defer cc.Stop()
	}
	select {
	case <-done:
		return got.Load(), bytes.Load(), nil
	case <-ctx.Done():
		return got.Load(), bytes.Load(), fmt.Errorf("got %d of %d: %w", got.Load(), want, ctx.Err())
	}
}
