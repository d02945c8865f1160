package api

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func growthOf(name string, count int32) *kmsg.CreatePartitionsRequest {
	return &kmsg.CreatePartitionsRequest{ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: count}}}
}

func deletionOf(names ...string) *kmsg.DeleteTopicsRequest {
	return &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: names}
}

// expectTopic checks the outcome for the one topic of a request; want is nil for success.
func (n *testNode) expectTopic(t *testing.T, req kmsg.Request, want *kerr.Error, phrase string) {
	t.Helper()
	if code, message := apitest.OutcomeOf(n.Call(t, req)); kerr.TypedErrorForCode(code) != want || !strings.Contains(message, phrase) {
		t.Errorf("%+v: code %d, %q; want %v with %q", req, code, message, want, phrase)
	}
}

func TestTopicErrorsHaveKafkasPhrases(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "a.b", 2, nil)
	n.expectTopic(t, apitest.CreationOf("a.b", 1, 1), kerr.TopicAlreadyExists, "Topic 'a.b' already exists.")
	odd := apitest.CreationOf("a.b", 0, 9) // a script that creates a topic unless it exists must hear that it does
	odd.Topics[0].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms"}}
	n.expectTopic(t, odd, kerr.TopicAlreadyExists, "already exists")
	n.expectTopic(t, apitest.CreationOf("a_b", 1, 1), kerr.InvalidTopicException, "collides with existing topic")
	n.expectTopic(t, apitest.CreationOf("a b", 1, 1), kerr.InvalidTopicException, "Topic name is invalid")
	n.expectTopic(t, apitest.CreationOf("t", 0, 1), kerr.InvalidPartitions, "Number of partitions")
	n.expectTopic(t, apitest.CreationOf("t", 1, 0), kerr.InvalidReplicationFactor, "Replication factor must be larger than 0")
	n.expectTopic(t, apitest.CreationOf("t", 1, 3), kerr.InvalidReplicationFactor, "only 1 broker(s) are registered")
	configured := apitest.CreationOf("t", 1, 1)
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
		n.expectTopic(t, apitest.CreationOf(name, 1, 1), kerr.InvalidRequest, name)
		n.expectTopic(t, apitest.AutomaticCreationOf(name), kerr.InvalidTopicException, "")
	}
	n.expectTopic(t, apitest.CreationOf(offsetsTopic, 1, 1), kerr.InvalidRequest, "offsets.topic.num.partitions")
	n.expectTopic(t, apitest.CreationOf("__consumer.offsets", 1, 1), kerr.InvalidTopicException, "collides") // it would block all groups
	n.expectTopic(t, apitest.AutomaticCreationOf("_.transaction_state"), kerr.InvalidTopicException, "")
	if count := n.Cluster.View().TopicCount(); count != 0 {
		t.Errorf("%d topics were created", count)
	}
	n.expectTopic(t, apitest.CreationOf("__mine", 1, 1), nil, "")
}

func TestReservedTopicFromAnOldReleaseCanBeDeleted(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Cluster.MustChange(&metadata.CreateTopic{Name: "__transaction_state", ID: segment.NewTopicID(), Internal: true,
		Partitions: []metadata.Partition{{Replicas: []metadata.Replica{{Node: 1, Incarnation: 1, NodeIncarnation: 1}}}}})
	if n.Call(t, apitest.AutomaticCreationOf("__transaction_state")).(*kmsg.MetadataResponse).Topics[0].IsInternal {
		t.Error("it is described as internal, so tools hide it and do not delete it")
	}
	n.expectTopic(t, deletionOf("__transaction_state"), nil, "")
}

func TestLimitsOnTopicsAndPartitions(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"millrace.max.topics": "2", "millrace.max.partitions": "5"})
	n.expectTopic(t, apitest.CreationOf("a", 6, 1), kerr.PolicyViolation, "millrace.max.partitions")
	n.expectTopic(t, apitest.CreationOf("a", 3, 1), nil, "")
	n.expectTopic(t, growthOf("a", 5), nil, "")
	n.expectTopic(t, growthOf("a", 6), kerr.PolicyViolation, "millrace.max.partitions")
	n.expectTopic(t, apitest.AutomaticCreationOf("b"), nil, "")
	n.expectTopic(t, apitest.AutomaticCreationOf("c"), kerr.PolicyViolation, "")
	validated := apitest.CreationOf("c", 1, 1)
	validated.ValidateOnly = true
	n.expectTopic(t, validated, kerr.PolicyViolation, "millrace.max.topics")
	n.expectTopic(t, apitest.CreationOf("a", 1, 1), kerr.TopicAlreadyExists, "")
	n.expectTopic(t, deletionOf("b"), nil, "")
	n.expectTopic(t, apitest.CreationOf("c", 2, 1), nil, "")
	// Groups work in a full cluster, and what exists works above the limits.
	n.expectTopic(t, apitest.AutomaticCreationOf(offsetsTopic), nil, "")
	if got := n.ProduceOne(t, apitest.ProduceRequest("a", 0, apitest.Batch(1))); got.ErrorCode != 0 {
		t.Errorf("produce: code %d", got.ErrorCode)
	}
}

func TestPartitionsMustFitIntoMemory(t *testing.T) {
	n := newNode(t, apitest.Options{Brokers: 1, Memory: 128e6}, nil)
	n.run(t)
	n.Listen(t, n.listener)
	n.expectTopic(t, apitest.CreationOf("a", 10, 1), nil, "")
	n.expectTopic(t, apitest.CreationOf("b", 1000, 1), kerr.PolicyViolation, "would have 1010 replicas, and its 128 MB of memory hold 1003")
	n.expectTopic(t, growthOf("a", 1004), kerr.PolicyViolation, "--memory")
	n.expectTopic(t, growthOf("a", 1003), nil, "")
}

// The controller gave up because its disk hangs. Those who asked for the controller
// look for the next one; those who asked any broker try again.
func TestResignedControllerRedirectsClients(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Cluster.Mu.Lock()
	n.Cluster.ChangeErr = fmt.Errorf("%w: %w (last: %w)", replication.ErrMetadataUnavailable, context.Canceled, replication.ErrControllerResigned)
	n.Cluster.Mu.Unlock()
	if got := n.Call(t, apitest.CreateRequest("x", 1, 1)).(*kmsg.CreateTopicsResponse).Topics[0]; got.ErrorCode != kerr.NotController.Code {
		t.Errorf("create: code %d", got.ErrorCode)
	}
	if _, failure := n.h.topics.creator.Automatic(t.Context(), "automatic", nil); failure == nil || failure.Code != kerr.LeaderNotAvailable.Code {
		t.Errorf("a topic that is made because somebody asks for it: %v", failure)
	}
}

// The log says why no group can be served, without being flooded.
func TestGroupsWithoutTopicAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 0, map[string]string{"offsets.topic.replication.factor": "3"})
		for want := 1; want <= 3; want++ {
			for range 5 {
				got := n.Call(t, &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}).(*kmsg.FindCoordinatorResponse)
				if got.ErrorCode != kerr.CoordinatorNotAvailable.Code {
					t.Fatalf("code %d", got.ErrorCode)
				}
			}
			if n.Logged("level=WARN") != want || n.Logged("replication factor of 3 cannot be reached") != want {
				t.Errorf("want %d warnings:\n%s", want, n.Log())
			}
			apitest.Elapse(10 * time.Second)
		}
	})
}
