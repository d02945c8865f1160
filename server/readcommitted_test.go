package server

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/unsynced"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
)

// A consumer of committed records sees each transaction whole or not at all, also one that is open
// while its partition's leader is killed.
func TestReadCommittedAcrossALeaderChange(t *testing.T) {
	const partitions = 3
	_, brokers, addrs := openThreeWith(t, map[string]string{"transaction.state.log.num.partitions": "1"})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	client := func(options ...kgo.Opt) *kgo.Client {
		return apitest.NewClient(t, addrs, append(options, kgo.MetadataMinAge(10*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))...)
	}
	plain, producer := client(), client(kgo.TransactionalID("id"), kgo.TransactionTimeout(5*time.Minute))
	createTopic1(t, plain, "t", partitions, 3)
	write := func(c *kgo.Client, value string) {
		t.Helper()
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: "t", Partition: p, Value: []byte(value)})
		}
		apitest.Must(t, c.ProduceSync(ctx, records...).FirstErr())
	}
	transact := func(value string, end kgo.TransactionEndTry) {
		t.Helper()
		apitest.Must(t, producer.BeginTransaction())
		write(producer, value)
		apitest.Must(t, producer.EndTransaction(ctx, end))
	}
	transact("first", kgo.TryCommit)
	transact("aborted", kgo.TryAbort)
	apitest.Must(t, producer.BeginTransaction())
	write(producer, "before the kill")
	write(plain, "plain")

	admin := kadm.NewClient(plain)
	topics, err := admin.ListTopics(ctx, "t")
	apitest.Must(t, err)
	brokers[max(topics["t"].Partitions[0].Leader, 1)-1].Kill()
	apitest.Eventually(t, "the new leader has the open transaction", func() bool {
		stable, err1 := admin.ListCommittedOffsets(ctx, "t")
		end, err2 := admin.ListEndOffsets(ctx, "t")
		if errors.Join(err1, err2, stable.Error(), end.Error()) != nil {
			return false
		}
		if s, e := stable["t"][0].Offset, end["t"][0].Offset; s != 4 || e != 6 {
			t.Fatalf("the last stable offset is %d and the high watermark %d, want 4 and 6", s, e)
		}
		return true
	})
	write(producer, "after the kill")
	apitest.Must(t, producer.EndTransaction(ctx, kgo.TryCommit))
	transact("aborted again", kgo.TryAbort)
	transact("last", kgo.TryCommit)

	want := []string{"first", "before the kill", "plain", "after the kill", "last"}
	consumer := client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
	var got [partitions][]string
	for ended := 0; ended < partitions && ctx.Err() == nil; {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if got[r.Partition] = append(got[r.Partition], string(r.Value)); string(r.Value) == "last" {
				ended++
			}
		})
	}
	for p, values := range got {
		if !slices.Equal(values, want) {
			t.Errorf("partition %d has %q", p, values)
		}
	}
}

func TestTransactionEndsOnAFullDisk(t *testing.T) {
	config, disk := testConfig(t), &gaugedFS{FS: unsynced.OS()}
	hook.Of(&config).FS, config.Settings = disk, map[string]string{"transaction.state.log.num.partitions": "1"}
	disk.free.Store(7e8)
	b := openBroker(t, config)
	c := apitest.NewClient(t, []string{b.KafkaAddr()}, kgo.TransactionalID("id"), kgo.TransactionTimeout(10*time.Minute))
	createTopic1(t, c, "t", 1, 1)
	apitest.Must(t, c.BeginTransaction())
	apitest.Must(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())

	disk.free.Store(1e7) // a fifth of the reserve
	b.host.DiskSpace()   // measures
	raw := apitest.Dial(t, b.KafkaAddr())
	defer raw.Close()
	if code := apierror.FirstCode(raw.Request(t, apitest.ProduceRequest("t", 0, apitest.Batch(1)))); code != kerr.KafkaStorageError.Code {
		t.Fatalf("a batch got code %d", code)
	}
	apitest.Must(t, c.EndTransaction(t.Context(), kgo.TryAbort))
	apitest.Eventually(t, "the last stable offset is behind the marker", func() bool {
		stable, err := kadm.NewClient(c).ListCommittedOffsets(t.Context(), "t")
		return err == nil && stable["t"][0].Offset == 2
	})
}
