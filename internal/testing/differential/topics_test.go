//go:build differential

package differential

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func createTopicsRequest(name string, partitions int32) *kmsg.CreateTopicsRequest {
	return latest(&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: 1}}})
}

func TestTopicLifeInEveryVersion(t *testing.T) {
	s := newScene(t)
	topic := s.name("t")
	for i, v := range versions(kmsg.CreateTopics) {
		s.do(at(v, createTopicsRequest(topic, 1)))
		s.do(at(v, createTopicsRequest(topic, 1)))
		s.do(s.produceRequest(topic, 0, newBatch(1).encode()))
		grow := &kmsg.CreatePartitionsRequest{Version: int16(i % 4), TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: 2}}}
		s.do(grow)
		s.do(grow)
		s.do(s.fetchRequest(topic, 0, 0, 1))
		stale := s.fetchRequest(topic, 0, 0)
		remove := &kmsg.DeleteTopicsRequest{Version: versions(kmsg.DeleteTopics)[i], TimeoutMillis: 60_000,
			TopicNames: []string{topic}, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: s.topicID(topic)}}}
		s.do(remove)
		s.do(remove)
		s.do(stale)
	}
}

// The default of librdkafka's admin client was 0 for years.
func TestTopicsWithoutTimeout(t *testing.T) {
	s := newScene(t)
	for _, timeout := range []int32{0, -1} {
		req := at(4, createTopicsRequest(s.name("t"), 1))
		req.TimeoutMillis, req.ValidateOnly = timeout, true
		s.do(req, "a time-out of 0 or less")
	}
}

func TestAutomaticCreation(t *testing.T) {
	s := newScene(t)
	for _, v := range []int16{0, 4, 13} {
		name := s.name("auto" + strings.Repeat("x", int(v)))
		req := &kmsg.MetadataRequest{Version: v, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
		s.do(req, "the request creates the topic")
		s.eventually(req, nil)
	}
	s.createTopic("a.b", 1)
	s.do(latest(&kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new(s.name("a_b"))}}}),
		"the name to create collides with another")
}

func TestCollidingNamesInOneRequest(t *testing.T) {
	s := newScene(t)
	req := at(4, createTopicsRequest(s.name("a.b"), 1))
	req.Topics = append(req.Topics, createTopicsRequest(s.name("a_b"), 1).Topics...)
	s.do(req, "two names in the request collide")
}

func TestOddTopicRequests(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 1)
	s.do(&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 10,
		Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{}, {Topic: topic}}}, "a topic name is empty")
	s.do(&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 10, Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: topic}},
		Cursor: &kmsg.DescribeTopicPartitionsRequestCursor{Topic: topic, Partition: math.MaxInt32}}, "the cursor is near the largest partition number")
	s.do(&kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{
		{Topic: topic, Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{}}}})
	s.do(latest(&kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}, {TopicID: s.topicID(topic)}}}),
		"a topic is named both by name and by id")
}

func TestReservedNames(t *testing.T) {
	s := newScene(t)
	for _, name := range []string{"__consumer_offsets", "__share_group_state", "__cluster_metadata"} {
		req := createTopicsRequest(name, 1)
		req.ValidateOnly = true
		s.do(req, "the name is reserved")
	}
	s.do(&kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, ValidateOnly: true,
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "__consumer_offsets", Count: 9}}}, "an internal topic")
}

func TestVeryManyPartitions(t *testing.T) {
	s := newScene(t)
	for _, count := range []int32{9_000, 10_001, math.MaxInt32} {
		req := at(4, createTopicsRequest(s.name("t"), count))
		req.ValidateOnly = true
		s.do(req, "more than 10,000 partitions")
	}
}

var _ = condition("no topics", func(req *kmsg.AlterPartitionAssignmentsRequest) bool { return len(req.Topics) == 0 })

var _ = condition("the assignment is empty", func(req *kmsg.CreatePartitionsRequest) bool {
	return slices.ContainsFunc(req.Topics, func(t kmsg.CreatePartitionsRequestTopic) bool { return t.Assignment != nil && len(t.Assignment) == 0 })
})

