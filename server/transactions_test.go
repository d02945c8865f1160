package server

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

// transactor is a transactional producer of topic t.
type transactor struct {
	*testing.T
	*kgo.Client
}

func newTransactor(t *testing.T, addrs []string, id string, options ...kgo.Opt) transactor {
	return transactor{t, apitest.NewClient(t, addrs, append([]kgo.Opt{kgo.TransactionalID(id), kgo.DefaultProduceTopic("t"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionTimeout(10 * time.Minute), kgo.RetryTimeout(time.Minute),
		kgo.RequestRetries(1000)}, options...)...)}
}

// open begins a transaction, and writes a value to some partitions.
func (p transactor) open(value string, partitions ...int32) {
	p.Helper()
	apitest.Must(p, p.BeginTransaction())
	for _, number := range partitions {
		apitest.Must(p, p.ProduceSync(p.T.Context(), &kgo.Record{Partition: number, Value: []byte(value)}).FirstErr())
	}
}

func (p transactor) end(result kgo.TransactionEndTry) {
	p.Helper()
	apitest.Must(p, p.EndTransaction(p.T.Context(), result))
}

// Clients of both protocols end the transactions that they began with another coordinator.
func TestTransactionsOutliveTheirCoordinator(t *testing.T) {
	_, brokers, addrs := openThreeWith(t, map[string]string{"transaction.state.log.num.partitions": "1"})
	admin := apitest.NewClient(t, addrs)
	createTopic1(t, admin, "t", 2, 3)
	raising, keeping := newTransactor(t, addrs, "new"), newTransactor(t, addrs, "old", kgo.MaxVersions(kversion.V2_8_0()))
	raising.open("new 1", 0, 1)
	keeping.open("old 1", 0, 1)
	found := kadm.NewClient(admin).FindTxnCoordinators(t.Context(), "new")["new"]
	apitest.Must(t, found.Err)
	apitest.Must(t, brokers[found.NodeID-1].Kill())
	for name, p := range map[string]transactor{"new": raising, "old": keeping} {
		p.end(kgo.TryCommit)
		p.open(name+" aborted", 0, 1)
		p.end(kgo.TryAbort)
		p.open(name+" 2", 0, 1)
		p.end(kgo.TryCommit)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	consumer := apitest.NewClient(t, addrs, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	want := []string{"0 new 1", "0 new 2", "0 old 1", "0 old 2", "1 new 1", "1 new 2", "1 old 1", "1 old 2"}
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		for _, r := range consumer.PollFetches(ctx).Records() {
			got = append(got, fmt.Sprintf("%d %s", r.Partition, r.Value))
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("read %q", got)
	}
}

// transactions is a scene of TestEveryMetricMoves.
func (s scraper) transactions() {
	config := testConfig(s)
	config.Settings = map[string]string{"transaction.state.log.num.partitions": "1"}
	b := openBroker(s, config)
	s.create(b, "t", []int32{1})
	addrs := []string{b.KafkaAddr()}
	ended := func(result, cause string) string {
		return fmt.Sprintf("transactions_ended_total{cause=%q,result=%q}", cause, result)
	}
	was := s.scrape(b)
	p := newTransactor(s.T, addrs, "a")
	for _, result := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryCommit, kgo.TryAbort} {
		p.open("v", 0)
		p.end(result)
	}
	p.open("v", 0)
	was = s.rose(was, series{"transactional_ids": 1, "transactions_open": 1, ended("commit", "producer"): 2, ended("abort", "producer"): 1}, b)
	described, err := kadm.NewClient(p.Client).DescribeTransactions(s.Context(), "a")
	apitest.Must(s, err)
	s.aged("transactions_oldest_age_seconds", time.UnixMilli(described["a"].StartTimestamp), b)

	successor := newTransactor(s.T, addrs, "a", kgo.TransactionTimeout(time.Millisecond))
	id, epoch, err := successor.ProducerID(s.Context())
	apitest.Must(s, err)
	_, err = successor.Request(s.Context(), &kmsg.AddPartitionsToTxnRequest{TransactionalID: "a", ProducerID: id, ProducerEpoch: epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}})
	apitest.Must(s, err)
	s.rose(was, series{"transactions_open": -1, ended("abort", "fenced"): 1, ended("abort", "timeout"): 1}, b)
}
