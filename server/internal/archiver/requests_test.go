package archiver_test

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/tools/backup"
)

// These tests count what a topic of many partitions asks of the store.

// wideTopic is the content of each partition of t: batches of one record, a millisecond apart.
type wideTopic struct{ partitions, records, recordBytes int }

// offloadWide creates t, fills it, and waits until only the archive has its records.
func (r *rig) offloadWide(w wideTopic) {
	r.must(r.client.Admin().Create(r.ctx(), client.TopicSpec{Name: "t", Partitions: w.partitions, Configs: pairs("remote.storage.enable=true")}))
	producer := got(kgo.NewClient(kgo.SeedBrokers(r.KafkaAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0)))
	defer producer.Close()

	value := make([]byte, w.recordBytes)
	rand.NewChaCha8([32]byte{}).Read(value)
	for i := range w.records {
		var records []*kgo.Record
		for p := range int32(w.partitions) {
			records = append(records, &kgo.Record{Topic: "t", Partition: p, Value: value, Timestamp: epoch.Add(time.Duration(i) * time.Millisecond)})
		}
		r.must(producer.ProduceSync(r.ctx(), records...).FirstErr())
	}

	r.must(r.alter("local.retention.ms=1"))
	r.await("local retention", func() bool {
		r.sync()
		return allAt(got(r.client.Admin().Kadm().ListLocalLogStartOffsets(r.ctx(), "t")), w.partitions, w.records)
	})
}

// allAt reports whether so many partitions of t have one offset.
func allAt(listed kadm.ListedOffsets, partitions, offset int) bool {
	for _, o := range listed["t"] {
		if o.Err != nil || o.Offset != int64(offset) {
			return false
		}
	}
	return len(listed["t"]) == partitions
}

// requireInFlight fails the test unless so many reads of pages are in flight together. It holds them until then.
func (r *rig) requireInFlight(count int) {
	var waiting atomic.Int64
	gate, open := context.WithCancel(r.Context())
	r.Cleanup(open)

	r.store.Inject(func(_ context.Context, verb, name string, serve func() error) error {
		if verb != "get" || !strings.HasSuffix(name, ".page") {
			return serve()
		}
		if waiting.Add(1) == int64(count) {
			open()
		}

		select {
		case <-gate.Done():
		case <-time.After(4 * time.Second):
			r.Errorf("%d requests were in flight, want %d", waiting.Load(), count)
			open()
		}
		return serve()
	})
}

func TestASearchByTimeReadsItsPartitionsSideBySide(t *testing.T) {
	topic := wideTopic{partitions: 24, records: 3, recordBytes: 10}
	r := newRig(t, 1)
	r.offloadWide(topic)

	r.requireInFlight(topic.partitions)
	found := got(r.client.Admin().Kadm().ListOffsetsAfterMilli(r.ctx(), epoch.UnixMilli()+1, "t"))
	if !allAt(found, topic.partitions, 1) {
		t.Errorf("got %v, want offset 1 in each partition", found)
	}
}

func TestLagInTimeIsFoundInTheArchive(t *testing.T) {
	r := newRig(t, 1)
	r.offloadWide(wideTopic{partitions: 1, records: 3, recordBytes: 10})
	r.commit(1)

	// The records are an hour old.
	lag := regexp.MustCompile(`millrace_consumer_group_lag_seconds\{group="g",topic="t"\} [3-9]\d{3}\b`)
	r.await("the lag", func() bool {
		response := got(http.Get("http://" + r.Nodes()[0].HTTP + "/metrics"))
		defer response.Body.Close()
		return lag.Match(got(io.ReadAll(response.Body)))
	})
}

func TestARestoreReadsItsPartitionsSideBySide(t *testing.T) {
	topic := wideTopic{partitions: 24, records: 3, recordBytes: 10}
	r := newRig(t, 1)
	r.offloadWide(topic)
	point := r.point()

	// With Since, the plan is the first to read the pages.
	for _, options := range []backup.RestoreOptions{{}, {Since: epoch}} {
		target := r.empty()
		r.requireInFlight(topic.partitions)
		r.must(target.restore(point, options))

		if ends := got(target.client.Admin().Kadm().ListEndOffsets(r.ctx(), "t")); !allAt(ends, topic.partitions, topic.records) {
			t.Errorf("got %v, want %d records in each partition", ends, topic.records)
		}
	}
}

func TestSmallFetchesFromManyPartitionsDownloadEachBlockOnce(t *testing.T) {
	// The cache holds 28 blocks of four records. Each partition has two blocks, and a fetch takes one record.
	topic := wideTopic{partitions: 40, records: 8, recordBytes: 8000}
	const blocks = 40 * 2
	r := newRig(t, 1)
	r.offloadWide(topic)
	footers := len(r.objects(".chunk"))

	var reads atomic.Int64
	r.store.Inject(func(_ context.Context, verb, name string, serve func() error) error {
		if verb == "get" && strings.HasSuffix(name, ".chunk") {
			reads.Add(1)
		}
		return serve()
	})

	consumer := got(kgo.NewClient(kgo.SeedBrokers(r.KafkaAddrs()...), kgo.ConsumeTopics("t"), kgo.FetchMaxPartitionBytes(10_000)))
	defer consumer.Close()
	next := make([]int64, topic.partitions)
	for ctx, left := r.ctx(), topic.partitions*topic.records; left > 0; r.must(ctx.Err()) {
		for record := range consumer.PollFetches(ctx).RecordsAll() {
			if record.Offset != next[record.Partition] {
				t.Fatalf("partition %d: got offset %d, want %d", record.Partition, record.Offset, next[record.Partition])
			}
			next[record.Partition]++
			left--
		}
	}

	if downloads := int(reads.Load()) - footers; downloads > blocks*11/10 {
		t.Errorf("%d blocks took %d downloads", blocks, downloads)
	}
}
