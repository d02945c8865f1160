package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/topics"
)

// describeProducers handles DescribeProducers (key 61, KIP-664), which has one version.
//
// As in Kafka, any replica responds with what it has applied, so that an operator can compare them.
// Clients ask the leader unless they are told otherwise.
func (h *logHandlers) describeProducers(_ context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.DescribeProducersRequest)
	resp := kmsg.NewPtrDescribeProducersResponse()
	described := map[namedPartition]bool{} // a response may have thousands of producers for each
	for _, want := range body.Topics {
		t := kmsg.NewDescribeProducersResponseTopic()
		t.Topic = want.Topic
		for _, number := range want.Partitions {
			key := namedPartition{want.Topic, number}
			if described[key] {
				continue
			}
			described[key] = true
			sp := kmsg.NewDescribeProducersResponseTopicPartition()
			sp.Partition = number
			producers, failure := h.producersOf(key)
			if failure != nil {
				sp.ErrorCode, sp.ErrorMessage = failure.Code, failure.Text()
			}
			for _, p := range producers {
				sp.ActiveProducers = append(sp.ActiveProducers, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
					ProducerID: p.ID, ProducerEpoch: int32(p.Epoch), LastSequence: p.LastSequence, LastTimestamp: p.LastTimestamp,
					CoordinatorEpoch: p.CoordinatorEpoch, CurrentTxnStartOffset: int64(p.TransactionStart),
				})
			}
			t.Partitions = append(t.Partitions, sp)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp, nil
}

// producersOf returns the producers that this broker's replica of a partition knows.
func (h *logHandlers) producersOf(partition namedPartition) ([]log.ProducerInfo, *apierror.Error) {
	if failure := topics.CheckName(partition.topic); failure != nil {
		return nil, failure
	}
	topic, exists := h.router.View().TopicNamed(partition.topic)
	if !exists {
		return nil, apierror.New(kerr.UnknownTopicOrPartition, topics.UnknownText)
	}
	_, l, failure := h.router.Leading(topic, partition.number, -1)
	if failure != nil && failure.Code != kerr.NotLeaderForPartition.Code {
		return nil, failure
	}
	if l.Leader && !l.Ready { // it may not have applied all that its predecessor acknowledged
		return nil, apierror.New(kerr.NotLeaderForPartition, "the leader is not ready yet")
	}
	p, held := h.router.Replica(topic.ID, partition.number)
	if !held {
		return nil, apierror.New(kerr.NotLeaderForPartition, "this broker has no replica of the partition")
	}
	return slices.DeleteFunc(p.Log().Producers(), func(p log.ProducerInfo) bool { return p.ID == protocol.InertProducerID }), nil
}
