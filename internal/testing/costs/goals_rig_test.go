//go:build costs && linux

package costs

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/costs/probe"
	"github.com/millrace/millrace/internal/testing/kafkajars"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

// The sales of a topic have so many keys and countries, and their timestamps span an hour.
const (
	shops     = 100
	countries = 40
)

// newGoalRig returns the working tree's build with one broker.
func newGoalRig(t *testing.T, args ...string) *rig {
	root, err := filepath.Abs(checkout)
	must(t, err)

	r := &rig{executable: buildWithProbe(t, root, root)}
	testbinary.HideProfiles()
	t.Setenv(probe.DirVariable, t.TempDir())

	r.cluster = r.startBrokers(t, 1, args...)
	return r
}

// do runs a job as a turn, and returns what it has measured. Kafka Streams needs longer than a load may.
func (r *rig) do(t *testing.T, job func(*turn)) Sample { return r.takeWithin(t, 5*patience, job) }

// sales is a topic of JSON records, with what its aggregates by the minute must find.
type sales struct {
	topic   string
	records int
	// start is the time of the first sale.
	start time.Time
	// want has the counts for each of the fields key, country and id. Each sale has an id of its own, and a
	// topic of over a million lacks those counts.
	want map[string]counts
}

// newSales writes a topic of so many sales, of about 170 bytes each.
func (r *rig) newSales(t *testing.T, records int) *sales {
	s := &sales{
		topic:   fmt.Sprint("sales", records),
		records: records,
		start:   time.Now().Truncate(time.Hour).Add(-time.Hour),
		want:    map[string]counts{"key": {}, "country": {}, "id": {}},
	}
	createTopic(t, r.cluster, s.topic, fewPartitions)

	producer := connect(t, r.cluster)
	defer producer.Close()

	results := kgo.AbortingFirstErrPromise(producer)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range records {
		at := s.start.Add(time.Hour / time.Duration(records) * time.Duration(i))
		producer.Produce(t.Context(), s.newSale(random, i, at), results.Promise())
	}

	must(t, results.Err())
	return s
}

// newSale returns the record with a number, and adds it to the wanted counts.
func (s *sales) newSale(random *rand.Rand, number int, at time.Time) *kgo.Record {
	id := fmt.Sprint("o-", number)
	shop := fmt.Sprint("shop-", random.IntN(shops))
	country := fmt.Sprint("C", random.IntN(countries))

	window := at.UTC().Truncate(time.Minute).Format(time.RFC3339)
	expect := func(field, value string) {
		s.want[field][`{"window":"`+window+`","by":{"`+field+`":"`+value+`"}}`]++
	}
	expect("key", shop)
	expect("country", country)
	if s.records <= million {
		expect("id", id)
	}

	value := fmt.Appendf(nil, `{"id":%q,"customer":{"name":"customer %d","tier":%d},"country":%q,"state":"ordered",`+
		`"total":%d.%02d,"items":[{"sku":"s-%d","count":1},{"sku":"s-%d","count":2}]}`,
		id, random.IntN(1e7), random.IntN(3), country, random.IntN(900), random.IntN(100), random.IntN(200), random.IntN(200))
	return &kgo.Record{Topic: s.topic, Key: []byte(shop), Value: value, Timestamp: at}
}

// pathOf returns a field of a sale as an aggregate names it.
func pathOf(field string) string {
	if field == "key" {
		return field
	}
	return "value." + field
}

// settings returns those of a connector that counts the sales by a field and by the minute.
func (s *sales) settings(table, field string) string {
	return fmt.Sprintf("type: aggregate, topic: %s, into: %s, by: %s, every: 1m", s.topic, table, pathOf(field))
}

// countWithConnector measures a connector until its table is right, and returns its rate.
func (t *turn) countWithConnector(table, settings string, want counts) (rate float64) {
	rows := t.followRows(table)
	defer rows.Close()

	t.connect(table, settings, func() {
		rows.await(want)
		rate = rows.rate()
	})
	return rate
}

// countWithStreams measures Kafka Streams until its rows are right, and returns its rate.
func (t *turn) countWithStreams(s *sales, field string) (rate float64) {
	libs, err := kafkajars.InstallStreams(t.ctx)
	must(t.T, err)

	dir := t.TempDir()
	classPath := filepath.Join(libs, "*") + ":" + dir
	t.run("javac", "-proc:none", "-cp", classPath, "-d", dir, "testdata/WindowedCount.java")

	target := t.newName()
	createTopic(t.T, t.cluster, target, 1)
	rows := t.followRows(target)
	defer rows.Close()

	t.measure(func() {
		streams := t.start("java", "-cp", classPath, "WindowedCount", t.cluster.Addrs()[0], s.topic, target, field, t.TempDir())
		defer streams.kill()

		rows.await(s.want[field])
		rate = rows.rate()

		peak, err := probe.PeakBytes(streams.Process.Pid)
		must(t.T, err)
		streams.kill()
		t.addClient(probe.Report{PeakBytes: peak, Processor: streams.ProcessState.UserTime() + streams.ProcessState.SystemTime()})
	}, t.cluster)
	return rate
}
