package bench

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/timeutil"
)

var (
	joinBrokers = flag.String("brokers", "127.0.0.1:9092", "the cluster of BenchmarkJoin, of Millrace or Kafka")
	joinMembers = flag.Int("members", 100, "the size of BenchmarkJoin's group")
)

// BenchmarkJoin measures how long a member that joins a stable group of KIP-848 waits for a
// partition, which another member must give up. It needs a running cluster, such as make cluster.
func BenchmarkJoin(b *testing.B) {
	name := fmt.Sprintf("millrace-bench-%016x", rand.Uint64())
	partitions := 2 * *joinMembers
	seeds := kgo.SeedBrokers(strings.Split(*joinBrokers, ",")...)
	admin, err := kadm.NewOptClient(seeds)
	if err != nil {
		b.Fatal(err)
	}
	defer admin.Close()
	if _, err := admin.CreateTopic(b.Context(), int32(partitions), 1, nil, name); err != nil {
		b.Fatal(err)
	}
	defer admin.DeleteTopic(b.Context(), name)

	var owned, owners atomic.Int64
	// join adds a member, and returns a channel that is closed when it first has a partition.
	join := func() (*kgo.Client, chan struct{}) {
		assigned, has := make(chan struct{}), 0
		first := sync.OnceFunc(func() { close(assigned) })
		count := func(sign int) func(context.Context, *kgo.Client, map[string][]int32) {
			return func(_ context.Context, _ *kgo.Client, changed map[string][]int32) {
				before := has
				has += sign * len(changed[name])
				owned.Add(int64(has - before))
				owners.Add(int64(min(has, 1) - min(before, 1)))
				if has > 0 {
					first()
				}
			}
		}
		c, err := kgo.NewClient(seeds, kgo.ConsumeTopics(name), kgo.ConsumerGroup(name), kgo.ServerSideBalancer(),
			kgo.OnPartitionsAssigned(count(1)), kgo.OnPartitionsRevoked(count(-1)), kgo.OnPartitionsLost(count(-1)))
		if err != nil {
			b.Fatal(err)
		}
		return c, assigned
	}
	settle := func() {
		for deadline := time.Now().Add(5 * time.Minute); owned.Load() != int64(partitions) || owners.Load() != int64(*joinMembers); {
			if timeutil.Sleep(b.Context(), 10*time.Millisecond); time.Now().After(deadline) {
				b.Fatalf("%d members have %d of %d partitions", owners.Load(), owned.Load(), partitions)
			}
		}
	}
	began := time.Now()
	for range *joinMembers {
		c, _ := join()
		defer c.Close()
	}
	settle()
	formed := time.Since(began)

	var waits []time.Duration
	for b.Loop() {
		timeutil.Sleep(b.Context(), rand.N(time.Second)) // so that joins are not in step with the heartbeats
		began := time.Now()
		c, assigned := join()
		<-assigned
		waits = append(waits, time.Since(began))
		c.Close()
		settle()
	}
	slices.Sort(waits)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(formed.Seconds(), "s-to-form")
	b.ReportMetric(waits[len(waits)/2].Seconds(), "s-median")
	b.ReportMetric(waits[len(waits)-1].Seconds(), "s-max")
}
