package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/rules"
)

// What went wrong, to be tested with errors.Is. A [*KafkaError] matches the one
// that its code belongs to.
var (
	// ErrUnreachable: no broker answered. The error is an *UnreachableError.
	ErrUnreachable = errors.New("no broker answered")
	// ErrClosed: the client or the subscription has been closed.
	ErrClosed = errors.New("client is closed")
	// ErrUnknownTopic: the topic or the partition does not exist.
	ErrUnknownTopic = errors.New("unknown topic or partition")
	// ErrTopicExists: a topic of that name exists already.
	ErrTopicExists = errors.New("topic already exists")
	// ErrInvalidTopic: the name, the number of partitions or of replicas, or a
	// configuration is not allowed.
	ErrInvalidTopic = errors.New("topic is not valid")
	// ErrDenied: TLS or the login failed (the error is a *SecurityError), or the user lacks a
	// permission.
	ErrDenied = errors.New("denied")
	// ErrUnknownGroup: no such group.
	ErrUnknownGroup = errors.New("unknown group")
	// ErrGroupInUse: the group has members, so it cannot be changed from outside.
	ErrGroupInUse = errors.New("group has members")
	// ErrGroupType: a consumer group was used as a queue, or a queue as a consumer group.
	ErrGroupType = errors.New("wrong type of group")
	// ErrNoOffsets: the group has committed no offset in what was asked for.
	ErrNoOffsets = errors.New("no committed offset")
	// ErrOffsetOutOfRange: the offset is below the start or above the end of
	// the log.
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrRecordTooLarge: larger than the topic's max.message.bytes, or than the 64 MiB that the
	// client buffers.
	ErrRecordTooLarge = errors.New("record is too large")
	// ErrOtherRecord: the record was not stored, because the broker has rejected another one that
	// was sent with it. That happens where it cannot be sent again, as in a transaction.
	ErrOtherRecord = errors.New("another record that was sent with it is rejected")
	// ErrLostPartitions: a commit came too late: the partition belongs to
	// another member now.
	ErrLostPartitions = errors.New("partitions belong to another member")
	// ErrOutcomeUnknown: the record was sent, or was about to be, and no answer
	// came: it may have been written. From [Admin]: a response was lost, and the
	// change may have been made by this call or before it. From
	// [Transactor.Transact]: the transaction may have been committed.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrNotSent: the record was withdrawn before any broker had taken it, so it is not written and
	// never will be. The error also matches the reason, such as the context's error.
	ErrNotSent = errors.New("not sent")
	// ErrFenced: another producer or member has taken this one's name.
	ErrFenced = errors.New("fenced by a newer instance")
	// ErrAborted: nothing of the transaction was committed.
	ErrAborted = errors.New("aborted")
	// ErrCommitted: the transaction was committed before it could be aborted.
	ErrCommitted = errors.New("already committed")
	// ErrUnknownTransaction: no such transactional id, or no open transaction at that offset.
	ErrUnknownTransaction = errors.New("unknown transaction")
)

// notSent is the error of a record that is withdrawn for a reason.
func notSent(reason error) error { return &withdrawal{reason: reason} }

// outcomeUnknown is the error of a record that is no longer waited for, although it has left.
func outcomeUnknown(reason error) error { return fmt.Errorf("%w: %w", ErrOutcomeUnknown, reason) }

// UnreachableError tells which addresses were tried, and why the last failed.
type UnreachableError struct {
	// Addresses are those that were given to Open.
	Addresses []string
	// Err is the cause.
	Err error
}

// hint says what to try. Whoever names several brokers has a cluster, and needs no new one.
func (e *UnreachableError) hint() string {
	if len(e.Addresses) > 1 {
		return "are the brokers running and the addresses right? a broker that has started refuses clients " +
			"until it is ready, and its log says what it waits for"
	}
	return "is the cluster running and the address right? if so, its log says what it waits for; if not, start one with: millrace dev"
}

// Error names addresses and cause in one line.
func (e *UnreachableError) Error() string {
	cause := e.Err.Error()
	var number syscall.Errno
	var op *net.OpError
	switch {
	case errors.Is(e.Err, context.DeadlineExceeded):
		cause = "no answer in time"
	case errors.As(e.Err, &number):
		cause = number.Error()
	case errors.As(e.Err, &op) && op.Err != nil:
		cause = op.Err.Error()
	}
	return fmt.Sprintf("no broker answered at %s: %s", strings.Join(e.Addresses, ", "), cause)
}

