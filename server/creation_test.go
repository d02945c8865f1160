package server

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

func creationOf(name string, partitions int32, factor int16) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: factor}}}
}

func automaticCreationOf(name string) *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
}

func growthOf(name string, count int32) *kmsg.CreatePartitionsRequest {
	return &kmsg.CreatePartitionsRequest{ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: count}}}
}

func deletionOf(names ...string) *kmsg.DeleteTopicsRequest {
	return &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: names}
}

// outcomeOf is the code and message for the first topic of a response.
func outcomeOf(resp kmsg.Response) (int16, string) {
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		return resp.Topics[0].ErrorCode, strOf(resp.Topics[0].ErrorMessage)
	case *kmsg.CreatePartitionsResponse:
		return resp.Topics[0].ErrorCode, strOf(resp.Topics[0].ErrorMessage)
	case *kmsg.DeleteTopicsResponse:
		return resp.Topics[0].ErrorCode, strOf(resp.Topics[0].ErrorMessage)
	}
	return resp.(*kmsg.MetadataResponse).Topics[0].ErrorCode, ""
}

// expectTopic checks the outcome for the one topic of a request; want is nil for success.
func (n *testNode) expectTopic(t *testing.T, req kmsg.Request, want *kerr.Error, phrase string) {
	t.Helper()
	if code, message := outcomeOf(n.call(t, req)); kerr.TypedErrorForCode(code) != want || !strings.Contains(message, phrase) {
		t.Errorf("%+v: code %d, %q; want %v with %q", req, code, message, want, phrase)
	}
}

func TestTopicErrorsHaveKafkasPhrases(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.topic(t, "a.b", 2, nil)
	n.expectTopic(t, creationOf("a.b", 1, 1), kerr.TopicAlreadyExists, "Topic 'a.b' already exists.")
	odd := creationOf("a.b", 0, 9) // a script that creates a topic unless it exists must hear that it does
	odd.Topics[0].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms"}}
	n.expectTopic(t, odd, kerr.TopicAlreadyExists, "already exists")
	n.expectTopic(t, creationOf("a_b", 1, 1), kerr.InvalidTopicException, "collides with existing topic")
	n.expectTopic(t, creationOf("a b", 1, 1), kerr.InvalidTopicException, "Topic name is invalid")
	n.expectTopic(t, creationOf("t", 0, 1), kerr.InvalidPartitions, "Number of partitions")
	n.expectTopic(t, creationOf("t", 1, 0), kerr.InvalidReplicationFactor, "Replication factor must be larger than 0")
	n.expectTopic(t, creationOf("t", 1, 3), kerr.InvalidReplicationFactor, "only 1 broker(s) are registered")
	configured := creationOf("t", 1, 1)
	configured.Topics[0].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "retension.ms", Value: new("1")}}
	n.expectTopic(t, configured, kerr.InvalidConfig, "Unknown topic config name: retension.ms")
	n.expectTopic(t, growthOf("a.b", 2), kerr.InvalidPartitions, "Topic already has 2 partition")
	n.expectTopic(t, growthOf("a.b", 1), kerr.InvalidPartitions, "would not be an increase")
	n.expectTopic(t, deletionOf("t"), kerr.UnknownTopicOrPartition, "does not exist")
	n.expectTopic(t, deletionOf("a.b", "a.b"), kerr.InvalidRequest, "Duplicate topic name")
}

func TestClientsCannotCreateReservedTopics(t *testing.T) {
	n := newTestNode(t, 1, nil)
	for _, name := range []string{"__transaction_state", "__share_group_state", "__cluster_metadata"} {
		n.expectTopic(t, creationOf(name, 1, 1), kerr.InvalidRequest, name)
		n.expectTopic(t, automaticCreationOf(name), kerr.InvalidTopicException, "")
	}
	n.expectTopic(t, creationOf(offsetsTopic, 1, 1), kerr.InvalidRequest, "offsets.topic.num.partitions")
	n.expectTopic(t, creationOf("__consumer.offsets", 1, 1), kerr.InvalidTopicException, "collides") // it would block all groups
	n.expectTopic(t, automaticCreationOf("_.transaction_state"), kerr.InvalidTopicException, "")
	if count := n.cluster.View().TopicCount(); count != 0 {
		t.Errorf("%d topics were created", count)
	}
	n.expectTopic(t, creationOf("__mine", 1, 1), nil, "")
}

func TestReservedTopicOfAnOldFolderCanBeDeleted(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.cluster.mustChange(&metadata.CreateTopic{Name: "__transaction_state", ID: segment.NewTopicID(), Internal: true,
		Partitions: []metadata.Partition{{Replicas: []metadata.Replica{{Node: 1, Incarnation: 1, NodeIncarnation: 1}}}}})
	if n.call(t, automaticCreationOf("__transaction_state")).(*kmsg.MetadataResponse).Topics[0].IsInternal {
		t.Error("it is described as internal, so tools hide it and do not delete it")
	}
	n.expectTopic(t, deletionOf("__transaction_state"), nil, "")
}

func TestLimitsOnTopicsAndPartitions(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"millrace.max.topics": "2", "millrace.max.partitions": "5"})
	n.expectTopic(t, creationOf("a", 6, 1), kerr.PolicyViolation, "millrace.max.partitions")
	n.expectTopic(t, creationOf("a", 3, 1), nil, "")
	n.expectTopic(t, growthOf("a", 5), nil, "")
	n.expectTopic(t, growthOf("a", 6), kerr.PolicyViolation, "millrace.max.partitions")
	n.expectTopic(t, automaticCreationOf("b"), nil, "")
	n.expectTopic(t, automaticCreationOf("c"), kerr.PolicyViolation, "")
	validated := creationOf("c", 1, 1)
	validated.ValidateOnly = true
	n.expectTopic(t, validated, kerr.PolicyViolation, "millrace.max.topics")
	n.expectTopic(t, creationOf("a", 1, 1), kerr.TopicAlreadyExists, "")
	n.expectTopic(t, deletionOf("b"), nil, "")
	n.expectTopic(t, creationOf("c", 2, 1), nil, "")
	// Groups work in a full cluster, and what exists works above the limits.
	n.expectTopic(t, automaticCreationOf(offsetsTopic), nil, "")
	if got := n.produceOne(t, produceRequest("a", 0, batchOf(1))); got.ErrorCode != 0 {
		t.Errorf("produce: code %d", got.ErrorCode)
	}
}

func TestConcurrentCreationsFillTheLimitExactly(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"millrace.max.topics": "10"})
	var created atomic.Int32
	var requests sync.WaitGroup
	for i := range 30 {
		requests.Go(func() {
			if _, f := n.create(t.Context(), &topicSpec{name: fmt.Sprint("t", i), partitions: 1, factor: 1}); f == nil {
				created.Add(1)
			}
		})
	}
	if requests.Wait(); created.Load() != 10 {
		t.Errorf("%d topics were created", created.Load())
	}
}