var _ = condition("min.insync.replicas is not set", func(req *kmsg.CreateTopicsRequest) bool {
	return !slices.ContainsFunc(req.Topics, func(t kmsg.CreateTopicsRequestTopic) bool {
		return slices.ContainsFunc(t.Configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool { return c.Name == "min.insync.replicas" })
	})
})

// topics generates requests that create, change, describe and delete a few topics.
type topics struct{ *scene }

func TestRandomTopics(t *testing.T) {
	sequences(t, 10, 60, func(s *scene) []func() {
		s.createTopic("a", 2)
		g := topics{s}
		return []func(){g.create, g.create, g.delete, g.addPartitions, g.metadata, g.describe, g.electLeaders, g.reassign, g.listReassignments}
	})
}

func (g topics) topic() string {
	return mostly(g.scene, g.name(pick(g.scene, "a", "a", "b", "c.d", "c_d")), "", ".", "..", g.name("ü"), g.name("a b"),
		g.name(strings.Repeat("x", 249-len(g.prefix))), g.name(strings.Repeat("x", 250-len(g.prefix))))
}

func (g topics) partition() int32 { return mostly(g.scene, g.rand.Int32N(2), 5, -1, math.MaxInt32) }

func (g topics) replicas() []int32 {
	return mostly(g.scene, []int32{1}, nil, []int32{}, []int32{1, 1}, []int32{2}, []int32{1, 2}, []int32{-1})
}

func (g topics) timeout() int32 { return pick[int32](g.scene, 60_000, math.MaxInt32) }

func (g topics) create() {
	s := g.scene
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: g.timeout(), ValidateOnly: s.chance(25)}
	req.Topics = some(s, 2, func() kmsg.CreateTopicsRequestTopic {
		t := kmsg.CreateTopicsRequestTopic{Topic: g.topic(), NumPartitions: mostly(s, 1+s.rand.Int32N(3), -1, 0, -2, math.MinInt32),
			ReplicationFactor: mostly[int16](s, 1, -1, 0, -2, 2, math.MaxInt16)}
		if s.chance(30) {
			if s.chance(85) {
				t.NumPartitions, t.ReplicationFactor = -1, -1
			}
			next := int32(-1)
			t.ReplicaAssignment = some(s, 3, func() kmsg.CreateTopicsRequestTopicReplicaAssignment {
				next++
				return kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: mostly(s, next, 0, 1, 5, -1), Replicas: g.replicas()}
			})
		}
		if s.chance(30) {
			t.Configs = some(s, 2, func() kmsg.CreateTopicsRequestTopicConfig {
				return kmsg.CreateTopicsRequestTopicConfig{Name: mostly(s, "retention.ms", "retention.bytes", "no.such.key", ""),
					Value: mostly(s, new(pick(s, "-1", "86400000000000")), nil, new(""), new("x"))}
			})
		}
		return t
	})
	if len(req.Topics) == 2 && strings.ReplaceAll(req.Topics[0].Topic, ".", "_") == strings.ReplaceAll(req.Topics[1].Topic, ".", "_") {
		req.Topics[1].Topic = req.Topics[0].Topic // TestCollidingNamesInOneRequest has the other case
	}
	s.do(s.anyVersion(req))
}

func (g topics) delete() {
	s := g.scene
	req := &kmsg.DeleteTopicsRequest{TimeoutMillis: g.timeout(), TopicNames: some(s, 2, g.topic)}
	req.Topics = some(s, 3, func() kmsg.DeleteTopicsRequestTopic {
		name := g.topic()
		type ref = kmsg.DeleteTopicsRequestTopic
		return mostly(s, pick(s, ref{Topic: &name}, ref{TopicID: s.topicID(name)}), ref{}, ref{Topic: &name, TopicID: s.topicID(name)})
	})
	// One topic by its name and by its id: TestOddTopicRequests has that case.
	for _, t := range slices.Clone(req.Topics) {
		if t.Topic != nil {
			req.Topics = slices.DeleteFunc(req.Topics, func(o kmsg.DeleteTopicsRequestTopic) bool { return o.Topic == nil && o.TopicID == s.topicID(*t.Topic) })
		}
	}
	s.do(at(pick(s, append(versions(kmsg.DeleteTopics), 6, 6, 6)...), req))
}

