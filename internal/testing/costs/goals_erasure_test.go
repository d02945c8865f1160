//go:build costs && linux

package costs

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/erasetest"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/segment/vfs"
)

var erasedFlag = flag.Int("erased", million, "the records of each topic in TestErasureGoals")

const (
	// Of each thousand records, the first few have the keys frequent-0, frequent-1 and so on. All others have their own.
	frequentKeys = 20
	// erasureRounds is how often a pair of erasures is measured. The lowest figures count.
	erasureRounds = 3
	manyKeys      = 10_000
)

// TestErasureGoals measures the goals of erasures on one broker, and fails where one is missed.
func TestErasureGoals(t *testing.T) {
	g := &erasureGoals{rig: newGoalRig(t, "-c", "log.cleaner.backoff.ms=200", "-c", "millrace.cleaner.horizon.interval.ms=200")}
	g.client = connect(t, g.cluster)
	defer g.client.Close()

	// This comes first, since it needs a cluster without any order.
	t.Run("a topic without orders", g.topicWithoutOrders)

	g.writeCustomers(t, "customers")
	t.Run("segments", g.rewrittenSegments)
	t.Run("beside compaction", g.besideCompaction)
	t.Run("many keys", g.manyKeysBesideOne)
	t.Run("producers", g.producersDuringErasure)
}

// erasureGoals has what the measurements share.
type erasureGoals struct {
	*rig
	client *kgo.Client
	// erasedFrequent counts the frequent keys that the customers have lost.
	erasedFrequent int
}

func customerKey(number int) string {
	if number%1000 < frequentKeys {
		return fmt.Sprint("frequent-", number%1000)
	}
	return fmt.Sprint("customer-", number)
}

// nextFrequent returns a key that each segment of the customers still has.
func (g *erasureGoals) nextFrequent(t *testing.T) string {
	if g.erasedFrequent == frequentKeys {
		t.Fatal("no frequent key is left")
	}
	g.erasedFrequent++
	return customerKey(g.erasedFrequent - 1)
}