// Unwrap gives the cause.
func (e *UnreachableError) Unwrap() error { return e.Err }

// Is makes it an ErrUnreachable.
func (e *UnreachableError) Is(target error) bool { return target == ErrUnreachable }

// KafkaError is an error that a broker answered.
type KafkaError struct {
	// Code is the number of the Kafka protocol.
	Code int16
	// Name is the code's name, such as UNKNOWN_TOPIC_OR_PARTITION.
	Name string
	// Message is the broker's own text, or the protocol's description.
	Message string
	// Topic is the topic it is about, or empty.
	Topic string
	// Partition is the partition it is about, or -1.
	Partition int32
}

// Error is the message with what it is about, and the name of the code.
func (e *KafkaError) Error() string {
	about := ""
	switch {
	case e.Topic != "" && e.Partition >= 0:
		about = fmt.Sprintf("topic %q partition %d", e.Topic, e.Partition)
	case e.Topic != "":
		about = fmt.Sprintf("topic %q", e.Topic)
	}
	switch says := kinds[e.Code].says; {
	case about != "" && says != "": // a broker's own text could only repeat it
		return fmt.Sprintf("%s %s (%s)", about, says, e.Name)
	case about != "" && !strings.Contains(e.Message, strconv.Quote(e.Topic)) && !lacks.MatchString(e.Message):
		about += ": "
	default:
		about = ""
	}
	return fmt.Sprintf("%s%s (%s)", about, strings.TrimSuffix(e.Message, "."), e.Name)
}

// Unwrap gives franz-go's error of the same code.
func (e *KafkaError) Unwrap() error { return kerr.ErrorForCode(e.Code) }

// Is matches the sentinel that the code belongs to.
func (e *KafkaError) Is(target error) bool {
	k, ok := kinds[e.Code]
	return ok && target == k.sentinel
}

// kind is what this package knows about a Kafka error code.
type kind struct {
	sentinel error
	hint     string
	says     string // what is so about the topic, in better words than the protocol's
}

const (
	hintTopics      = "list topics with: millrace topic list"
	hintGroups      = "list groups with: millrace group list"
	hintCredentials = "check user, password and mechanism"
	hintDenied      = "an administrator sees what is missing, and how to allow it, with: millrace acl suggest"
	hintQuorum      = "too few replicas are up; see: millrace cluster health"
	hintReplicas    = "too few replicas are up for the topic's min.insync.replicas; see: millrace topic describe"
	hintMembers     = "stop its members first; see: millrace group describe"
)

