package connector

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

// rightsToRun returns all that a copy of a connector needs.
func rightsToRun(d Declared) []Right {
	reports := OnTopic(connectorstatus.Topic, kmsg.ACLOperationCreate, kmsg.ACLOperationRead, kmsg.ACLOperationWrite)
	return append(d.Rights(), reports)
}

// operations has a bit for each that the caller may do on a resource. It is negative if that is not told.
type operations int32

func (o operations) allow(operation kmsg.ACLOperation) bool {
	return o < 0 || o&(1<<operation|1<<kmsg.ACLOperationAll) != 0
}

// denials returns an error for each operation that the cluster would deny. It changes nothing.
func (s *Session) denials(ctx context.Context, rights []Right) (denied []error, err error) {
	for _, right := range rights {
		ask, kind, code := s.topicOperations, "topic", kerr.TopicAuthorizationFailed
		if right.Resource == kmsg.ACLResourceTypeGroup {
			ask, kind, code = s.groupOperations, "group", kerr.GroupAuthorizationFailed
		}

		var allowed operations
		err := patiently(ctx, func() (err error) {
			allowed, err = ask(ctx, right)
			return client.Typed(err)
		})
		if err != nil {
			return nil, fmt.Errorf("ask for the rights on %s %q: %w", kind, right.Name, err)
		}

		for _, operation := range right.Operations {
			if !allowed.allow(operation) {
				denied = append(denied, s.cluster.Lacks(code, fmt.Sprintf("%s on %s %q", operationName(operation), kind, right.Name)))
			}
		}
	}
	return denied, nil
}

// topicOperations returns what the caller may do on a topic. Create is among it if there is no need.
func (s *Session) topicOperations(ctx context.Context, right Right) (operations, error) {
	request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &right.Name}}, IncludeTopicAuthorizedOperations: true}
	response, _, err := s.transport.Request(ctx, request)
	if err != nil {
		return 0, err
	}

	topics := response.(*kmsg.MetadataResponse).Topics
	if len(topics) != 1 {
		return 0, ops.ErrOmitted
	}
	const create = 1 << kmsg.ACLOperationCreate

	allowed := operations(topics[0].AuthorizedOperations)
	switch err := kerr.ErrorForCode(topics[0].ErrorCode); err {
	case nil:
		return allowed | create, nil
	case kerr.TopicAuthorizationFailed:
		// Who may not describe a topic does not learn whether it exists, either.
		allowed = 0
	case kerr.UnknownTopicOrPartition:
		// ACLs are about names, so the response has them for a missing topic too.
	default:
		return 0, err
	}

	if allowed.allow(kmsg.ACLOperationCreate) || !slices.Contains(right.Operations, kmsg.ACLOperationCreate) {
		return allowed, nil
	}

	// Create on the cluster does as well as Create on the topic.
	mayCreate, err := s.mayCreate(ctx, right.Name)
	if mayCreate {
		allowed |= create
	}
	return allowed, err
}

func (s *Session) mayCreate(ctx context.Context, topic string) (bool, error) {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.ValidateOnly = true
	request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: -1}}
	response, _, err := s.transport.Request(ctx, request)
	if err != nil {
		return false, err
	}

	isDenied := func(t kmsg.CreateTopicsResponseTopic) bool { return t.ErrorCode == kerr.TopicAuthorizationFailed.Code }
	return !slices.ContainsFunc(response.(*kmsg.CreateTopicsResponse).Topics, isDenied), nil
}

// groupOperations returns what the caller may do on a group.
func (s *Session) groupOperations(ctx context.Context, right Right) (operations, error) {
	coordinator, err := ops.FindCoordinator(ctx, s.transport, right.Name)
	if coordinator.ErrorCode == kerr.GroupAuthorizationFailed.Code {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(coordinator.ErrorCode); err != nil {
		return 0, err
	}

	request := &kmsg.DescribeGroupsRequest{Groups: []string{right.Name}, IncludeAuthorizedOperations: true}
	response, err := s.transport.RequestBroker(ctx, coordinator.NodeID, describeAnyGroup{request})
	if err != nil {
		return 0, err
	}

	groups := response.(*kmsg.DescribeGroupsResponse).Groups
	if len(groups) != 1 {
		return 0, ops.ErrOmitted
	}
	return operations(groups[0].AuthorizedOperations), kerr.ErrorForCode(groups[0].ErrorCode)
}

// describeAnyGroup is DescribeGroups in a version that tells the operations on a missing group too.
type describeAnyGroup struct{ *kmsg.DescribeGroupsRequest }

// MaxVersion implements [kmsg.Request].
func (describeAnyGroup) MaxVersion() int16 { return 5 }

// operationName spells an operation as the brokers' denials do: DescribeConfigs for DESCRIBE_CONFIGS.
func operationName(operation kmsg.ACLOperation) string {
	var name strings.Builder
	for word := range strings.SplitSeq(operation.String(), "_") {
		name.WriteString(word[:1] + strings.ToLower(word[1:]))
	}
	return name.String()
}