func (g *erasureGoals) set(t *testing.T, topic, key, value string) {
	results, err := kadm.NewClient(g.client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	must(t, err)
	must(t, results[0].Err)
}

// writeCustomers writes a topic with one partition, and seals its last segment.
func (g *erasureGoals) writeCustomers(t *testing.T, topic string) {
	createTopic(t, g.cluster, topic, 1)
	g.set(t, topic, "segment.bytes", strconv.Itoa(4<<20))

	producer := connect(t, g.cluster, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(128<<10))
	defer producer.Close()

	values := makeOrders(10_000, 200)
	results := kgo.AbortingFirstErrPromise(producer)
	for i := range *erasedFlag {
		producer.Produce(t.Context(), &kgo.Record{Topic: topic, Key: []byte(customerKey(i)), Value: values[i%len(values)]}, results.Promise())
	}
	must(t, results.Err())
	must(t, erasetest.Erase(t.Context(), g.client, topic, "nobody"))
}

// watchSegments returns how many sealed segments a topic has, and a function that counts those which are replaced by now.
func (g *erasureGoals) watchSegments(t *testing.T, topic string) (sealed int, countReplaced func() int) {
	paths := stage.SegmentsOf(vfs.OS(), g.cluster.DataDir(1), topic, 0)
	paths = paths[:len(paths)-1]

	// While a file is open, no other gets its inode.
	before := map[string]os.FileInfo{}
	for _, path := range paths {
		file, err := os.Open(path)
		must(t, err)
		t.Cleanup(func() { file.Close() })

		before[path], err = file.Stat()
		must(t, err)
	}

	return len(paths), func() (replaced int) {
		for path, old := range before {
			if now, err := os.Stat(path); err != nil || !os.SameFile(old, now) {
				replaced++
			}
		}
		return replaced
	}
}

// erase measures the broker from an order for the customers until it is clean.
func (g *erasureGoals) erase(t *testing.T, keys ...string) Sample {
	return g.do(t, func(t *turn) {
		t.measure(func() { must(t.T, erasetest.Erase(t.ctx, g.client, "customers", keys...)) }, g.cluster)
	})
}

// topicWithoutOrders compares the allocations of writes and changes of the metadata, before and after another topic has got orders.
func (g *erasureGoals) topicWithoutOrders(t *testing.T) {
	const orders, changes = 100, 300

	createTopic(t, g.cluster, "bystander", manyPartitions)
	createTopic(t, g.cluster, "ordered", 1)

	work := func(t *turn) {
		t.measure(func() {
			for i := range changes {
				g.set(t.T, "bystander", "max.message.bytes", strconv.Itoa(million+i))
				must(t.T, g.client.ProduceSync(t.ctx, &kgo.Record{Topic: "bystander", Key: []byte(customerKey(i))}).FirstErr())
			}
		}, g.cluster)
	}

	g.do(t, work) // The first writes open the partitions' files.
	before := g.do(t, work)

	for range orders {
		_, err := erasetest.Order(t.Context(), g.client, "ordered", "nobody")
		must(t, err)
	}
	must(t, erasetest.Erase(t.Context(), g.client, "ordered", "nobody"))
	after := g.do(t, work)

	show("processor time, to that without any order", after[BrokerProcessor]/before[BrokerProcessor])
	atMost(t, "allocations, to those without any order", after[BrokerAllocations]/before[BrokerAllocations], allowedGrowth)
}

func (g *erasureGoals) rewrittenSegments(t *testing.T) {
	sealed, countReplaced := g.watchSegments(t, "customers")
	g.erase(t, customerKey(*erasedFlag/2+frequentKeys))

	show("segments", float64(sealed))
	if replaced := countReplaced(); replaced != 1 {
		t.Errorf("the erasure of one record has written %d segments", replaced)
	}
}

// besideCompaction has both rewrite all segments of the same records.
func (g *erasureGoals) besideCompaction(t *testing.T) {
	g.writeCustomers(t, "compacted")
	sealed, countReplaced := g.watchSegments(t, "compacted")

	compacting := g.do(t, func(t *turn) {
		t.measure(func() {
			g.set(t.T, "compacted", "cleanup.policy", "compact")
			until(t.T, "the compaction", func() bool { return countReplaced() == sealed })
		}, g.cluster)
	})
	erasing := g.erase(t, g.nextFrequent(t))

	show("records a second", float64(*erasedFlag)/erasing[Seconds])
	show("share of compaction's rate, by the clock", compacting[Seconds]/erasing[Seconds])
	atLeast(t, "share of compaction's rate, by processor time", compacting[BrokerProcessor]/erasing[BrokerProcessor], 0.8)
}

// manyKeysBesideOne compares erasures that rewrite the same batches, since the further keys are of nobody. Each key that
// is found adds the rewriting of its batch, whichever order has it.
func (g *erasureGoals) manyKeysBesideOne(t *testing.T) {
	var others []string
	for i := range manyKeys - 1 {
		others = append(others, fmt.Sprint("nobody-", i))
	}

	var one, many []float64
	for range erasureRounds {
		one = append(one, g.erase(t, g.nextFrequent(t))[BrokerProcessor])
		many = append(many, g.erase(t, append(others, g.nextFrequent(t))...)[BrokerProcessor])
	}
	atMost(t, "processor time of 10,000 keys, to that of one", slices.Min(many)/slices.Min(one), 1.2)
}

func (g *erasureGoals) producersDuringErasure(t *testing.T) {
	var quiet, erasing []float64
	for range erasureRounds {
		var took time.Duration
		erasing = append(erasing, g.produceDuring(t, func() {
			began := time.Now()
			must(t, erasetest.Erase(t.Context(), g.client, "customers", g.nextFrequent(t)))
			took = time.Since(began)
		})...)
		quiet = append(quiet, g.produceDuring(t, func() { time.Sleep(took) })...)
	}

	p99 := func(millis []float64) float64 { return slices.Sorted(slices.Values(millis))[len(millis)*99/100] }
	show("p99 without an erasure, ms", p99(quiet))
	atMost(t, "p99 during an erasure, to that without", p99(erasing)/p99(quiet), 2)
}

// produceDuring returns the milliseconds of each write to the customers during some work.
func (g *erasureGoals) produceDuring(t *testing.T, work func()) []float64 {
	producer := connect(t, g.cluster, kgo.ProducerLinger(0))
	defer producer.Close()

	write := func() error {
		return producer.ProduceSync(t.Context(), &kgo.Record{Topic: "customers", Key: []byte("new"), Value: []byte("v")}).FirstErr()
	}
	must(t, write())

	working, stop := context.WithCancel(t.Context())
	defer stop()

	result := make(chan []float64, 1)
	go func() {
		var millis []float64
		for working.Err() == nil {
			began := time.Now()
			if err := write(); err != nil {
				t.Error(err)
			}
			millis = append(millis, time.Since(began).Seconds()*1000)
			time.Sleep(time.Millisecond)
		}
		result <- millis
	}()

	work()
	stop()
	return <-result
}