// kinds has the codes for which there is a sentinel or something to advise.
var kinds = map[int16]kind{
	kerr.UnknownTopicOrPartition.Code:            {ErrUnknownTopic, hintTopics, "does not exist"},
	kerr.UnknownTopicID.Code:                     {ErrUnknownTopic, hintTopics, "does not exist any more"},
	kerr.TopicAlreadyExists.Code:                 {ErrTopicExists, hintTopics, "already exists"},
	kerr.InvalidTopicException.Code:              {ErrInvalidTopic, "a name has 1 to 249 letters, digits, '.', '_' or '-'", ""},
	kerr.InvalidPartitions.Code:                  {ErrInvalidTopic, "give the topic another number of partitions", ""},
	kerr.InvalidReplicationFactor.Code:           {ErrInvalidTopic, "no more replicas than brokers; see: millrace cluster info", ""},
	kerr.InvalidConfig.Code:                      {ErrInvalidTopic, "see the keys that there are, and their values, with: millrace topic describe NAME --all", ""},
	kerr.TopicAuthorizationFailed.Code:           {ErrDenied, hintDenied, ""},
	kerr.GroupAuthorizationFailed.Code:           {ErrDenied, hintDenied, ""},
	kerr.ClusterAuthorizationFailed.Code:         {ErrDenied, hintDenied, ""},
	kerr.SaslAuthenticationFailed.Code:           {ErrDenied, hintCredentials, ""},
	kerr.UnsupportedSaslMechanism.Code:           {ErrDenied, hintCredentials, ""},
	kerr.GroupIDNotFound.Code:                    {ErrUnknownGroup, hintGroups, ""},
	kerr.NonEmptyGroup.Code:                      {ErrGroupInUse, hintMembers, ""},
	kerr.GroupSubscribedToTopic.Code:             {ErrGroupInUse, hintMembers, ""},
	kerr.OffsetOutOfRange.Code:                   {ErrOffsetOutOfRange, "see the range with: millrace topic describe", ""},
	kerr.MessageTooLarge.Code:                    {ErrRecordTooLarge, "raise the topic's max.message.bytes, or send smaller records", ""},
	kerr.RecordListTooLarge.Code:                 {ErrRecordTooLarge, "send smaller batches", ""},
	kerr.IllegalGeneration.Code:                  {ErrLostPartitions, "", ""},
	kerr.UnknownMemberID.Code:                    {ErrLostPartitions, "", ""},
	kerr.RebalanceInProgress.Code:                {ErrLostPartitions, "", ""},
	kerr.StaleMemberEpoch.Code:                   {ErrLostPartitions, "", ""},
	kerr.FencedInstanceID.Code:                   {ErrFenced, "two members use one group instance id", ""},
	kerr.InvalidProducerEpoch.Code:               {ErrFenced, "two producers use one transactional id", ""},
	kerr.ProducerFenced.Code:                     {ErrFenced, "two producers use one transactional id", ""},
	kerr.PolicyViolation.Code:                    {nil, "if the topic is a copy, it is read-only until millrace mirror promote, or the end of its restore; if a limit is reached, the broker's log names its setting (millrace.max.*); raise it, or delete what is unused", ""},
	kerr.NotEnoughReplicas.Code:                  {nil, hintReplicas, ""},
	kerr.NotEnoughReplicasAfterAppend.Code:       {nil, hintReplicas, ""},
	kerr.LeaderNotAvailable.Code:                 {nil, hintQuorum, ""},
	kerr.KafkaStorageError.Code:                  {nil, "a broker's disk is full or damaged; see its log, and: millrace cluster health", ""},
	kerr.CoordinatorNotAvailable.Code:            {nil, hintQuorum, ""},
	kerr.TransactionalIDAuthorizationFailed.Code: {ErrDenied, hintDenied, ""},
	kerr.TransactionalIDNotFound.Code:            {ErrUnknownTransaction, "list transactions with: millrace txn list", ""},
	kerr.InvalidTransactionTimeout.Code:          {nil, "lower the transaction's timeout, or raise the brokers' transaction.max.timeout.ms", ""},
	kerr.GroupMaxSizeReached.Code:                {nil, "run fewer members, or raise the brokers' group.max.size; for the consumer protocol it is group.consumer.max.size, and for a queue group.share.max.size", ""},
	kerr.ShareSessionLimitReached.Code:           {nil, "run fewer workers, or raise the brokers' group.share.max.share.sessions", ""},
	kerr.OffsetMetadataTooLarge.Code:             {nil, "commit less metadata, or raise the brokers' offset.metadata.max.bytes", ""},
}

// aboutInSyncReplicas matches the messages, also Kafka's, in which NOT_ENOUGH_REPLICAS means what it says.
var aboutInSyncReplicas = regexp.MustCompile(`^$|in-?sync|ISR`)

// Hint says what a person could do about an error of this package; empty if
// there is nothing better to say than the error itself.
func Hint(err error) string {
	if rejected, ok := errors.AsType[*SecurityError](err); ok {
		return rejected.hint
	}
	if errors.As(err, new(otherPort)) {
		return hintOtherPort
	}
	if errors.As(err, new(hungUp)) {
		return hintHungUp
	}
	if errors.Is(err, errLoginCut) {
		return "try again: the broker cannot check the login now, as when the provider of tokens is down; its log says why"
	}
	if unreachable, ok := errors.AsType[*UnreachableError](err); ok {
		if errors.As(err, new(notAwaited)) {
			return unreachable.hint() + rules.WaitAdvice
		}
		return unreachable.hint()
	}
	if errors.Is(err, ErrGroupType) {
		return "a group keeps its type: choose another name; only RunQueue and consume --share read a queue"
	}
	if errors.As(err, new(bufferError)) {
		return "send smaller records"
	}
	if errors.As(err, new(*repeatError)) {
		return "the first attempt has probably succeeded; see: millrace topic list, or millrace group list"
	}
	var answered *KafkaError
	if errors.As(err, &answered) {
		if kinds[answered.Code].sentinel == ErrFenced && !errors.Is(err, ErrFenced) {
			return "" // the coordinator has raised the epoch itself, as it does at a timeout
		}
		if answered.Code == kerr.InvalidRecord.Code {
			return invalidRecordHint(answered.Message)
		}
		if answered.Code == kerr.NotEnoughReplicas.Code && !aboutInSyncReplicas.MatchString(answered.Message) {
			return "the broker takes records again once that has passed; see: millrace cluster health"
		}
		if kinds[answered.Code].hint == hintDenied {
			return denialHint(answered.Message)
		}
		return kinds[answered.Code].hint
	}
	return ""
}

