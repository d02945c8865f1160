// Package resources describes and changes many topics, groups or users with one request.
//
// Each function sends its request once. Its error is the transport's, so the caller checks the error
// codes in what it returns.
package resources

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// ErrIncomplete means that a response has no result for something that was asked.
var ErrIncomplete = errors.New("the broker's response leaves out a part of the request")

// Versions asks which requests and features a broker has.
func Versions(ctx context.Context, broker kmsg.Requestor) (*kmsg.ApiVersionsResponse, error) {
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName = "millrace"
	request.ClientSoftwareVersion = "admin"
	return request.RequestWith(ctx, broker)
}

// Cluster asks for the brokers, and for what the caller may do on the cluster.
func Cluster(ctx context.Context, broker kmsg.Requestor) (*kmsg.DescribeClusterResponse, error) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeClusterAuthorizedOperations = true
	return request.RequestWith(ctx, broker)
}

// Moves asks for all partitions that are being moved.
func Moves(ctx context.Context, controller kmsg.Requestor) (*kmsg.ListPartitionReassignmentsResponse, error) {
	request := kmsg.NewPtrListPartitionReassignmentsRequest()
	ops.MarkOptional(ctx, &request.UnknownTags)
	return request.RequestWith(ctx, controller)
}

// ReplicaDirs asks a broker for the folders and sizes of its replicas of a topic.
func ReplicaDirs(ctx context.Context, broker kmsg.Requestor, topic string, partitions []int32) (*kmsg.DescribeLogDirsResponse, error) {
	request := kmsg.NewPtrDescribeLogDirsRequest()
	request.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: topic, Partitions: partitions}}
	ops.MarkOptional(ctx, &request.UnknownTags)
	return request.RequestWith(ctx, broker)
}

// Group asks one broker about a classic group. Any broker checks the caller's right, coordinator or not.
func Group(ctx context.Context, broker kmsg.Requestor, name string) (*kmsg.DescribeGroupsResponseGroup, error) {
	request := &kmsg.DescribeGroupsRequest{Groups: []string{name}}
	ops.MarkOptional(ctx, &request.UnknownTags)

	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	if len(response.Groups) != 1 {
		return nil, ErrIncomplete
	}
	return &response.Groups[0], nil
}

// Topics asks for the partitions of topics, and perhaps for what the caller may do on them. It creates none.
func Topics(ctx context.Context, broker kmsg.Requestor, names []string, withOperations bool) ([]kmsg.MetadataResponseTopic, error) {
	query := ops.MetadataQuery{Topics: names, Operations: withOperations, Optional: ops.IsOptional(ctx), Tags: []uint32{tags.DefaultReplicas}}
	response, err := query.Ask(ctx, broker)
	if err != nil {
		return nil, err
	}
	if len(response.Topics) != len(names) {
		return nil, ErrIncomplete
	}
	return response.Topics, nil
}

// KeepsAll reports whether a broker confirms that a topic is neither keyed nor compacted. Kafka never does.
func KeepsAll(ctx context.Context, broker kmsg.Requestor, topic string) (bool, error) {
	response, err := ops.MetadataQuery{Topics: []string{topic}, Tags: []uint32{tags.KeepsAll}}.Ask(ctx, broker)
	if err != nil {
		return false, err
	}
	return len(response.Topics) == 1 && tags.Has(&response.Topics[0].UnknownTags, tags.KeepsAll), nil
}

// KeySet says which configurations to describe.
type KeySet int

// The sets of keys.
const (
	OwnKeys KeySet = iota // at least those that are set on a topic
	AllKeys               // with their synonyms
)

// Configs asks for the configurations of topics or of groups.
func Configs(ctx context.Context, broker kmsg.Requestor, kind kmsg.ConfigResourceType, names []string, which KeySet) ([]kmsg.DescribeConfigsResponseResource, error) {
	described, err := ops.ConfigsQuery{Kind: kind, Names: names, Synonyms: which == AllKeys, OwnKeys: which == OwnKeys}.Ask(ctx, broker)
	if err != nil {
		return nil, err
	}
	if len(described) != len(names) {
		return nil, ErrIncomplete
	}
	return described, nil
}

// TopicKeys names some configurations of a topic.
type TopicKeys struct {
	Topic string
	Keys  []string
}

// DocumentedConfigs asks for some keys of topics, with their synonyms and their documentation.
func DocumentedConfigs(ctx context.Context, broker kmsg.Requestor, wanted []TopicKeys) ([]kmsg.DescribeConfigsResponseResource, error) {
	query := ops.ConfigsQuery{Kind: kmsg.ConfigResourceTypeTopic, Synonyms: true, Documentation: true}
	for _, w := range wanted {
		query.Names = append(query.Names, w.Topic)
	}

	request := query.Request(ctx)
	for i, w := range wanted {
		request.Resources[i].ConfigNames = w.Keys
	}

	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	return response.Resources, nil
}

// ConfiguredGroups asks for the groups that have configurations.
func ConfiguredGroups(ctx context.Context, broker kmsg.Requestor) (*kmsg.ListConfigResourcesResponse, error) {
	request := kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}}
	return request.RequestWith(ctx, broker)
}

// ShareGroup asks for a share group, and for what the caller may do on it.
func ShareGroup(ctx context.Context, coordinator kmsg.Requestor, name string) (*kmsg.ShareGroupDescribeResponseGroup, error) {
	request := kmsg.ShareGroupDescribeRequest{GroupIDs: []string{name}, IncludeAuthorizedOperations: true}
	response, err := request.RequestWith(ctx, coordinator)
	if err != nil {
		return nil, err
	}
	if len(response.Groups) != 1 {
		return nil, ErrIncomplete
	}
	return &response.Groups[0], nil
}

// Users asks for all users and their [tags.MemberOf], and perhaps for their [tags.Verifiers].
func Users(ctx context.Context, broker kmsg.Requestor, withVerifiers bool) (*kmsg.DescribeUserSCRAMCredentialsResponse, error) {
	request := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	request.UnknownTags.Set(tags.MemberOf, nil)
	if withVerifiers {
		request.UnknownTags.Set(tags.Verifiers, nil)
	}
	return request.RequestWith(ctx, broker)
}
