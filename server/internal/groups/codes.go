package groups

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// The Kafka error codes that this package responds with.
const codeNone int16 = 0

var (
	codeUnknownServer     = kerr.UnknownServerError.Code
	codeUnknownTopic      = kerr.UnknownTopicOrPartition.Code
	codeUnknownTopicID    = kerr.UnknownTopicID.Code
	codeMetadataTooLarge  = kerr.OffsetMetadataTooLarge.Code
	codeLoading           = kerr.CoordinatorLoadInProgress.Code
	codeNotAvailable      = kerr.CoordinatorNotAvailable.Code
	codeNotCoordinator    = kerr.NotCoordinator.Code
	codeIllegalGeneration = kerr.IllegalGeneration.Code
	codeInconsistent      = kerr.InconsistentGroupProtocol.Code
	codeInvalidGroup      = kerr.InvalidGroupID.Code
	codeUnknownMember     = kerr.UnknownMemberID.Code
	codeInvalidSession    = kerr.InvalidSessionTimeout.Code
	codeRebalance         = kerr.RebalanceInProgress.Code
	codeInvalidCommitSize = kerr.InvalidCommitOffsetSize.Code
	codeInvalidRequest    = kerr.InvalidRequest.Code
	codeNonEmptyGroup     = kerr.NonEmptyGroup.Code
	codeGroupNotFound     = kerr.GroupIDNotFound.Code
	codeMemberIDRequired  = kerr.MemberIDRequired.Code
	codeGroupMaxSize      = kerr.GroupMaxSizeReached.Code
	codeFencedInstance    = kerr.FencedInstanceID.Code
	codeGroupSubscribed   = kerr.GroupSubscribedToTopic.Code
	codeUnstableOffset    = kerr.UnstableOffsetCommit.Code
	codePolicyViolation   = kerr.PolicyViolation.Code
	errTooManyGroups      = apierror.New(kerr.PolicyViolation, "this broker coordinates too many groups; delete unused ones, or raise millrace.max.groups")
	errDeleting           = apierror.New(kerr.CoordinatorNotAvailable, "the group is being deleted; try again")
	errQueueFull          = errors.New("groups: too many writes are waiting")
	errTooLarge           = errors.New("groups: a write is over the largest append")
)

// writeCode returns the error code for a client whose write ended with err. After an unknown
// outcome it is a code on which every client looks for the coordinator again and retries.
func writeCode(err error, tooLarge int16) int16 {
	switch {
	case err == nil:
		return codeNone
	case errors.Is(err, coordinator.ErrNotCoordinator):
		return codeNotCoordinator
	case errors.Is(err, errTooLarge):
		return tooLarge
	case errors.Is(err, errQueueFull):
		return codeLoading // the one code that makes a client wait and keep its coordinator
	default:
		return codeNotAvailable
	}
}
