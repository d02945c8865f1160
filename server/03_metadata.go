package server

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Metadata (key 3). Version 1 brings racks, the controller and "no topics"
// (before, an empty list meant all), 2 the cluster id, 4 the choice of automatic
// creation, 5 offline replicas, 7 leader epochs, 8 authorized operations, 9
// flexible encoding, 10 topic ids, 12 requests by topic id alone, 13 an error
// code of the whole answer.
//
// Any broker answers, from its own copy of the metadata; who leads what comes
// from the leadership that the brokers tell each other. Fenced brokers (see fenced)
// are not listed, as in Kafka: clients ask every listed broker for its groups, and
// would wait for the dead ones. As replicas they are named, and told to be offline.
func handleMetadata(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.MetadataRequest)
	resp := kmsg.NewPtrMetadataResponse()
	if body.Version < 12 && slices.ContainsFunc(body.Topics, func(t kmsg.MetadataRequestTopic) bool { return t.Topic == nil || t.TopicID != [16]byte{} }) {
		return rejectTopicIDs(body), nil
	}
	n.awaitBrokers(ctx)
	id := n.cluster.ClusterID()
	resp.ClusterID = &id
	resp.ControllerID = controllerID(n)
	resp.AuthorizedOperations = math.MinInt32
	if body.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = clusterOperations
	}
	var topics []kmsg.MetadataResponseTopic
	if body.Topics == nil || body.Version == 0 && len(body.Topics) == 0 {
		for t := range n.cluster.View().Topics() {
			topics = append(topics, describeTopic(n, t, body.IncludeTopicAuthorizedOperations))
		}
	}
	mayCreate := n.settings.AutoCreate && (body.Version < 4 || body.AllowAutoTopicCreation)
	// Each topic once, as in Kafka: else a request of a megabyte is answered with gigabytes.
	seen := map[topicRef]bool{}
	for _, want := range body.Topics {
		ref := topicRef{id: want.TopicID}
		if want.Topic != nil && ref.id.IsZero() { // the Java client sends an empty name with an id
			ref = topicRef{name: *want.Topic}
		}
		if !seen[ref] {
			seen[ref] = true
			topics = append(topics, metadataTopic(ctx, n, body, ref, mayCreate))
		}
	}
	if n.awaitSuccessors(ctx, n.vacantIn(topics), leaderPatience, r.client.Backlogged) {
		for i := range topics {
			if t, ok := n.cluster.View().Topic(topics[i].TopicID); ok && topics[i].ErrorCode == 0 {
				topics[i] = describeTopic(n, t, body.IncludeTopicAuthorizedOperations)
			}
		}
	}
	resp.Topics = topics
	view := n.cluster.View()
	fenced := n.fenced(view)
	for _, a := range n.addresses(view, r.client) {
		if fenced[a.node] {
			continue
		}
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = int32(a.node), a.host, a.port, a.rack
		resp.Brokers = append(resp.Brokers, b)
	}
	return resp, nil
}

// rejectTopicIDs responds as Kafka does to versions 10 and 11, whose requests have a field for a
// topic id, but whose responses cannot leave out the name of an unknown topic.
func rejectTopicIDs(body *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	for _, want := range body.Topics {
		t := kmsg.NewMetadataResponseTopic()
		t.Topic, t.TopicID, t.ErrorCode = cmp.Or(want.Topic, new("")), want.TopicID, kerr.InvalidRequest.Code
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// vacantIn are the partitions of an answer for which it has no leader, or one that may be
// gone.
func (n *node) vacantIn(topics []kmsg.MetadataResponseTopic) map[seat]segment.Term {
	seats := map[seat]segment.Term{}
	for i := range topics {
		for j := range topics[i].Partitions {
			if p := &topics[i].Partitions[j]; p.Leader < 0 || !n.serves(metadata.NodeID(p.Leader)) {
				seats[seat{topics[i].TopicID, p.Partition}] = 0
			}
		}
	}
	return seats
}

// metadataTopic answers for one topic that was asked for, and creates it where
// that is wanted.
func metadataTopic(ctx context.Context, n *node, body *kmsg.MetadataRequest, ref topicRef, mayCreate bool) kmsg.MetadataResponseTopic {
	t, failure := n.topic(n.cluster.View(), ref)
	if failure != nil && ref.id.IsZero() {
		if err := metadata.CheckTopicName(ref.name); err != nil {
			failure = fail(kerr.InvalidTopicException, "")
		} else if mayCreate {
			t, failure = n.creating.automatic(ctx, n, ref.name)
		}
	}
	if failure == nil {
		return describeTopic(n, t, body.IncludeTopicAuthorizedOperations)
	}
	answer := kmsg.NewMetadataResponseTopic()
	answer.ErrorCode, answer.TopicID = failure.code, ref.id
	answer.AuthorizedOperations = math.MinInt32
	if body.IncludeTopicAuthorizedOperations && ref.id.IsZero() {
		answer.AuthorizedOperations = topicOperations
	}
	if ref.id.IsZero() {
		answer.Topic = &ref.name
	}
	return answer
}

// describeTopic is a topic's entry.
func describeTopic(n *node, t *metadata.Topic, operations bool) kmsg.MetadataResponseTopic {
	answer := kmsg.NewMetadataResponseTopic()
	answer.Topic, answer.TopicID, answer.IsInternal = &t.Name, t.ID, internalTopic(t.Name)
	answer.AuthorizedOperations = math.MinInt32
	if operations {
		answer.AuthorizedOperations = topicOperations
	}
	answer.Partitions = make([]kmsg.MetadataResponseTopicPartition, t.Announced())
	for i := range answer.Partitions {
		answer.Partitions[i] = describePartition(n, t, int32(i))
	}
	return answer
}

// holders are the brokers that have a replica of a partition or are to have one, the preferred
// leader first. As in Kafka (KIP-455) those that it is moved away from are among them, at the end,
// until they are gone: one of them may be all there is, and lead.
func holders(p *metadata.Partition) []int32 {
	all := make([]int32, 0, len(p.Replicas)+len(p.Leaving))
	for _, r := range p.Replicas {
		all = append(all, int32(r.Node))
	}
	for _, r := range p.Leaving { // also a lost one whose successor is on the same broker
		if !slices.Contains(all, int32(r.Node)) {
			all = append(all, int32(r.Node))
		}
	}
	return all
}

// describePartition is a partition's entry. Without a known leader it says
// LEADER_NOT_AVAILABLE, after which clients ask again.
func describePartition(n *node, t *metadata.Topic, number int32) kmsg.MetadataResponseTopicPartition {
	sp := kmsg.NewMetadataResponseTopicPartition()
	sp.Partition, sp.Leader, sp.LeaderEpoch = number, -1, -1
	sp.Replicas, sp.ISR, sp.OfflineReplicas = holders(&t.Partitions[number]), []int32{}, []int32{}
	for _, id := range sp.Replicas {
		if !n.alive(metadata.NodeID(id)) {
			sp.OfflineReplicas = append(sp.OfflineReplicas, id)
		}
	}
	l, ok := n.cluster.Leader(t.ID, number)
	for _, node := range l.InSync {
		// What the leader told last may be older or newer than this broker's metadata.
		if slices.Contains(sp.Replicas, int32(node)) {
			sp.ISR = append(sp.ISR, int32(node))
		}
	}
	if !ok || l.Node == replication.NoLeader {
		sp.ErrorCode = kerr.LeaderNotAvailable.Code
		return sp
	}
	sp.Leader, sp.LeaderEpoch = int32(l.Node), int32(l.Term)
	return sp
}
