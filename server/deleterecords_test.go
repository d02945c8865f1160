package server

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// starts are the log starts of a topic's partitions as clients hear them.
func starts(t testing.TB, admin *kadm.Client, topic string) map[int32]int64 {
	t.Helper()
	var listed kadm.ListedOffsets
	apitest.Eventually(t, "the log starts are known", func() bool {
		var err error
		listed, err = admin.ListStartOffsets(t.Context(), topic)
		return apitest.Succeeded(t, errors.Join(err, listed.Error()))
	})
	found := map[int32]int64{}
	listed.Each(func(o kadm.ListedOffset) { found[o.Partition] = o.Offset })
	return found
}

// TestDeleteRecordsEndToEnd: three brokers, through kadm: what is deleted cannot be read
// from any of them, also not after all have restarted, and producing goes on.
func TestDeleteRecordsEndToEnd(t *testing.T) {
	configs, brokers, addrs := openThree(t)
	c := apitest.NewClient(t, addrs, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin := kadm.NewClient(c)
	createTopic1(t, c, "events", 2, 3)
	produce := func(count int) {
		t.Helper()
		for i := range count {
			if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "events", Partition: int32(i % 2), Value: fmt.Appendf(nil, "%d", i)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	produce(40)
	offsets := kadm.Offsets{}
	offsets.AddOffset("events", 0, 7, -1)
	offsets.AddOffset("events", 1, -1, -1)
	var deleted kadm.DeleteRecordsResponses
	apitest.Eventually(t, "the records are deleted", func() (done bool) { // leadership may move meanwhile
		var err error
		deleted, err = admin.DeleteRecords(t.Context(), offsets)
		return apitest.Succeeded(t, errors.Join(err, deleted.Error()))
	})
	for p, want := range map[int32]int64{0: 7, 1: 20} {
		if r, _ := deleted.Lookup("events", p); r.LowWatermark != want {
			t.Errorf("partition %d: low watermark %d, want %d", p, r.LowWatermark, want)
		}
	}
	want := map[int32]int64{0: 7, 1: 20}
	if diff := cmp.Diff(want, starts(t, admin, "events")); diff != "" {
		t.Error(diff)
	}
	checkOutOfRange(t, addrs)
	tooFar := kadm.Offsets{}
	tooFar.AddOffset("events", 0, 21, -1)
	apitest.Eventually(t, "an offset above the high watermark is refused", func() bool {
		deleted, err := admin.DeleteRecords(t.Context(), tooFar)
		if err = errors.Join(err, deleted.Error()); err == nil {
			t.Fatal("an offset above the high watermark was accepted")
		}
		return errors.Is(err, kerr.OffsetOutOfRange) || apitest.Succeeded(t, err)
	})
	for _, b := range brokers {
		if err := b.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range brokers {
		b, err := Open(t.Context(), configs[i])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { b.Kill() })
		brokers[i] = b
	}
	for _, b := range brokers {
		awaitReady(t, b)
	}
	c = apitest.NewClient(t, addrs, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin = kadm.NewClient(c)
	if diff := cmp.Diff(want, starts(t, admin, "events")); diff != "" {
		t.Errorf("after the restart: %s", diff)
	}
	produce(2)
	records := read(t, addrs, "events", 13+2)
	for _, r := range records {
		if r.Offset < want[r.Partition] {
			t.Errorf("partition %d: offset %d was deleted", r.Partition, r.Offset)
		}
	}
}

// checkOutOfRange fetches a deleted record.
func checkOutOfRange(t *testing.T, addrs []string) {
	t.Helper()
	c := apitest.NewClient(t, addrs, kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		"events": {0: kgo.NewOffset().At(6)}}))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil || len(fetches.Records()) > 0 {
			t.Errorf("a deleted record: %v, %d records", ctx.Err(), len(fetches.Records()))
			return
		}
		for _, e := range fetches.Errors() {
			if errors.Is(e.Err, kerr.OffsetOutOfRange) {
				return
			}
		}
	}
}

// TestRetentionEndToEnd: a broker with short retention forgets what is old, without
// another record coming, and shows it.
func TestRetentionEndToEnd(t *testing.T) {
	config := testConfig(t)
	config.Settings = map[string]string{"log.retention.check.interval.ms": "20", "log.retention.ms": "1"}
	b := openBroker(t, config)
	c := apitest.NewClient(t, []string{b.KafkaAddr()})
	createTopic1(t, c, "events", 1, 1)
	for i := range 10 {
		if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "events", Value: fmt.Appendf(nil, "%d", i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	topic, ok := b.host.Meta().View().TopicNamed("events")
	if !ok {
		t.Fatal("no topic")
	}
	p, ok := b.host.Partition(topic.ID, 0)
	if !ok {
		t.Fatal("no replica")
	}
	apitest.Eventually(t, "the records expire and their files go", func() bool {
		return p.Log().StartOffset() == 10 && p.Log().FirstIndex() > segment.Index(10)
	})
	if diff := cmp.Diff(map[int32]int64{0: 10}, starts(t, kadm.NewClient(c), "events")); diff != "" {
		t.Error(diff)
	}
}