// Retryable reports whether the same call may succeed later without anything being changed: the
// cluster was unreachable, a leader was being elected, too few replicas were up.
//
// An error that matches [ErrOutcomeUnknown] is not retryable: producing the record again may write
// it twice. Nor is [ErrUnknownTopic], since the client has already waited for a topic that was just
// created. A [*ProduceError] is retryable if all its failures are; produce only those records
// again. A transaction is retryable if it was aborted for a cause that is, or by its coordinator.
//
// A change of [Admin] that got no response in time is retryable although its outcome is unknown,
// since a repeat makes it no second time. The repeat may be rejected, as with [ErrTopicExists].
func Retryable(err error) bool {
	if tx, ok := errors.AsType[*transactionError](err); ok {
		return tx.outcome == ErrAborted && !errors.Is(err, context.Canceled) && !errors.Is(err, ErrClosed) &&
			(Retryable(tx.cause) || slices.ContainsFunc(abortable, func(cause error) bool { return errors.Is(tx.cause, cause) }))
	}
	var several *ProduceError
	if errors.As(err, &several) && slices.ContainsFunc(several.Failed, func(f Failure) bool { return !Retryable(f.Err) }) {
		return false
	}
	return transient(err) && !errors.Is(err, ErrUnknownTopic)
}

// abortable are the causes that end one transaction, and say nothing about the next.
var abortable = []error{
	ErrOutcomeUnknown, kerr.TransactionAbortable, kerr.InvalidTxnState, kerr.OperationNotAttempted, kerr.OutOfOrderSequenceNumber,
	kerr.InvalidProducerEpoch, kerr.ProducerFenced, kerr.InvalidProducerIDMapping, kerr.UnknownProducerID,
}

// transient is Retryable by the rules of the protocol, where an unknown topic may be a new one.
func transient(err error) bool {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, ErrClosed) || errors.Is(err, ErrDenied) {
		return false
	}
	if errors.Is(err, ErrOutcomeUnknown) && !errors.As(err, new(*unconfirmedChange)) {
		return false
	}
	var answered *KafkaError
	if errors.As(err, &answered) {
		return kerr.IsRetriable(kerr.ErrorForCode(answered.Code)) || answered.Code == kerr.ConcurrentTransactions.Code
	}

	// franz-go suspects wrong TLS or SASL settings, but they have worked in Open, so a broker has died just then.
	if errors.As(err, new(*kgo.ErrFirstReadEOF)) {
		return true
	}

	var network net.Error
	onNetwork := errors.As(err, &network)
	if _, bare := network.(syscall.Errno); bare { // it has the methods of a net.Error, also where a file is meant
		onNetwork = false
	}
	return errors.Is(err, ErrUnreachable) || errors.Is(err, ErrBufferFull) || errors.Is(err, context.DeadlineExceeded) || onNetwork || kgo.IsRetryableBrokerErr(err)
}

// convert gives errors of franz-go this package's types; nil stays nil.
func convert(err error, topic string, partition int32) error {
	if err == nil || errors.As(err, new(*KafkaError)) || errors.As(err, new(*SecurityError)) {
		return err
	}
	if errors.Is(err, kgo.ErrClientClosed) {
		return ErrClosed
	}
	if rejected := asRejection(err, "", login{}); rejected != nil {
		return rejected
	}
	var coded *kerr.Error
	if !errors.As(err, &coded) {
		return err
	}

	message := coded.Description
	if rejection, ok := errors.AsType[*ops.Rejection](err); ok {
		message = rejection.Message
	}
	return &KafkaError{Code: coded.Code, Name: coded.Message, Message: message, Topic: topic, Partition: partition}
}

// withMessage is convert with the broker's own words, where it sent some.
func withMessage(err error, message, topic string) error {
	converted := convert(err, topic, -1)
	var answered *KafkaError
	if message != "" && errors.As(converted, &answered) {
		answered.Message = message
	}
	return converted
}

// responseError is the error in the fields of a response, or nil.
func responseError(code int16, message *string, topic string) error {
	return withMessage(kerr.ErrorForCode(code), textOf(message), topic)
}

// Typed gives an error of franz-go's clients (see [Client.Kgo] and [Admin.Kadm])
// the types of this package: a broker's answer becomes a [*KafkaError]. Other
// errors, and nil, stay as they are.
func Typed(err error) error { return convert(err, "", -1) }
