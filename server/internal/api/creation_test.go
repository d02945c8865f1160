package api

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
)

// Many clients that name a new topic at once create it once.
func TestAutomaticCreationHappensOnce(t *testing.T) {
	n := newTestNode(t, 1, nil)
	ids, attempts := make(chan segment.TopicID, 20), make(chan int16, 20)
	for range cap(ids) {
		go func() {
			topic, failure := n.h.topics.creator.automatic(context.Background(), "new", func(code int16) { attempts <- code })
			if failure != nil {
				t.Error(failure)
				ids <- segment.TopicID{}
				return
			}
			ids <- topic.ID
		}()
	}
	first := <-ids
	for range cap(ids) - 1 {
		if id := <-ids; id != first || id.IsZero() {
			t.Fatalf("topics %s and %s", first, id)
		}
	}
	if count := len(attempts); count != 1 || <-attempts != 0 {
		t.Errorf("the audit would have %d creations, or a failed one", count)
	}
}

func TestInvalidCompactionKeysAreRejected(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"log.cleaner.min.compaction.lag.ms": "1000"})
	for _, tt := range []struct {
		configs map[string]string
		refused bool
	}{
		{map[string]string{"min.compaction.lag.ms": "10", "max.compaction.lag.ms": "10"}, false},
		{map[string]string{"min.compaction.lag.ms": "10", "max.compaction.lag.ms": "9"}, true},
		{map[string]string{"max.compaction.lag.ms": "999"}, true},
		{map[string]string{"min.cleanable.dirty.ratio": "Infinity"}, true},
	} {
		_, failure := n.h.topics.creator.plan(n.Cluster.View(), &topicSpec{name: "t", partitions: 1, factor: 1, configs: tt.configs})
		if (failure != nil) != tt.refused || tt.refused && failure.Code != kerr.InvalidConfig.Code {
			t.Errorf("%v: %+v", tt.configs, failure)
		}
	}
	if _, err := configs.NewBroker(map[string]string{"log.cleaner.min.compaction.lag.ms": "10", "log.cleaner.max.compaction.lag.ms": "9"}); err == nil {
		t.Error("a broker takes defaults with which no topic can be created")
	}
}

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

func TestConcurrentCreationsFillTheLimitExactly(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"millrace.max.topics": "10"})
	var created atomic.Int32
	var requests sync.WaitGroup
	for i := range 30 {
		requests.Go(func() {
			if _, f := n.h.topics.creator.create(t.Context(), &topicSpec{name: fmt.Sprint("t", i), partitions: 1, factor: 1}); f == nil {
				created.Add(1)
			}
		})
	}
	if requests.Wait(); created.Load() != 10 {
		t.Errorf("%d topics were created", created.Load())
	}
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
	if _, failure := n.h.topics.creator.automatic(t.Context(), "automatic", nil); failure == nil || failure.Code != kerr.LeaderNotAvailable.Code {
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
			apitest.Elapse(offsetsWarning)
		}
		if n.h.topics.creator.warnInternal(offsetsTopic, apierror.New(kerr.LeaderNotAvailable, "")); n.Logged("level=WARN") != 3 {
			t.Errorf("another broker was faster, and that is logged as a warning: %s", n.Log())
		}
	})
}

// A creation waits for a partition's leader only while a majority of its brokers responds.
func TestCreationDoesNotWaitForSilentBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newQuietNode(t)
		topic, done := n.Cluster.LeaderlessTopic(0, 1), make(chan struct{})
		go func() {
			defer close(done)
			n.h.topics.creator.awaitLeaders(t.Context(), topic)
		}()
		for _, step := range []struct {
			silent metadata.NodeID
			waits  bool
		}{{3, true}, {2, false}} {
			synctest.Wait()
			n.Cluster.Mu.Lock()
			n.Cluster.Up[step.silent] = false
			n.Cluster.Mu.Unlock()
			select {
			case <-done:
				if step.waits {
					t.Fatal("it did not wait for two of three brokers")
				}
			case <-time.After(time.Second):
				if !step.waits {
					t.Fatal("it waits for one of three brokers")
				}
			}
		}
	})
}
