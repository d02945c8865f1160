package server

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

// DescribeTopicPartitions (key 75, KIP-966). In Kafka it needs DESCRIBE on the topic.
//
// It says what Metadata says of topics, in pages: sorted by name, up to a number of partitions, and
// with a cursor that tells where the next page begins. No topics is all; none is ever created.
func handleDescribeTopicPartitions(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.DescribeTopicPartitionsRequest)
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	view := n.recentView(ctx)
	names := namesToDescribe(view, body)
	var cursor kmsg.DescribeTopicPartitionsRequestCursor
	if body.Cursor != nil {
		cursor = *body.Cursor
	}
	at, listed := slices.BinarySearch(names, cursor.Topic)
	if cursor.Partition < 0 || body.Cursor != nil && len(body.Topics) > 0 && !listed {
		if len(body.Topics) > 0 { // Kafka responds to each entry here, also to a repeated one
			names = names[:0]
			for _, t := range body.Topics {
				names = append(names, t.Topic)
			}
		}
		for _, name := range names {
			resp.Topics = append(resp.Topics, undescribed(name, kerr.InvalidRequest))
		}
		return resp, nil
	}
	room := max(min(body.ResponsePartitionLimit, int32(n.settings.Number("max.request.partition.size.limit"))), 1)
	for _, name := range names[at:] {
		t, ok := view.TopicNamed(name)
		if !ok {
			code := kerr.UnknownTopicOrPartition
			if metadata.CheckTopicName(name) != nil {
				code = kerr.InvalidTopicException
			}
			missing := undescribed(name, code)
			missing.AuthorizedOperations = topicOperations
			resp.Topics = append(resp.Topics, missing)
			continue
		}
		from, end := int32(0), int32(t.Announced())
		if name == cursor.Topic {
			from = min(cursor.Partition, end)
		}
		to := from + min(room, end-from)
		if room > 0 {
			resp.Topics = append(resp.Topics, describePage(n, t, from, to))
		}
		if room -= to - from; to < end {
			resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name, Partition: to}
			break
		}
	}
	return resp, nil
}

// namesToDescribe are the topics of all pages, sorted, each once.
func namesToDescribe(view *metadata.View, body *kmsg.DescribeTopicPartitionsRequest) (names []string) {
	for i := range body.Topics {
		names = append(names, body.Topics[i].Topic)
	}
	if len(names) == 0 {
		for t := range view.Topics() { // in which '.' sorts as '_'
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func undescribed(name string, why *kerr.Error) kmsg.DescribeTopicPartitionsResponseTopic {
	answer := kmsg.NewDescribeTopicPartitionsResponseTopic()
	answer.Topic, answer.ErrorCode = &name, why.Code
	return answer
}

// describePage is a topic's entry with the partitions [from, to). Unlike in Metadata, one without a
// leader has no error.
func describePage(n *node, t *metadata.Topic, from, to int32) kmsg.DescribeTopicPartitionsResponseTopic {
	answer := kmsg.NewDescribeTopicPartitionsResponseTopic()
	answer.Topic, answer.TopicID, answer.IsInternal, answer.AuthorizedOperations = &t.Name, t.ID, internalTopic(t.Name), topicOperations
	for number := from; number < to; number++ {
		p := describePartition(n, t, number)
		answer.Partitions = append(answer.Partitions, kmsg.DescribeTopicPartitionsResponseTopicPartition{
			Partition: number, LeaderID: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR, OfflineReplicas: p.OfflineReplicas,
			// The schema allows null, and the Java client does not expect it.
			EligibleLeaderReplicas: []int32{}, LastKnownELR: []int32{},
		})
	}
	return answer
}
