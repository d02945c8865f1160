package client_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
)

// filledTopic makes a topic with records of 10,000 keys, whose values compress to about a half.
func filledTopic(b *testing.B, partitions, records, size int) (*client.Client, string) {
	c, err := client.Open(b.Context(), addresses)
	if err != nil {
		b.Fatal(err)
	}
	topic := fmt.Sprint("filled-", topicCount.Add(1))
	if err := c.Admin().Create(b.Context(), client.TopicSpec{Name: topic, Partitions: partitions}); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		c.Admin().Delete(context.Background(), topic)
		c.Close()
	})
	random, value := rand.New(rand.NewPCG(1, 1)), make([]byte, size)
	for range records {
		for i := range value {
			value[i] = "0123456789abcdef"[random.IntN(16)]
		}
		c.ProduceAsync(b.Context(), &client.Record{Topic: topic, Key: fmt.Append(nil, random.IntN(10_000)), Value: value}, nil)
	}
	if err := c.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	return c, topic
}

// stopwatch measures from the first record to the last, which leaves out joining and leaving.
type stopwatch struct {
	records int64
	seen    atomic.Int64
	begin   time.Time
	took    time.Duration
	stop    context.CancelFunc
}

func (w *stopwatch) count() {
	switch w.seen.Add(1) {
	case 1:
		w.begin = time.Now()
	case w.records:
		w.took = time.Since(w.begin)
		w.stop()
	}
}

func measureRead(b *testing.B, records int, read func(ctx context.Context, group string, count func()) error) time.Duration {
	runtime.GC()
	ctx, cancel := context.WithCancel(b.Context())
	w := &stopwatch{records: int64(records), stop: cancel}
	if err := read(ctx, fmt.Sprint("bench-", topicCount.Add(1)), w.count); err != nil {
		b.Fatal(err)
	}
	return w.took
}

// BenchmarkRunRatio reports the rate of a typed Run with the bytes codec and a handler that only
// counts, as a ratio to a loop over the polls of a franz-go group member.
func BenchmarkRunRatio(b *testing.B) {
	for _, shape := range []struct{ records, size int }{{2_000_000, 100}, {400_000, 1024}} {
		b.Run(fmt.Sprint(shape.size, "B"), func(b *testing.B) {
			c, topic := filledTopic(b, 6, shape.records, shape.size)
			typed := client.NewTopic(c, topic, client.Bytes(), nil)
			run := func(order client.RunOption) time.Duration {
				return measureRead(b, shape.records, func(ctx context.Context, group string, count func()) error {
					handler := typed.Handler(func(context.Context, *client.Message[[]byte]) error { count(); return nil })
					return c.Run(ctx, handler, client.Topics(topic), client.Group(group), order)
				})
			}
			var bare, byPartition, byKey time.Duration
			for b.Loop() {
				bare += measureRead(b, shape.records, func(ctx context.Context, group string, count func()) error {
					member, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
					if err != nil {
						return err
					}
					defer member.Close()
					for ctx.Err() == nil {
						member.PollFetches(ctx).EachRecord(func(*kgo.Record) { count() })
					}
					return nil
				})
				byPartition += run(nil)
				byKey += run(client.ByKey(64))
			}
			b.ReportMetric(float64(b.N*shape.records)/bare.Seconds(), "bare-records/s")
			b.ReportMetric(bare.Seconds()/byPartition.Seconds(), "run/bare")
			b.ReportMetric(bare.Seconds()/byKey.Seconds(), "bykey/bare")
		})
	}
}

// BenchmarkByKeyRatio reports the rate of 64 workers as a ratio to that of one, on one partition
// with a handler of 10 ms.
func BenchmarkByKeyRatio(b *testing.B) {
	const perWorker = 200
	c, topic := filledTopic(b, 1, 64*perWorker, 100)
	run := func(workers int) time.Duration {
		return measureRead(b, workers*perWorker, func(ctx context.Context, group string, count func()) error {
			return c.Run(ctx, func(context.Context, *client.Record) error {
				time.Sleep(10 * time.Millisecond)
				count()
				return nil
			}, client.Topics(topic), client.Group(group), client.ByKey(workers))
		})
	}
	var one, many time.Duration
	for b.Loop() {
		one, many = one+run(1), many+run(64)
	}
	b.ReportMetric(64*one.Seconds()/many.Seconds(), "64/1")
}
