package ops

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The special timestamps of ListOffsets, and the isolation levels.
const (
	Latest, Earliest               = -1, -2
	ReadUncommitted, ReadCommitted = 0, 1
)

// Lookup is what a ListOffsets request asks about each of its partitions.
type Lookup struct {
	Timestamp int64
	Isolation int8
}

// The lookups that need no time.
var (
	LogStart      = Lookup{Earliest, ReadUncommitted}
	StableEnd     = Lookup{Latest, ReadCommitted}
	HighWatermark = Lookup{Latest, ReadUncommitted}
)

// Partition names a partition.
type Partition struct {
	Topic string
	Index int32
}

// Listed is the response to a Lookup for one partition. With Err, Offset means nothing.
type Listed struct {
	Offset int64
	Err    error
}

// OffsetsQuery is a ListOffsets request.
type OffsetsQuery struct {
	Lookup     Lookup
	Partitions []Partition
	// Adjust may give the entry of each partition a leader epoch or tagged fields. It may be nil.
	Adjust func(Partition, *kmsg.ListOffsetsRequestTopicPartition)
}

// Request builds the request, which names each topic once.
func (q OffsetsQuery) Request() *kmsg.ListOffsetsRequest {
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = q.Lookup.Isolation

	placeOf := map[string]int{}
	for _, p := range q.Partitions {
		if _, has := placeOf[p.Topic]; !has {
			placeOf[p.Topic] = len(request.Topics)
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
		}

		topic := &request.Topics[placeOf[p.Topic]]
		topic.Partitions = append(topic.Partitions,
			kmsg.ListOffsetsRequestTopicPartition{Partition: p.Index, CurrentLeaderEpoch: -1, Timestamp: q.Lookup.Timestamp})
		if q.Adjust != nil {
			q.Adjust(p, &topic.Partitions[len(topic.Partitions)-1])
		}
	}
	return request
}

// Ask sends the request once, to the partitions' leader or to a franz-go client, which finds the leaders.
// It returns a result for each partition, in their order.
func (q OffsetsQuery) Ask(ctx context.Context, leader kmsg.Requestor) []Listed {
	if len(q.Partitions) == 0 {
		return nil
	}

	// If only some leaders fail, franz-go returns both an error and what the others have said.
	response, err := q.Request().RequestWith(ctx, leader)
	found := map[Partition]Listed{}
	if response != nil {
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				found[Partition{t.Topic, p.Partition}] = Listed{p.Offset, kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}

	results := make([]Listed, len(q.Partitions))
	for i, p := range q.Partitions {
		listed, has := found[p]
		if !has {
			listed.Err = cmp.Or(err, ErrOmitted)
		}
		results[i] = listed
	}
	return results
}

// TopicOffsets is the response to a Lookup for a whole topic.
type TopicOffsets struct {
	// Found has the offsets of the partitions that did not fail. It is nil if the topic itself failed.
	Found map[int32]int64
	// Err is the topic's failure, or the first of a partition.
	Err error
}

// Of returns the offset of a partition, or -1 if it was not found.
func (t TopicOffsets) Of(partition int32) int64 {
	if offset, found := t.Found[partition]; found {
		return offset
	}
	return -1
}

// OffsetsOfTopics makes a lookup in all partitions of some topics, and returns a result for each topic.
// It takes the partitions from [MetadataQuery.AskCached]. The offsets are never cached.
func OffsetsOfTopics(ctx context.Context, client *kgo.Client, lookup Lookup, topics ...string) map[string]TopicOffsets {
	results := make(map[string]TopicOffsets, len(topics))
	if len(topics) == 0 {
		return results
	}

	var described map[string]kmsg.MetadataResponseTopic
	response, err := MetadataQuery{Topics: topics}.AskCached(ctx, client)
	if err == nil {
		described = TopicsByName(response)
	}

	query := OffsetsQuery{Lookup: lookup}
	for _, name := range topics {
		if _, repeated := results[name]; repeated {
			continue
		}

		topic, has := described[name]
		switch {
		case !has:
			results[name] = TopicOffsets{Err: cmp.Or(err, ErrOmitted)}
		case topic.ErrorCode != 0:
			results[name] = TopicOffsets{Err: kerr.ErrorForCode(topic.ErrorCode)}
		default:
			results[name] = TopicOffsets{Found: map[int32]int64{}}
			for _, p := range topic.Partitions {
				query.Partitions = append(query.Partitions, Partition{name, p.Partition})
			}
		}
	}

	for i, listed := range query.Ask(ctx, client) {
		p := query.Partitions[i]
		result := results[p.Topic]
		if listed.Err == nil {
			result.Found[p.Index] = listed.Offset
		}
		result.Err = cmp.Or(result.Err, listed.Err)
		results[p.Topic] = result
	}
	return results
}

// OffsetsOfTopic is OffsetsOfTopics for one topic.
func OffsetsOfTopic(ctx context.Context, client *kgo.Client, lookup Lookup, topic string) TopicOffsets {
	return OffsetsOfTopics(ctx, client, lookup, topic)[topic]
}
