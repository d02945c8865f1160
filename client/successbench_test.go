package client_test

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
)

// These benchmarks show what dead letters cost a program whose handler never fails. It only counts, so
// nothing hides that cost.

// BenchmarkSucceedingRun reports the time for a record without DeadLetter and with it.
func BenchmarkSucceedingRun(b *testing.B) {
	const records = 500_000
	c, topic := filledTopic(b, 6, records, 100)
	_, dead := filledTopic(b, 1, 0, 0)

	run := func(b *testing.B, options ...client.RunOption) time.Duration {
		return measureRead(b, records, func(ctx context.Context, group string, count func()) error {
			return c.Run(ctx, counting(count), append(options, client.Topics(topic), client.Group(group))...)
		})
	}
	compare := func(b *testing.B, order client.RunOption) {
		var without, with time.Duration
		for b.Loop() {
			without += run(b, order)
			with += run(b, order, client.DeadLetter(dead))
		}
		b.ReportMetric(float64(without.Nanoseconds())/float64(b.N*records), "plain-ns/record")
		b.ReportMetric(float64(with.Nanoseconds())/float64(b.N*records), "deadletter-ns/record")
	}

	b.Run("serial", func(b *testing.B) { compare(b, nil) })
	b.Run("bykey", func(b *testing.B) { compare(b, client.ByKey(64)) })
}

// BenchmarkSucceedingQueue reports the time for a record in a queue with the safe defaults.
func BenchmarkSucceedingQueue(b *testing.B) {
	const records = 100_000
	c, topic := filledTopic(b, 1, records, 100)

	var took time.Duration
	for b.Loop() {
		took += measureRead(b, records, func(ctx context.Context, group string, count func()) error {
			return c.RunQueue(ctx, counting(count), client.Topics(topic), client.Group(group), client.Concurrency(100))
		})
	}
	b.ReportMetric(float64(took.Nanoseconds())/float64(b.N*records), "ns/record")
}

func counting(count func()) client.Handler {
	return func(context.Context, *client.Record) error {
		count()
		return nil
	}
}