func (g topics) addPartitions() {
	s := g.scene
	req := &kmsg.CreatePartitionsRequest{TimeoutMillis: g.timeout(), ValidateOnly: s.chance(25)}
	req.Topics = some(s, 2, func() kmsg.CreatePartitionsRequestTopic {
		t := kmsg.CreatePartitionsRequestTopic{Topic: g.topic(), Count: mostly(s, 2+s.rand.Int32N(3), 0, -1, math.MinInt32)}
		if s.chance(40) {
			t.Assignment = some(s, 2, func() kmsg.CreatePartitionsRequestTopicAssignment {
				return kmsg.CreatePartitionsRequestTopicAssignment{Replicas: g.replicas()}
			})
		}
		return t
	})
	s.do(s.anyVersion(req))
}

func (g topics) metadata() {
	s := g.scene
	req := &kmsg.MetadataRequest{Version: pick(s, versions(kmsg.Metadata)[4:]...), // the older ones create topics
		IncludeClusterAuthorizedOperations: s.chance(50), IncludeTopicAuthorizedOperations: s.chance(50)}
	byID := req.Version >= 12 && s.chance(50)
	req.Topics = some(s, 3, func() kmsg.MetadataRequestTopic {
		name := g.topic()
		if byID {
			return kmsg.MetadataRequestTopic{Topic: pick(s, nil, new(""), &name), TopicID: s.topicID(name)}
		}
		return kmsg.MetadataRequestTopic{Topic: &name}
	})
	s.do(req)
}

func (g topics) describe() {
	s := g.scene
	req := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: mostly[int32](s, 2000, 1, 2, 3, 0, -1, math.MaxInt32)}
	// All topics would include those of other tests, which count for the limit.
	for range 1 + s.rand.IntN(3) {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: cmp.Or(g.topic(), ".")})
	}
	if s.chance(40) {
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: mostly(s, req.Topics[0].Topic, g.topic()), Partition: min(g.partition(), 1000)}
	}
	s.do(s.anyVersion(req))
}

func (g topics) electLeaders() {
	s := g.scene
	req := &kmsg.ElectLeadersRequest{ElectionType: mostly(s, int8(s.rand.IntN(2)), 2, -1), TimeoutMillis: g.timeout()}
	req.Topics = some(s, 2, func() kmsg.ElectLeadersRequestTopic {
		return kmsg.ElectLeadersRequestTopic{Topic: g.topic(), Partitions: some(s, 2, g.partition)}
	})
	s.do(s.anyVersion(req))
}

func (g topics) reassign() {
	s := g.scene
	req := &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: g.timeout(), AllowReplicationFactorChange: s.chance(50)}
	req.Topics = some(s, 2, func() kmsg.AlterPartitionAssignmentsRequestTopic {
		return kmsg.AlterPartitionAssignmentsRequestTopic{Topic: g.topic(), Partitions: some(s, 2, func() kmsg.AlterPartitionAssignmentsRequestTopicPartition {
			return kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: g.partition(), Replicas: g.replicas()}
		})}
	})
	s.do(s.anyVersion(req))
}

func (g topics) listReassignments() {
	s := g.scene
	req := &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: g.timeout()}
	req.Topics = some(s, 2, func() kmsg.ListPartitionReassignmentsRequestTopic {
		return kmsg.ListPartitionReassignmentsRequestTopic{Topic: g.topic(), Partitions: some(s, 2, g.partition)}
	})
	s.do(s.anyVersion(req))
}
