package ops

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Operations has a bit for each that the caller may do on a resource. It is negative if that is not told.
type Operations int32

// Allow reports false if the cluster says that it would deny an operation.
func (o Operations) Allow(operation kmsg.ACLOperation) bool {
	return o < 0 || o&(1<<operation|1<<kmsg.ACLOperationAll) != 0
}

// MayBeAllOnCluster reports whether the operations on the cluster are those that an ACL for All would give.
// That includes deleting any topic, which no list of operations shows.
func (o Operations) MayBeAllOnCluster() bool {
	return o.Allow(kmsg.ACLOperationCreate) && o.Allow(kmsg.ACLOperationAlter) && o.Allow(kmsg.ACLOperationAlterConfigs) &&
		o.Allow(kmsg.ACLOperationClusterAction) && o.Allow(kmsg.ACLOperationIdempotentWrite)
}

// With returns the operations and one more.
func (o Operations) With(operation kmsg.ACLOperation) Operations { return o | 1<<operation }

// TopicOperations asks once what the caller may do on a topic, which need not exist. exists is false also
// if the caller may not know.
func TopicOperations(ctx context.Context, t Transport, topic string) (allowed Operations, exists bool, err error) {
	response, err := MetadataQuery{Topics: []string{topic}, Operations: true, Optional: IsOptional(ctx)}.Ask(ctx, AnyBroker(t))
	if err != nil {
		return 0, false, err
	}

	topics := response.Topics
	if len(topics) != 1 {
		return 0, false, ErrOmitted
	}

	code := topics[0].ErrorCode
	switch code {
	case 0, kerr.UnknownTopicOrPartition.Code:
		return Operations(topics[0].AuthorizedOperations), code == 0, nil
	case kerr.TopicAuthorizationFailed.Code:
		return 0, false, nil
	}
	return 0, false, kerr.ErrorForCode(code)
}

// MayCreateTopic asks once whether the caller has Create on a topic or on the cluster. It creates nothing.
func MayCreateTopic(ctx context.Context, t Transport, topic string) (bool, error) {
	created, err := Creation{ValidateOnly: true}.Create(ctx, AnyBroker(t), TopicSpec{Name: topic, Partitions: 1, Replicas: BrokersDefault})
	if err != nil {
		return false, err
	}
	return created.ErrorCode != kerr.TopicAuthorizationFailed.Code, nil
}

// GroupOperations asks once what the caller may do on a group, which need not exist.
func GroupOperations(ctx context.Context, t Transport, group string) (Operations, error) {
	coordinator, err := FindCoordinator(ctx, t, group)
	if err != nil {
		return 0, err
	}
	if coordinator.ErrorCode == kerr.GroupAuthorizationFailed.Code {
		return 0, nil
	}
	if coordinator.ErrorCode != 0 {
		return 0, kerr.ErrorForCode(coordinator.ErrorCode)
	}

	request := &kmsg.DescribeGroupsRequest{Groups: []string{group}, IncludeAuthorizedOperations: true}
	response, err := t.RequestBroker(ctx, coordinator.NodeID, describeAnyGroup{request})
	if err != nil {
		return 0, err
	}

	groups := response.(*kmsg.DescribeGroupsResponse).Groups
	if len(groups) != 1 {
		return 0, ErrOmitted
	}
	return Operations(groups[0].AuthorizedOperations), kerr.ErrorForCode(groups[0].ErrorCode)
}

// describeAnyGroup is DescribeGroups in a version that tells the operations on a missing group too.
type describeAnyGroup struct{ *kmsg.DescribeGroupsRequest }

// MaxVersion implements [kmsg.Request].
func (describeAnyGroup) MaxVersion() int16 { return 5 }

// TransactionalIDOperations asks once whether the caller has Write on a transactional id. Describe is taken
// for granted. No API tells that, so it ends the transaction of a producer that cannot exist: any broker
// checks the right first, and then rejects the request. That fences nobody, and stores nothing.
func TransactionalIDOperations(ctx context.Context, t Transport, id string) (Operations, error) {
	cluster, err := MetadataQuery{}.Ask(ctx, AnyBroker(t))
	if err != nil {
		return 0, err
	}
	if len(cluster.Brokers) == 0 {
		return 0, ErrOmitted
	}

	var response kmsg.Response
	request := &kmsg.EndTxnRequest{TransactionalID: id, ProducerID: math.MaxInt64}
	for _, broker := range cluster.Brokers {
		response, err = t.RequestBroker(ctx, broker.NodeID, request)
		if err == nil {
			break
		}
	}
	if err != nil {
		return 0, err
	}

	allowed := Operations(0).With(kmsg.ACLOperationDescribe)
	if response.(*kmsg.EndTxnResponse).ErrorCode == kerr.TransactionalIDAuthorizationFailed.Code {
		return allowed, nil
	}
	return allowed.With(kmsg.ACLOperationWrite), nil
}
