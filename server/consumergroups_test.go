package server

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

// franz-go's consumers roll from the classic protocol to that of KIP-848 and back, across a killed
// broker. No partition has two owners, and each member continues where the last one has committed.
func TestGroupRollsBetweenProtocols(t *testing.T) {
	const partitions = 4
	config := testConfig(t)
	config.KafkaAddr = lastingAddress(t)
	config.Settings = map[string]string{"offsets.topic.num.partitions": "1", "group.initial.rebalance.delay.ms": "0"}
	b := openBroker(t, config)
	addrs := []string{b.KafkaAddr()}
	producer := apitest.NewClient(t, addrs, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createTopic1(t, producer, "t", partitions, 1)
	g := &rollingGroup{t: t, addrs: addrs, owners: map[int32]string{}, seen: map[string]int{}}

	rounds := 0
	settled := func(groupType string, members int) {
		t.Helper()
		apitest.Eventually(t, fmt.Sprintf("a %s group has %d members with partitions", groupType, members), func() bool {
			listed, err := (&kmsg.ListGroupsRequest{TypesFilter: []string{groupType}, StatesFilter: []string{"Stable"}}).RequestWith(t.Context(), producer)
			return err == nil && len(listed.Groups) == 1 && g.shared(partitions, members)
		})
		for p := range int32(partitions) {
			record := &kgo.Record{Topic: "t", Partition: p, Value: fmt.Append(nil, rounds, "/", p)}
			apitest.Succeeded(t, producer.ProduceSync(t.Context(), record).FirstErr())
		}
		rounds++
		apitest.Eventually(t, "the records are committed", func() bool {
			offsets, err := kadm.NewClient(producer).FetchOffsets(t.Context(), "g")
			committed := 0
			offsets.Each(func(o kadm.OffsetResponse) { committed += int(o.At) })
			return err == nil && committed == rounds*partitions
		})
	}

	stopOld := g.start("old", kgo.ConsumeTopics("t"))
	settled("classic", 1)
	stopNew := g.start("new", kgo.ConsumeTopics("^t$"), kgo.ConsumeRegex(), kgo.ServerSideBalancer())
	settled("consumer", 2)
	b.Kill()
	openBroker(t, config)
	stopOld()
	settled("consumer", 1)
	defer g.start("old again", kgo.ConsumeTopics("t"))()
	settled("consumer", 2)
	stopNew()
	settled("classic", 1)

	g.mu.Lock()
	defer g.mu.Unlock()
	for value, n := range g.seen {
		if n != 1 {
			t.Errorf("record %s was consumed %d times", value, n)
		}
	}
}

// rollingGroup records what the members of group g own and consume.
type rollingGroup struct {
	t     *testing.T
	addrs []string

	mu     sync.Mutex
	owners map[int32]string
	seen   map[string]int
}

// shared reports whether that many members own all partitions.
func (g *rollingGroup) shared(partitions, members int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	names := map[string]bool{}
	for _, name := range g.owners {
		names[name] = true
	}
	return len(g.owners) == partitions && len(names) == members
}

// start runs a member, which commits each record that it consumes.
func (g *rollingGroup) start(name string, opts ...kgo.Opt) (stop func()) {
	take := func(_ context.Context, _ *kgo.Client, assigned map[string][]int32) {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, p := range assigned["t"] {
			if other, owned := g.owners[p]; owned {
				g.t.Errorf("%s gets partition %d, which %s owns", name, p, other)
			}
			g.owners[p] = name
		}
	}
	give := func(_ context.Context, _ *kgo.Client, revoked map[string][]int32) {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, p := range revoked["t"] {
			delete(g.owners, p)
		}
	}
	c := apitest.NewClient(g.t, g.addrs, append(opts, kgo.ConsumerGroup("g"), kgo.AutoCommitMarks(),
		kgo.AutoCommitInterval(100*time.Millisecond), kgo.HeartbeatInterval(100*time.Millisecond), kgo.FetchMaxWait(50*time.Millisecond),
		kgo.OnPartitionsAssigned(take), kgo.OnPartitionsRevoked(give), kgo.OnPartitionsLost(give))...)
	var polling sync.WaitGroup
	polling.Go(func() {
		for fetches := (kgo.Fetches{}); !fetches.IsClientClosed(); fetches = c.PollFetches(context.Background()) {
			g.mu.Lock()
			fetches.EachRecord(func(r *kgo.Record) { g.seen[string(r.Value)]++ })
			g.mu.Unlock()
			c.MarkCommitRecords(fetches.Records()...)
		}
	})
	return func() {
		c.Close()
		polling.Wait()
	}
}
