package ops

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// MetadataQuery is a Metadata request. The zero value asks for the brokers and for no topic.
type MetadataQuery struct {
	Topics []string
	// AllTopics asks for all that the caller may describe, in place of Topics.
	AllTopics bool
	// Operations asks what the caller may do on each topic.
	Operations bool
	// CreatesTopics lets a broker create those of Topics that do not exist.
	CreatesTopics bool
	// Optional keeps a denial from being recorded. See [Optional].
	Optional bool
	// Tags are tagged fields without a value, which ask Millrace for more.
	Tags []uint32
}

// Request builds the request.
func (q MetadataQuery) Request() *kmsg.MetadataRequest {
	request := kmsg.NewPtrMetadataRequest()
	request.IncludeTopicAuthorizedOperations = q.Operations
	request.AllowAutoTopicCreation = q.CreatesTopics

	// The protocol takes a null list for all topics, and an empty one for none.
	if !q.AllTopics {
		request.Topics = make([]kmsg.MetadataRequestTopic, len(q.Topics))
		for i, name := range q.Topics {
			request.Topics[i].Topic = &name
		}
	}

	for _, tag := range q.Tags {
		request.UnknownTags.Set(tag, nil)
	}
	if q.Optional {
		request.UnknownTags.Set(tags.Optional, nil)
	}
	return request
}

// Ask sends the request once. The caller checks the error code of each topic.
func (q MetadataQuery) Ask(ctx context.Context, broker kmsg.Requestor) (*kmsg.MetadataResponse, error) {
	return q.Request().RequestWith(ctx, broker)
}

// AskCached is Ask, but takes what the client has learned in the last few seconds. So it may show a
// topic that was just deleted, or a leader that is dead. It serves only Topics and AllTopics.
func (q MetadataQuery) AskCached(ctx context.Context, client *kgo.Client) (*kmsg.MetadataResponse, error) {
	return client.RequestCachedMetadata(ctx, q.Request(), 0)
}

// BrokerIDs returns the brokers that were up in the last few seconds, sorted.
func BrokerIDs(ctx context.Context, client *kgo.Client) ([]int32, error) {
	response, err := MetadataQuery{}.AskCached(ctx, client)
	if err != nil {
		return nil, err
	}

	var ids []int32
	for _, b := range response.Brokers {
		ids = append(ids, b.NodeID)
	}
	slices.Sort(ids)
	return ids, nil
}

// TopicsByName returns the topics of a response.
func TopicsByName(response *kmsg.MetadataResponse) map[string]kmsg.MetadataResponseTopic {
	topics := make(map[string]kmsg.MetadataResponseTopic, len(response.Topics))
	for _, t := range response.Topics {
		if t.Topic != nil {
			topics[*t.Topic] = t
		}
	}
	return topics
}

// HasTopic asks once whether a topic exists that the caller may describe. It creates none.
func HasTopic(ctx context.Context, cluster kmsg.Requestor, name string) (bool, error) {
	response, err := MetadataQuery{Topics: []string{name}}.Ask(ctx, cluster)
	if err != nil {
		return false, err
	}
	return len(response.Topics) == 1 && len(response.Topics[0].Partitions) > 0, nil
}
