package idle

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/timeutil"
)

const (
	busyTopic      = "work"
	busyPartitions = 30
	// writePause is the pause between two records of a busy partition, and between a client's retries.
	writePause = 100 * time.Millisecond
)

// connect returns a client that retries soon, so that it measures the brokers and not its backoff.
func connect(addrs []string) (*kgo.Client, error) {
	return kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(writePause), kgo.RetryBackoffFn(func(int) time.Duration { return writePause }))
}

// writeAll writes a record to each partition of a topic, with a new client.
func writeAll(ctx context.Context, addrs []string, name string, partitions int) error {
	client, err := connect(addrs)
	if err != nil {
		return err
	}
	defer client.Close()

	records := make([]*kgo.Record, partitions)
	for i := range records {
		records[i] = &kgo.Record{Topic: name, Partition: int32(i)}
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// writers keep the partitions of busyTopic busy.
type writers struct {
	client  *kgo.Client
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	offered [busyPartitions]time.Time // when each partition's last acknowledged record was offered
	slowest time.Duration
}

// startWriters creates busyTopic, and writes to it until stop is called.
func startWriters(ctx context.Context, addrs []string) (*writers, error) {
	client, err := connect(addrs)
	if err != nil {
		return nil, err
	}
	if _, err := kadm.NewClient(client).CreateTopic(ctx, busyPartitions, replicas, nil, busyTopic); err != nil {
		client.Close()
		return nil, fmt.Errorf("create the busy topic: %w", err)
	}

	w := &writers{client: client}
	ctx, w.cancel = context.WithCancel(ctx)
	for partition := range int32(busyPartitions) {
		w.running.Go(func() { w.run(ctx, partition) })
	}
	return w, nil
}

func (w *writers) stop() {
	w.cancel()
	w.client.Close()
	w.running.Wait()
}

// run writes to a partition. A record that fails is offered again, and its wait goes on.
func (w *writers) run(ctx context.Context, partition int32) {
	for timeutil.Sleep(ctx, writePause) {
		offered := time.Now()
		for w.client.ProduceSync(ctx, &kgo.Record{Topic: busyTopic, Partition: partition}).FirstErr() != nil {
			if !timeutil.Sleep(ctx, writePause) {
				return
			}
		}

		w.mu.Lock()
		w.offered[partition] = offered
		w.slowest = max(w.slowest, time.Since(offered))
		w.mu.Unlock()
	}
}

// longestWait waits until each partition has taken a new record. It returns the longest time that a
// record has taken since its last call.
func (w *writers) longestWait(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	for timeutil.Sleep(ctx, writePause/10) {
		if slowest, done := w.takeSlowest(began); done {
			return slowest, nil
		}
	}
	return 0, fmt.Errorf("wait for the busy partitions: %w", ctx.Err())
}

// takeSlowest returns and resets the longest wait, if all partitions have taken a record since then.
func (w *writers) takeSlowest(since time.Time) (slowest time.Duration, done bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.ContainsFunc(w.offered[:], since.After) {
		return 0, false
	}
	slowest, w.slowest = w.slowest, 0
	return slowest, true
}
