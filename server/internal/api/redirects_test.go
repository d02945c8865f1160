package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// requestsAbout returns requests that only the leader of a topic's first partition serves.
func requestsAbout(n *testNode, name string) map[string]kmsg.Request {
	topic, _ := n.Cluster.View().TopicNamed(name)
	fetch := apitest.FetchRequest(12, apitest.FetchTopic(name, topic.ID, 0))
	fetch.MaxWaitMillis = 0

	return map[string]kmsg.Request{
		"produce": apitest.ProduceRequest(name, 0, apitest.Batch(1)),
		"fetch":   fetch,
		"offsets": &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
			Topic: name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: latestOffset}},
		}}},
		"epoch": &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
			Topic: name, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}},
		}}},
	}
}

// A Java client keeps its connection to a broker's address after another broker has taken that address.
func TestClientThatIgnoresARedirectIsDisconnected(t *testing.T) {
	for _, kind := range []string{"produce", "fetch", "offsets", "epoch"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := leaderlessNode(t, 3)
				n.Cluster.Lead("lost", 0, replication.LeaderInfo{Node: 2, Term: 6})
				c := n.Dial()
				defer c.Close()

				for range 5 {
					c.Request(t, requestsAbout(n, "lost")[kind])
					expectOpen(t, c)
					apitest.Elapse(time.Second)
				}
				c.Request(t, requestsAbout(n, "lost")[kind])
				c.ExpectClosed(t)
			})
		})
	}
}

// Java and sarama look for their coordinator again, and find it at the end of the same connection.
func TestClientThatIgnoresNotCoordinatorIsDisconnected(t *testing.T) {
	id := "x"
	for _, request := range []kmsg.Request{
		&kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1},
		&kmsg.AddPartitionsToTxnRequest{TransactionalID: id, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "own", Partitions: []int32{0}}}},
		&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, Group: "g"},
		&kmsg.JoinGroupRequest{Group: "g", SessionTimeoutMillis: 10_000, ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}},
		&kmsg.HeartbeatRequest{Group: "g", MemberID: "m"},
		&kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: 1, RebalanceTimeoutMillis: -1},
		&kmsg.EndTxnRequest{TransactionalID: id},
		&kmsg.TxnOffsetCommitRequest{TransactionalID: id, Group: "g", Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: "own", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}},
		}}},
	} {
		t.Run(kmsg.NameForKey(request.Key()), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := runningNode(t, 3, nil)
				n.Topic(t, "own", 1, nil, 1)
				n.findTransactionCoordinator(t, id)
				n.Call(t, &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"})
				for topic := range n.Cluster.View().Topics() {
					for i := range topic.Partitions {
						n.Cluster.Replica(topic.Name, int32(i)).Role.Store(&replication.Leadership{})
						n.Cluster.Lead(topic.Name, int32(i), replication.LeaderInfo{Node: 2, Term: 6})
					}
				}
				synctest.Wait()

				c := n.Dial()
				defer c.Close()
				for range 5 {
					c.Request(t, request)
					expectOpen(t, c)
					apitest.Elapse(time.Second)
				}
				c.Request(t, request)
				c.ExpectClosed(t)
			})
		})
	}
}

func TestClientThatFollowsRedirectsStaysConnected(t *testing.T) {
	for name, row := range map[string]struct {
		pause  time.Duration
		leader func(try int) replication.LeaderInfo
	}{
		"it asks now and then": {4 * time.Second, func(int) replication.LeaderInfo { return replication.LeaderInfo{Node: 2, Term: 6} }},
		"there is no leader":   {time.Second, func(int) replication.LeaderInfo { return replication.LeaderInfo{Node: replication.NoLeader, Term: 6} }},
		"the leader changes": {time.Second, func(try int) replication.LeaderInfo {
			return replication.LeaderInfo{Node: 2, Term: segment.Term(6 + try)}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := leaderlessNode(t, 3)
				c := n.Dial()
				defer c.Close()

				for try := range 20 {
					n.Cluster.Lead("lost", 0, row.leader(try))
					c.Request(t, requestsAbout(n, "lost")["offsets"])
					apitest.Elapse(row.pause)
				}
				expectOpen(t, c)
			})
		})
	}
}
