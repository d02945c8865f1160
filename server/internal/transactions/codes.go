package transactions

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/internal/coordinator"
)

// The Kafka error codes that this package responds with.
var (
	codeUnknownTopic    = kerr.UnknownTopicOrPartition.Code
	codeLoading         = kerr.CoordinatorLoadInProgress.Code
	codeNotAvailable    = kerr.CoordinatorNotAvailable.Code
	codeNotCoordinator  = kerr.NotCoordinator.Code
	codeTopicDenied     = kerr.TopicAuthorizationFailed.Code
	codeInvalidRequest  = kerr.InvalidRequest.Code
	codePolicyViolation = kerr.PolicyViolation.Code
	codeInvalidEpoch    = kerr.InvalidProducerEpoch.Code
	codeInvalidState    = kerr.InvalidTxnState.Code
	codeUnknownProducer = kerr.InvalidProducerIDMapping.Code
	codeInvalidTimeout  = kerr.InvalidTransactionTimeout.Code
	codeConcurrent      = kerr.ConcurrentTransactions.Code
	codeNotAttempted    = kerr.OperationNotAttempted.Code
	codeFenced          = kerr.ProducerFenced.Code
	codeIDNotFound      = kerr.TransactionalIDNotFound.Code
	codeAbortable       = kerr.TransactionAbortable.Code
	codeInvalidPattern  = kerr.InvalidRegularExpression.Code
)

// failureCode returns the code for a request whose shard failed with err. Every client retries
// after both codes. REQUEST_TIMED_OUT would not do: librdkafka takes it for a failed commit.
func failureCode(err error) int16 {
	if errors.Is(err, coordinator.ErrNotCoordinator) {
		return codeNotCoordinator
	}
	return codeNotAvailable
}

// codeInVersion replaces PRODUCER_FENCED for a version below the first that has it (KIP-588).
func codeInVersion(code, version, first int16) int16 {
	if code == codeFenced && version < first {
		return codeInvalidEpoch
	}
	return code
}
