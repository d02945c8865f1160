package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/topics"
)

// describeTopicPartitions handles DescribeTopicPartitions (key 75, KIP-966).
//
// It returns what Metadata says about topics, in pages: sorted by name, up to a number of
// partitions, with a cursor for the next page. An empty list means all topics. It never creates a
// topic.
func (h *metadataHandlers) describeTopicPartitions(ctx context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.DescribeTopicPartitionsRequest)
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	view := h.meta.recentView(ctx)
	names := namesToDescribe(view, body, r.client.caller)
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
	room := max(min(body.ResponsePartitionLimit, int32(h.configs.Static().Number("max.request.partition.size.limit"))), 1)
	unreachable := h.router.Unreachable(view, r.client.Session)
	for _, name := range names[at:] {
		if r.client.caller.DescribeTopic(name) != nil {
			resp.Topics = append(resp.Topics, undescribed(name, kerr.TopicAuthorizationFailed))
			continue
		}
		if resp.NextCursor != nil { // as in Kafka, a full page still has the denials of later ones
			continue
		}
		t, ok := view.TopicNamed(name)
		if !ok {
			code := kerr.UnknownTopicOrPartition
			if metadata.CheckTopicName(name) != nil {
				code = kerr.InvalidTopicException
			}
			resp.Topics = append(resp.Topics, undescribed(name, code))
			continue
		}
		from, end := int32(0), int32(t.Announced())
		if name == cursor.Topic {
			from = min(cursor.Partition, end)
		}
		to := from + min(room, end-from)
		if room > 0 {
			resp.Topics = append(resp.Topics, h.describePage(t, from, to, unreachable))
		}
		if room -= to - from; to < end {
			resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name, Partition: to}
			if len(body.Topics) == 0 {
				break
			}
		}
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.ErrorCode != kerr.TopicAuthorizationFailed.Code {
			t.AuthorizedOperations = r.client.caller.Operations(acl.Topic, *t.Topic)
		}
	}
	return resp, nil
}

// namesToDescribe returns the topics of all pages, sorted and without duplicates.
func namesToDescribe(view *metadata.View, body *kmsg.DescribeTopicPartitionsRequest, caller *access.Caller) (names []string) {
	for i := range body.Topics {
		names = append(names, body.Topics[i].Topic)
	}
	if len(names) == 0 {
		for t := range view.Topics() { // in which '.' sorts as '_'
			if caller.Sees(t.Name) {
				names = append(names, t.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func undescribed(name string, why *kerr.Error) kmsg.DescribeTopicPartitionsResponseTopic {
	entry := kmsg.NewDescribeTopicPartitionsResponseTopic()
	entry.Topic, entry.ErrorCode = &name, why.Code
	return entry
}

// describePage returns a topic's entry with the partitions [from, to). Unlike in Metadata, a
// partition without a leader, or with an unreachable one, has no error.
func (h *metadataHandlers) describePage(t *metadata.Topic, from, to int32, unreachable []int32) kmsg.DescribeTopicPartitionsResponseTopic {
	entry := kmsg.NewDescribeTopicPartitionsResponseTopic()
	entry.Topic, entry.TopicID, entry.IsInternal = &t.Name, t.ID, topics.IsInternal(t)
	for number := from; number < to; number++ {
		p := h.describePartition(t, number)
		if slices.Contains(unreachable, p.Leader) {
			p.Leader = -1
		}
		entry.Partitions = append(entry.Partitions, kmsg.DescribeTopicPartitionsResponseTopicPartition{
			Partition: number, LeaderID: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR, OfflineReplicas: p.OfflineReplicas,
			// The schema allows null, and the Java client does not expect it.
			EligibleLeaderReplicas: []int32{}, LastKnownELR: []int32{},
		})
	}
	return entry
}
