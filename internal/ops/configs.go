package ops

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// ConfigsQuery is a DescribeConfigs request for resources of one kind.
type ConfigsQuery struct {
	Kind  kmsg.ConfigResourceType
	Names []string
	// Keys is nil for all keys.
	Keys                    []string
	Synonyms, Documentation bool
	// OwnKeys lets a broker leave out the keys that are not set on a topic.
	OwnKeys bool
}

// Request builds the request, which is marked if ctx comes from [Optional].
func (q ConfigsQuery) Request(ctx context.Context) *kmsg.DescribeConfigsRequest {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.IncludeSynonyms = q.Synonyms
	request.IncludeDocumentation = q.Documentation

	for _, name := range q.Names {
		// The tags go on each resource, since franz-go drops those of a request that it splits.
		resource := kmsg.DescribeConfigsRequestResource{ResourceType: q.Kind, ResourceName: name, ConfigNames: q.Keys}
		if q.OwnKeys {
			resource.UnknownTags.Set(tags.OwnConfigs, nil)
		}
		MarkOptional(ctx, &resource.UnknownTags)
		request.Resources = append(request.Resources, resource)
	}
	return request
}

// Ask sends the request once. The caller checks the error code of each resource.
func (q ConfigsQuery) Ask(ctx context.Context, broker kmsg.Requestor) ([]kmsg.DescribeConfigsResponseResource, error) {
	response, err := q.Request(ctx).RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	return response.Resources, nil
}
