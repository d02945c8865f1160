package stories

import (
	"fmt"
	"time"
)

// A Rule is one thing that must hold. Its name begins with that of its property.
type Rule string

// AnyRule stands for all rules in [Options.StopAt].
const AnyRule Rule = "any"

// The rules.
const (
	// Progress: while a partition and the metadata have majorities, clients go on.
	WriterGoesOn   Rule = "Progress/writer"
	ReaderGoesOn   Rule = "Progress/reader"
	NothingRefused Rule = "Progress/refused"
	BrokerStaysUp  Rule = "Progress/exit"

	// Advice: the remedies of cluster health are true.
	RemediesCure   Rule = "Advice/cure"
	NoNeedlessLoss Rule = "Advice/loss"
	FaultIsNamed   Rule = "Advice/silence"

	// Margin: the cluster survives what it could, and what it says.
	MarginIsBest Rule = "Margin/best"
	MarginIsTrue Rule = "Margin/claim"

	// Maintenance: what an operator does meanwhile works, and what commands promise is so.
	CreationWorks    Rule = "Maintenance/create"
	CreatedIsUsable  Rule = "Maintenance/use"
	StopIsSafe       Rule = "Maintenance/stop"
	ThrottleHolds    Rule = "Maintenance/throttle"
	ThrottleEnds     Rule = "Maintenance/leftover"
	MoveFits         Rule = "Maintenance/volume"
	RemovedStaysAway Rule = "Maintenance/removed"

	// Bounds: the numbers of the manual hold.
	SizeIsBounded   Rule = "Bounds/size"
	AgeIsBounded    Rule = "Bounds/age"
	FollowerReturns Rule = "Bounds/follower"
	MemoryIsBounded Rule = "Bounds/memory"

	// Records: what was acknowledged stays until it expires, once and on every replica, and consumers get it.
	OneValue       Rule = "Records/conflict"
	NothingLost    Rule = "Records/lost"
	NothingDoubled Rule = "Records/duplicate"
	NothingSkipped Rule = "Records/skipped"

	// Loads: what the checker of a load demands, and that the load can go on and finish.
	TransactionsHold Rule = "Loads/transactions"
	QueueHolds       Rule = "Loads/queue"
	KeysHold         Rule = "Loads/keys"
	SchedulesHold    Rule = "Loads/schedules"
	ProjectionHolds  Rule = "Loads/projection"
	ErasuresHold     Rule = "Loads/erasures"
	ArchiveHolds     Rule = "Loads/archive"
	LoadGoesOn       Rule = "Loads/stuck"
	NoStrangeError   Rule = "Loads/error"

	// Choice: a record that is gone was deleted by somebody's choice, or by the default that the manual states.
	DeletionIsChosen Rule = "Choice/deleted"

	// Story: what the text expects holds.
	ExpectationHolds Rule = "Story/expectation"

	// Calls: what a service's callers are told is true, and each depends only on its own context.
	FailureIsTrue  Rule = "Calls/stored"
	ReasonIsOwn    Rule = "Calls/reason"
	DeadlineIsKept Rule = "Calls/deadline"
	OrderIsKept    Rule = "Calls/order"

	// Handlers: two workers of a group have one partition, and so one key, for at most a session.
	OneWorkerHandles Rule = "Handlers/overlap"
)

// A Violation is a rule that did not hold.
type Violation struct {
	Rule    Rule
	Message string
	// At is how long the story had run.
	At time.Duration
}

// String returns one line.
func (v Violation) String() string {
	return fmt.Sprintf("%s at %v: %s", v.Rule, v.At.Round(time.Second), v.Message)
}

func violation(rule Rule, format string, args ...any) Violation {
	return Violation{Rule: rule, Message: fmt.Sprintf(format, args...)}
}
