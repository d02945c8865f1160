//go:build differential

package differential

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// changesMetadata reports whether a request may write to the cluster's metadata, which a Kafka
// broker applies only after its controller has responded.
func changesMetadata(req kmsg.Request) bool {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		return len(req.Topics) > 0 && (req.Version < 4 || req.AllowAutoTopicCreation)
	case *kmsg.CreateTopicsRequest, *kmsg.DeleteTopicsRequest, *kmsg.CreatePartitionsRequest, *kmsg.AlterConfigsRequest,
		*kmsg.IncrementalAlterConfigsRequest, *kmsg.AlterPartitionAssignmentsRequest, *kmsg.ElectLeadersRequest,
		*kmsg.CreateACLsRequest, *kmsg.DeleteACLsRequest, *kmsg.AlterClientQuotasRequest, *kmsg.AlterUserSCRAMCredentialsRequest:
		return true
	}
	return false
}

// mustCall sends a request to one broker, without comparing.
func mustCall[R kmsg.Response](s *scene, c *conn, req kmsg.Request) R {
	s.t.Helper()
	resp, err := c.call(req)
	if err != nil {
		s.t.Fatalf("%s at %s: %v", APIName(kmsg.Key(req.Key())), c.address, err)
	}
	return resp.(R)
}

// settle waits until both brokers have applied all changes of the metadata, and pairs the ids and
// leader epochs of the scene's topics.
func (s *scene) settle() {
	s.t.Helper()
	// Kafka shows a change first and then acts on it, before it takes the next. So when a second
	// marker shows, it has acted on all that came before the first.
	s.awaitMarker()
	s.awaitMarker()
	kafka, millrace := s.ownTopics(s.side.kafka), s.ownTopics(s.side.millrace)
	s.topics = nil
	for _, name := range slices.Sorted(maps.Keys(kafka)) {
		k := kafka[name]
		s.topics = append(s.topics, k)
		m, ok := millrace[name]
		if !ok {
			continue
		}
		s.compare.Pair("TopicID", k.TopicID, m.TopicID)
		for i := range min(len(k.Partitions), len(m.Partitions)) {
			s.compare.PairEpochs(name, k.TopicID, int32(i), k.Partitions[i].LeaderEpoch, m.Partitions[i].LeaderEpoch)
		}
	}
}

// abortsFirst is the label of an InitProducerId whose first response from Kafka is to be compared.
const abortsFirst = "a transaction is open or ending"

// settleTransaction waits until both brokers have written the markers that the request caused.
// Where Kafka has aborted a transaction and tells the client to ask again, it asks again.
func (e *exchange) settleTransaction() {
	s := e.client.scene
	s.t.Helper()
	switch req := e.req.(type) {
	case *kmsg.EndTxnRequest:
		s.awaitEnd(req.TransactionalID)
	case *kmsg.InitProducerIDRequest:
		if resp, ok := e.kafka.(*kmsg.InitProducerIDResponse); ok && resp.ErrorCode == kerr.ConcurrentTransactions.Code {
			if s.awaitEnd(*req.TransactionalID); !slices.Contains(e.labels, abortsFirst) {
				e.kafka = mustCall[kmsg.Response](s, e.client.kafka, req)
			}
		}
	}
}

// awaitEnd returns when neither broker is writing markers for a transactional id.
func (s *scene) awaitEnd(id string) {
	s.t.Helper()
	for _, c := range []*conn{s.side.kafka, s.side.millrace} {
		err := poll("the markers at "+c.address, func() (bool, error) {
			resp := mustCall[*kmsg.DescribeTransactionsResponse](s, c, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
			return !strings.HasPrefix(resp.TransactionStates[0].State, "Prepare"), nil
		})
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

// awaitMarker writes a record to Kafka's metadata log and waits until the broker shows it. The
// record is a quota for a client that does not exist, whose name is foreign to every scene.
func (s *scene) awaitMarker() {
	s.t.Helper()
	name, value := "scene-00000000-"+strings.TrimPrefix(s.prefix, "scene-"), float64(1+rand.Int32())
	mustCall[kmsg.Response](s, s.side.kafka, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: &name}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: value}},
	}}})
	describe := &kmsg.DescribeClientQuotasRequest{
		Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "client-id", Match: &name}},
	}
	err := poll("Kafka to apply its metadata", func() (bool, error) {
		entries := mustCall[*kmsg.DescribeClientQuotasResponse](s, s.side.kafka, describe).Entries
		return len(entries) == 1 && entries[0].Values[0].Value == value, nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

// ownTopics describes, once all their partitions have leaders, the topics of this scene and those
// of no scene.
func (s *scene) ownTopics(c *conn) map[string]kmsg.MetadataResponseTopic {
	s.t.Helper()
	var topics map[string]kmsg.MetadataResponseTopic
	err := poll("leaders at "+c.address, func() (bool, error) {
		topics = map[string]kmsg.MetadataResponseTopic{}
		for _, t := range mustCall[*kmsg.MetadataResponse](s, c, latest(kmsg.NewPtrMetadataRequest())).Topics {
			if s.compare.Foreign(*t.Topic) {
				continue
			}
			if slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 }) {
				return false, nil
			}
			slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return int(a.Partition - b.Partition) })
			topics[*t.Topic] = t
		}
		return true, nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return topics
}

// createTopic creates a topic of the scene on both brokers and returns its name. The
// configuration comes as "key=value".
func (s *scene) createTopic(suffix string, partitions int32, configs ...string) string {
	s.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: s.name(suffix), NumPartitions: partitions, ReplicationFactor: 1}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	// Version 4 is the last whose response does not list the topic's configuration.
	req := &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	if resp := ask[*kmsg.CreateTopicsResponse](s, req); resp.Topics[0].ErrorCode != 0 || s.diverged && s.t.Failed() {
		s.t.Fatalf("create topic %s: Kafka says %s", suffix, Format(resp))
	}
	return topic.Topic
}

// topicID is Kafka's id of a topic, or one that no topic has.
func (s *scene) topicID(name string) [16]byte {
	for _, t := range s.topics {
		if *t.Topic == name {
			return t.TopicID
		}
	}
	return [16]byte{0: 0xee, 15: byte(len(name))}
}

// deleteTopics removes the scene's topics from both brokers.
func (s *scene) deleteTopics() {
	for _, c := range []*conn{s.side.kafka, s.side.millrace} {
		req := &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 60_000}
		for name := range s.ownTopics(c) {
			if strings.Contains(name, s.prefix) {
				req.TopicNames = append(req.TopicNames, name)
			}
		}
		if len(req.TopicNames) > 0 {
			mustCall[kmsg.Response](s, c, req)
		}
	}
}
