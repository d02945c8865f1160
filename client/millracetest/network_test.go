package millracetest_test

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/millracetest"
)

// produceAt asks one broker, once, to acknowledge a record in partition 0 of topic t, and returns
// its answer. It fails the test if there is none: clients reach every broker.
func produceAt(t *testing.T, cluster *millracetest.Cluster, id int, value string) error {
	t.Helper()
	record := kmsg.Record{Value: []byte(value)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1,
		FirstSequence: -1, NumRecords: 1, Records: record.AppendTo(nil)}
	raw := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))

	topic, err := cluster.Client().Admin().Kadm().ListTopics(t.Context(), "t")
	if err != nil {
		t.Fatal(err)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()[id-1]), kgo.ProduceRequestTimeout(time.Second), kgo.RequestTimeoutOverhead(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = -1, 1000
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", TopicID: topic["t"].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}}
	response, err := request.RequestWith(t.Context(), cl.SeedBrokers()[0])
	if err != nil {
		t.Fatalf("broker %d does not answer a client: %v", id, err)
	}
	return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
}

// startWithTopic starts brokers that all have topic t, with the record "before", and returns its
// leader.
func startWithTopic(t *testing.T, nodes int) (*millracetest.Cluster, int) {
	t.Helper()
	cluster := millracetest.Start(t, millracetest.Nodes(nodes))
	if _, err := cluster.Client().Admin().Kadm().CreateTopic(t.Context(), 1, int16(nodes), nil, "t"); err != nil {
		t.Fatal(err)
	}
	cluster.Send("t", "before")
	awaitInSync(t, cluster, nodes)
	return cluster, cluster.Leader("t", 0)
}

func awaitInSync(t *testing.T, cluster *millracetest.Cluster, replicas int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	admin := cluster.Client().Admin()
	for tick := time.Tick(10 * time.Millisecond); ; <-tick {
		topic, err := admin.Describe(ctx, "t")
		if err != nil {
			t.Fatalf("waiting for %d replicas in sync: %v", replicas, err)
		}
		if len(topic.Partitions[0].ISR) == replicas {
			return
		}
	}
}

func TestAMinorityAcknowledgesNothingAndTheMajorityGoesOn(t *testing.T) {
	t.Parallel()
	cluster, old := startWithTopic(t, 5)
	minority := []int{old, old%5 + 1}
	cluster.Split(minority)
	for _, id := range minority {
		if err := produceAt(t, cluster, id, "lost"); !kerr.IsRetriable(err) {
			t.Fatalf("broker %d of the minority answered %v", id, err)
		}
	}
	leader := cluster.Leader("t", 0)
	if slices.Contains(minority, leader) {
		t.Fatalf("broker %d of the minority %v leads", leader, minority)
	}
	if err := produceAt(t, cluster, leader, "during"); err != nil {
		t.Fatalf("the majority's leader answered %v", err)
	}
	cluster.Heal()
	awaitInSync(t, cluster, 5)
	cluster.Expect("t", "before", "during")
}

func TestHelpersWorkBesideAnIsolatedBroker(t *testing.T) {
	t.Parallel()
	cluster, _ := startWithTopic(t, 3)
	cluster.Isolate(1) // it has founded the cluster, and leads the metadata
	cluster.CreateTopic("u", 3)
	cluster.Send("u", "during")
	cluster.Expect("u", "during")

	// A Split replaces the one before: now only broker 1 and broker 3 are a majority.
	cluster.Isolate(2)
	cluster.Send("t", "after")
	cluster.Expect("t", "before", "after")
}

func TestASplitOutlastsARestart(t *testing.T) {
	t.Parallel()
	cluster, leader := startWithTopic(t, 3)
	follower := leader%3 + 1
	cluster.Split([]int{1}, []int{2}, []int{3})
	cluster.Kill(follower)
	cluster.StartNode(follower)
	if err := produceAt(t, cluster, leader, "unknown"); !kerr.IsRetriable(err) {
		t.Fatalf("a leader without followers answered %v", err)
	}
	cluster.Heal()
	cluster.Send("t", "after")
}
