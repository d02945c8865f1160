package scheduler_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/paired"
	"github.com/millrace/millrace/internal/testing/testbinary"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// bench is three broker processes with their default settings. Run with -benchtime 5x.
type bench struct {
	rig
	brokers *localcluster.Cluster
	keys    int
}

func startBench(b *testing.B) *bench {
	ports, err := localcluster.FreePorts(3)
	apitest.Must(b, err)
	c, err := localcluster.New(localcluster.Config{Binary: testbinary.Build(b), Dir: b.TempDir(), Ports: ports})
	apitest.Must(b, err)
	b.Cleanup(func() { c.Close(context.Background()) })
	apitest.Must(b, c.Start(b.Context()))
	r := rig{t: b, kafka: apitest.NewClient(b, c.Addrs(), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))}
	r.asks(apitest.CreateRequest("t", 1, 3), "")
	r.asks(apitest.CreateRequest("k", 1, 3, protocol.KeyedKey, "true"), "")
	r.asks(apitest.CreateRequest(schedule, 1, 3, protocol.ScheduleKey, "true"), "")
	return &bench{rig: r, brokers: c}
}

var events = sync.OnceValue(func() (text []byte) {
	for random := rand.New(rand.NewPCG(1, 1)); len(text) < 8<<20; {
		text = fmt.Appendf(text, `{"account":"%08x","kind":"deposit","currency":"EUR","cents":%d}`, random.Uint32(), random.IntN(1e5))
	}
	return text
})

// fill writes records with new keys, and returns how long that took.
func (c *bench) fill(topic string, n, size int, headers ...kgo.RecordHeader) time.Duration {
	return c.fillWith(topic, n, size, func() []kgo.RecordHeader { return headers })
}

func (c *bench) fillWith(topic string, n, size int, headers func() []kgo.RecordHeader) time.Duration {
	text, began, done := events(), time.Now(), kgo.AbortingFirstErrPromise(c.kafka)
	for range n {
		c.keys++
		c.kafka.Produce(c.t.Context(), &kgo.Record{Topic: topic, Key: fmt.Append(nil, "key-", c.keys), Value: text[c.keys*size%(len(text)-size):][:size], Headers: headers()}, done.Promise())
	}
	apitest.Must(c.t, done.Err())
	return time.Since(began)
}

func (c *bench) consume(topic string, from kgo.Offset, n int, each func(*kgo.Record)) time.Duration {
	began, reader := time.Now(), apitest.NewClient(c.t, c.brokers.Addrs(), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(from))
	defer reader.Close()
	for n > 0 {
		reader.PollFetches(c.t.Context()).EachRecord(func(r *kgo.Record) { n--; each(r) })
	}
	return time.Since(began)
}

func (c *bench) leader(topic string) int {
	listed, err := kadm.NewClient(c.kafka).ListTopics(c.t.Context(), topic)
	apitest.Must(c.t, err)
	return int(listed[topic].Partitions[0].Leader)
}

func (c *bench) restart(node int) {
	apitest.Must(c.t, cmp.Or(c.brokers.StartNode(node), c.brokers.WaitReady(c.t.Context(), node)))
}

func delay(millis string) kgo.RecordHeader {
	return kgo.RecordHeader{Key: protocol.HeaderDeliverAfter, Value: []byte(millis)}
}

func quantile(all []time.Duration, percent int) float64 {
	slices.Sort(all)
	return all[(len(all)-1)*percent/100].Seconds() * 1000
}

// BenchmarkKeyed reports speed as a share of that of writing to an ordinary topic.
func BenchmarkKeyed(b *testing.B) {
	c := startBench(b)
	topic, version, plain := c.topic("k"), int64(-1), paired.Times(300, func() { c.fill("t", 1, 100) })
	b.Run("append", func(b *testing.B) {
		paired.Run(b, paired.Times(300, func() {
			var err error
			version, err = topic.Append(b.Context(), version, &kgo.Record{Key: []byte("a"), Value: events()[:100]})
			apitest.Must(b, err)
		}), plain)
	})
	get := func(key func() string) func(*testing.B) {
		return func(b *testing.B) {
			paired.Run(b, paired.Times(300, func() {
				if r, err := topic.Get(b.Context(), []byte(key())); r == nil {
					b.Fatal(err)
				}
			}), plain)
		}
	}
	b.Run("get", get(func() string { return "a" }))
	first := c.keys + 1
	c.fill("k", 100_000, 100)
	b.Run("get-in-bulk", get(func() string { return fmt.Sprint("key-", first+rand.IntN(100_000)) }))
	for _, size := range []int{100, 1024} {
		b.Run(fmt.Sprint("bulk-", size), func(b *testing.B) {
			paired.Run(b, func() { c.fill("k", 50e6/size, size) }, func() { c.fill("t", 50e6/size, size) })
		})
	}
}

