// Package queuebench measures share groups on running clusters, Kafka's too, with franz-go's default
// settings. Each worker is a client of its own, and all read one partition with three replicas.
package queuebench

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/benchdata"
	"github.com/millrace/millrace/internal/testing/lab/command"
	"github.com/millrace/millrace/internal/timeutil"
)

// Command is the subcommand.
var Command = command.Command{
	Name: "queues", Summary: "measure the records a second that the workers of a share group finish",
	Operands: "BROKER...", Setup: setup,
}

type load struct {
	records, size, workers, delayed int
	handler, limit, maxWait         time.Duration
}

func setup(flags *flag.FlagSet) command.Run {
	var l load
	flags.IntVar(&l.records, "records", 500_000, "how many records wait in the queue")
	flags.IntVar(&l.size, "size", 1024, "the bytes of a record")
	flags.IntVar(&l.workers, "workers", 1, "the number of workers")
	flags.IntVar(&l.delayed, "delayed", 0, "how many earlier records wait for a retry meanwhile (not on Kafka)")
	flags.DurationVar(&l.handler, "handler", 0, "how long a record takes")
	flags.DurationVar(&l.limit, "limit", 10*time.Second, "when to stop, if records are left")
	flags.DurationVar(&l.maxWait, "max-wait", 500*time.Millisecond, "the long poll of a fetch")
	rounds := flags.Int("rounds", 3, "how often each cluster is measured, in turn")
	return func(ctx context.Context) error {
		if flags.NArg() == 0 || min(*rounds, l.records, l.size, l.workers) < 1 {
			return errors.New("name one broker of each cluster, and at least one round, record, byte and worker")
		}
		for _, broker := range slices.Repeat(flags.Args(), *rounds) {
			rate, err := l.run(ctx, broker)
			if err != nil {
				return fmt.Errorf("%s: %w", broker, err)
			}
			fmt.Printf("%-22s %9.0f records/s\n", broker, rate)
		}
		return nil
	}
}

// run measures on a new topic and group, which share a name.
func (l load) run(ctx context.Context, broker string) (rate float64, err error) {
	name := "queuebench-" + rand.Text()
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(name))
	if err != nil {
		return 0, err
	}
	defer producer.Close()
	cluster := kadm.NewClient(producer)
	if _, err := cluster.CreateTopic(ctx, 1, 3, nil, name); err != nil {
		return 0, err
	}
	defer func() { // the result stands even if something is left behind
		_, _ = cluster.DeleteGroup(context.WithoutCancel(ctx), name)
		_, _ = cluster.DeleteTopic(context.WithoutCancel(ctx), name)
	}()
	if err := l.configure(ctx, producer, name); err != nil {
		return 0, err
	}
	workers := make([]*kgo.Client, l.workers)
	var failed atomic.Int64
	for i := range workers {
		if workers[i], err = kgo.NewClient(kgo.SeedBrokers(broker), kgo.ShareGroup(name), kgo.ConsumeTopics(name), kgo.FetchMaxWait(l.maxWait),
			kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
				if !results.Ok() {
					failed.Add(1)
				}
			})); err != nil {
			return 0, err
		}
	}
	defer each(workers, (*kgo.Client).Close)
	if err := l.awaitAssignments(ctx, producer, name); err != nil {
		return 0, err
	}
	if l.delayed > 0 {
		first := l
		first.records, first.handler, first.limit = 2*l.delayed, 0, time.Hour
		if _, err := first.measure(ctx, producer, workers); err != nil {
			return 0, err
		}
	}
	if rate, err = l.measure(ctx, producer, workers); err == nil && failed.Load() > 0 {
		err = fmt.Errorf("%d acknowledgments have failed", failed.Load())
	}
	return rate, err
}

func (l load) configure(ctx context.Context, c *kgo.Client, group string) error {
	edits := []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}}
	if l.delayed > 0 {
		edits = append(edits, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "millrace.share.redelivery.backoff.ms", Value: new("3600000")})
	}
	response, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, Configs: edits}}}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.Resources[0].ErrorCode)
}

// awaitAssignments keeps the seconds that Kafka takes to assign out of the measurement.
func (l load) awaitAssignments(ctx context.Context, c *kgo.Client, group string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	idle := func(m kmsg.ShareGroupDescribeResponseGroupMember) bool { return len(m.Assignment.TopicPartitions) == 0 }
	for timeutil.Sleep(ctx, 250*time.Millisecond) {
		response, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}}).RequestWith(ctx, c)
		if err == nil && len(response.Groups[0].Members) == l.workers && !slices.ContainsFunc(response.Groups[0].Members, idle) {
			return nil
		}
	}
	return errors.New("not all workers were assigned the partition")
}

// measure fills the queue, and then times the workers until their acknowledgments are confirmed.
func (l load) measure(ctx context.Context, producer *kgo.Client, workers []*kgo.Client) (float64, error) {
	corpus := benchdata.Orders(l.size, 16<<20)
	produced := kgo.AbortingFirstErrPromise(producer)
	for i := range l.records {
		producer.Produce(ctx, &kgo.Record{Value: corpus[i%len(corpus)]}, produced.Promise())
	}
	if err := produced.Err(); err != nil {
		return 0, err
	}
	working, stop := context.WithTimeout(ctx, l.limit)
	defer stop()
	var done atomic.Int64
	began := time.Now()
	each(workers, func(w *kgo.Client) {
		for working.Err() == nil {
			for r := range w.PollFetches(working).RecordsAll() {
				if l.handler > 0 && !timeutil.Sleep(working, l.handler) {
					break
				}
				if r.Offset < 2*int64(l.delayed) && r.Offset%2 == 0 {
					r.Ack(kgo.AckRelease)
				}
				if done.Add(1) == int64(l.records) {
					stop()
				}
			}
		}
		w.MarkAcks(kgo.AckAccept)
		_ = w.FlushAcks(ctx) // the callback counts failures
	})
	return float64(done.Load()) / time.Since(began).Seconds(), ctx.Err()
}

func each(workers []*kgo.Client, do func(*kgo.Client)) {
	var all sync.WaitGroup
	for _, w := range workers {
		all.Go(func() { do(w) })
	}
	all.Wait()
}
