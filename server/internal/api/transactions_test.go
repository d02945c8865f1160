package api

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/topics"
)

// coordinateTransactions makes this broker the coordinator of every id.
func (n *testNode) coordinateTransactions(t testing.TB) {
	_, failure := n.h.topics.creator.Create(t.Context(), &topics.Spec{Name: protocol.TransactionsTopic, Internal: topics.Transactions, Assignment: [][]metadata.NodeID{{1}}})
	if failure != nil {
		t.Fatal(failure)
	}
	synctest.Wait()
}

// runningNode is the first of some brokers in a synctest bubble, with running coordinators.
func runningNode(t *testing.T, brokers int, settings map[string]string) *testNode {
	n := newNode(t, apitest.Options{Brokers: brokers, Settings: settings}, nil)
	n.run(t)
	n.ListenOnPipes(t, n.listener, 0)
	return n
}

func (n *testNode) findTransactionCoordinator(t *testing.T, id string) *kmsg.FindCoordinatorResponse {
	defer synctest.Wait()
	return n.Call(t, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: transactionCoordinator, CoordinatorKey: id}).(*kmsg.FindCoordinatorResponse)
}

func (n *testNode) initTransactional(t *testing.T, id string, timeout int32) *kmsg.InitProducerIDResponse {
	return n.Call(t, &kmsg.InitProducerIDRequest{Version: 5, TransactionalID: &id, TransactionTimeoutMillis: timeout,
		ProducerID: -1, ProducerEpoch: -1}).(*kmsg.InitProducerIDResponse)
}

func wantCode(t *testing.T, code int16, want *kerr.Error) {
	t.Helper()
	if got := kerr.TypedErrorForCode(code); got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestFirstTransactionalIDCreatesTheTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runningNode(t, 2, nil)
		wantCode(t, n.findTransactionCoordinator(t, strings.Repeat("x", 1<<15)).ErrorCode, kerr.InvalidRequest)
		wantCode(t, n.findTransactionCoordinator(t, "x").ErrorCode, nil)
		topic, own := topics.Transactions.Find(n.Cluster.View())
		if !own || !topic.Internal || len(topic.Partitions) != 16 || len(topic.Partitions[0].Replicas) != 2 || topic.Configs["cleanup.policy"] != "compact" {
			t.Fatalf("%+v", topic)
		}
	})
}

func TestTransactionStateOfAClientIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runningNode(t, 1, map[string]string{"transaction.state.log.num.partitions": "3"})
		n.Cluster.MustChange(&metadata.CreateTopic{Name: protocol.TransactionsTopic, ID: segment.NewTopicID(), Internal: true,
			Partitions: []metadata.Partition{{Replicas: []metadata.Replica{{Node: 1, Incarnation: 1, NodeIncarnation: 1}}}}})
		synctest.Wait()
		wantCode(t, n.initTransactional(t, "x", 1000).ErrorCode, kerr.CoordinatorNotAvailable) // nothing is written to it

		wantCode(t, n.findTransactionCoordinator(t, "x").ErrorCode, nil)
		first := n.initTransactional(t, "x", 1000)
		wantCode(t, n.findTransactionCoordinator(t, "x").ErrorCode, nil)
		if again := n.initTransactional(t, "x", 1000); first.ErrorCode != 0 || again.ProducerID != first.ProducerID || again.ProducerEpoch != 1 {
			t.Fatalf("%+v, then %+v", first, again)
		}

		described := n.Call(t, apitest.AutomaticCreationOf(protocol.TransactionsTopic)).(*kmsg.MetadataResponse).Topics[0]
		if !described.IsInternal || len(described.Partitions) != 3 {
			t.Errorf("%+v", described)
		}
		n.expectTopic(t, deletionOf(protocol.TransactionsTopic), kerr.InvalidTopicException, "the state of all transactions")
		written := n.Call(t, apitest.ProduceRequest(protocol.TransactionsTopic, 0, scriptBatch("k=v", time.Now().UnixMilli()))).(*kmsg.ProduceResponse)
		wantCode(t, written.Topics[0].Partitions[0].ErrorCode, kerr.InvalidTopicException)
	})
}

func TestTransactionStateThatCannotBeCreatedIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runningNode(t, 1, map[string]string{"transaction.state.log.replication.factor": "3"})
		wantCode(t, n.findTransactionCoordinator(t, "x").ErrorCode, kerr.CoordinatorNotAvailable)
		if log := n.Log(); !strings.Contains(log, "no transaction can be served") || !strings.Contains(log, "only 1 broker(s)") {
			t.Errorf("the log is %s", log)
		}
	})
}

func TestSettingsReachTheTransactionCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runningNode(t, 1, map[string]string{
			"transaction.max.timeout.ms": "90000", "transactional.id.expiration.ms": "5000", "transaction.remove.expired.transaction.cleanup.interval.ms": "1000",
			"millrace.max.transactional.ids": "2", "millrace.max.open.transactions": "1", "millrace.transaction.max.partitions": "3"})
		n.Topic(t, "t", 4, nil)
		n.coordinateTransactions(t)
		wantCode(t, n.initTransactional(t, "a", 90001).ErrorCode, kerr.InvalidTransactionTimeout)
		ids := map[string]int64{"a": n.initTransactional(t, "a", 90000).ProducerID, "b": n.initTransactional(t, "b", 90000).ProducerID}
		wantCode(t, n.initTransactional(t, "c", 90000).ErrorCode, kerr.PolicyViolation)
		add := func(id string, partitions ...int32) int16 {
			return n.Call(t, &kmsg.AddPartitionsToTxnRequest{TransactionalID: id, ProducerID: ids[id], Topics: []kmsg.AddPartitionsToTxnRequestTopic{
				{Topic: "t", Partitions: partitions}}}).(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode
		}
		wantCode(t, add("a", 0, 1, 2, 3), kerr.PolicyViolation)
		wantCode(t, add("a", 0, 1, 2), nil)
		wantCode(t, add("b", 0), kerr.PolicyViolation)
		apitest.Elapse(6 * time.Second)
		wantCode(t, add("b", 0), kerr.InvalidProducerIDMapping)
		if got := n.dispatcher.TransactionStats(); got.IDs != 1 || got.Open != 1 || got.OldestAge != 6*time.Second {
			t.Errorf("%+v", got)
		}
	})
}