// BenchmarkRebuild compares the time from a start to the first read with that to consume.
func BenchmarkRebuild(b *testing.B) {
	c := startBench(b)
	c.asks(apitest.CreateRequest("alone", 1, 1, protocol.KeyedKey, "true"), "")
	c.fill("alone", 3e6, 100)
	var loads, reads []time.Duration
	for node := c.leader("alone"); b.Loop(); {
		apitest.Must(b, c.brokers.Stop(b.Context(), node))
		began := time.Now()
		c.restart(node)
		_, err := c.topic("alone").Get(b.Context(), []byte("a"))
		apitest.Must(b, err)
		loads = append(loads, time.Since(began))
		reads = append(reads, c.consume("alone", kgo.NewOffset().AtStart(), 3e6, func(*kgo.Record) {}))
	}
	b.ReportMetric(quantile(loads, 50), "load-ms")
	b.ReportMetric(quantile(reads, 50), "consume-ms")
}

// BenchmarkFailover reports the time from the kill of a leader to the next acknowledgment.
func BenchmarkFailover(b *testing.B) {
	c, gaps := startBench(b), map[string][]time.Duration{}
	c.fill("k", 1e6, 100)
	for b.Loop() {
		for _, topic := range []string{"t", "k"} {
			apitest.Must(b, exec.Command(testbinary.Build(b), "cluster", "health", "--exit-when-healthy", "-b", c.brokers.Addrs()[0]).Run())
			c.fill(topic, 1, 100)
			node := c.leader(topic)
			apitest.Must(b, c.brokers.Kill(node))
			gaps[topic] = append(gaps[topic], c.fill(topic, 1, 100))
			c.restart(node)
		}
	}
	b.ReportMetric(quantile(gaps["k"], 50), "keyed-ms")
	b.ReportMetric(quantile(gaps["t"], 50), "ordinary-ms")
}

// BenchmarkMillionDue compares delivering with producing.
func BenchmarkMillionDue(b *testing.B) {
	b.Run("in-order", func(b *testing.B) { millionDue(b, 1) })
	b.Run("shuffled", func(b *testing.B) { millionDue(b, 10_000) })
}

// millionDue spreads the due times over some milliseconds, which have passed when it resumes.
func millionDue(b *testing.B, spread int) {
	c := startBench(b)
	var produced, delivered []time.Duration
	for end := int64(2e6); b.Loop(); end += 2e6 {
		produced = append(produced, c.fill("t", 1e6, 100))
		c.asks(apitest.EditRequest(schedule, protocol.SchedulePausedKey+"=true"), "")
		c.fillWith(schedule, 1e6, 100, func() []kgo.RecordHeader { return []kgo.RecordHeader{delay(fmt.Sprint(rand.IntN(spread)))} })
		time.Sleep(time.Duration(spread) * time.Millisecond)
		began := time.Now()
		c.asks(apitest.EditRequest(schedule, protocol.SchedulePausedKey+"=false"), "")
		for ends := (kadm.ListedOffsets{}); ends["t"][0].Offset < end; time.Sleep(50 * time.Millisecond) {
			ends, _ = kadm.NewClient(c.kafka).ListEndOffsets(b.Context(), "t")
		}
		delivered = append(delivered, time.Since(began))
	}
	b.ReportMetric(quantile(delivered, 50), "deliver-ms")
	b.ReportMetric(quantile(produced, 50), "produce-ms")
}

// BenchmarkLateness reports, beside five million pending records, how long after its due time a
// consumer has a record, and how long a write waits for its acknowledgment.
func BenchmarkLateness(b *testing.B) {
	c := startBench(b)
	c.asks(apitest.CreateRequest("plain", 1, 3), "")
	c.fill(schedule, 5e6, 20, delay("86400000"))
	var late, writes []time.Duration
	for b.Loop() {
		var reader sync.WaitGroup
		reader.Go(func() {
			c.consume("t", kgo.NewOffset().At(int64(len(late))), 300, func(r *kgo.Record) {
				due, _ := strconv.ParseInt(string(r.Headers[0].Value), 10, 64)
				late = append(late, time.Since(time.UnixMilli(due)))
			})
		})
		for i, tick := 0, time.Tick(10*time.Millisecond); i < 300; i++ {
			due := fmt.Append(nil, (<-tick).UnixMilli()+200+rand.Int64N(100))
			writes = append(writes, c.fill("plain", 1, 100))
			c.fill(schedule, 1, 100, kgo.RecordHeader{Key: "due", Value: due}, kgo.RecordHeader{Key: protocol.HeaderDeliverAt, Value: due})
		}
		reader.Wait()
	}
	b.ReportMetric(quantile(late, 99), "late-p99-ms")
	b.ReportMetric(quantile(writes, 99), "write-p99-ms")
}
