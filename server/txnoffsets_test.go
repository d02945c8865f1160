package server

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

// Offsets in committed, aborted and open transactions keep their state through compaction and a
// crash, and an operator can abort them.
func TestOffsetsInTransactionsAreKept(t *testing.T) {
	config := testConfig(t)
	var b *Broker
	var c *kgo.Client
	restart := func(cleanerBackoff string) {
		if b != nil {
			b.Kill()
		}
		config.Settings = map[string]string{
			"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "log.cleaner.backoff.ms": cleanerBackoff,
		}
		b = openBroker(t, config)
		c = apitest.NewClient(t, []string{b.KafkaAddr()})
	}
	restart("3600000")
	createTopic1(t, c, "t", 1, 1)
	// until repeats a request while its code is another than want: clients retry in the same way.
	until := func(what string, want *kerr.Error, ask func() (int16, error)) {
		t.Helper()
		apitest.Eventually(t, what, func() bool {
			code, err := ask()
			return err == nil && kerr.TypedErrorForCode(code) == want
		})
	}
	var id int64
	var epoch int16
	until("the producer has an id", nil, func() (int16, error) {
		r, err := (&kmsg.InitProducerIDRequest{TransactionalID: kmsg.StringPtr("x"), TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1}).RequestWith(t.Context(), c)
		if err != nil {
			return 0, err
		}
		id, epoch = r.ProducerID, r.ProducerEpoch
		return r.ErrorCode, nil
	})
	commit := func(offset int64) {
		t.Helper()
		until("the group is added", nil, func() (int16, error) {
			r, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch, Group: "g"}).RequestWith(t.Context(), c)
			if err != nil {
				return 0, err
			}
			return r.ErrorCode, nil
		})
		until("the offset is pending", nil, func() (int16, error) {
			r, err := (&kmsg.TxnOffsetCommitRequest{
				TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch, Group: "g", Generation: -1,
				Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
					{Offset: offset, Metadata: kmsg.StringPtr(strings.Repeat("m", 4000))},
				}}},
			}).RequestWith(t.Context(), c)
			if err != nil {
				return 0, err
			}
			return r.Topics[0].Partitions[0].ErrorCode, nil
		})
	}
	end := func(commit bool) {
		t.Helper()
		until("the transaction ends", nil, func() (int16, error) {
			r, err := (&kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch, Commit: commit}).RequestWith(t.Context(), c)
			if err != nil {
				return 0, err
			}
			if r.ErrorCode == 0 && r.Version >= 5 {
				epoch = r.ProducerEpoch
			}
			return r.ErrorCode, nil
		})
	}
	fetches := func(want int64, code *kerr.Error) {
		t.Helper()
		var got int64
		until("the offset is fetched", code, func() (int16, error) {
			r, err := (&kmsg.OffsetFetchRequest{Group: "g", RequireStable: true}).RequestWith(t.Context(), c)
			if err != nil || len(r.Topics) == 0 {
				return kerr.CoordinatorNotAvailable.Code, err
			}
			got = r.Topics[0].Partitions[0].Offset
			return r.Topics[0].Partitions[0].ErrorCode, nil
		})
		if got != want {
			t.Fatalf("the committed offset is %d, want %d", got, want)
		}
	}

	for offset := range int64(20) {
		commit(offset)
	}
	end(true)
	commit(20)
	end(false)
	fetches(19, nil)
	restart("10")
	apitest.Eventually(t, "the offsets are compacted", func() bool { return bytesOf(config, apitest.OffsetsTopic) < 24<<10 })
	commit(21)
	restart("10")
	fetches(-1, kerr.UnstableOffsetCommit)
	abort := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: id, ProducerEpoch: epoch, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: apitest.OffsetsTopic, Partitions: []int32{0}}},
	}}}
	if _, err := abort.RequestWith(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	fetches(19, nil)
	commit(22)
	restart("10")
	end(true)
	fetches(22, nil)
}
