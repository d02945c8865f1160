package stage

import "time"

// A Call is one record that a caller of a [Service] sends.
type Call struct {
	// Caller is unique in a run, and is the record's key. A caller makes one call after another, though it
	// need not wait for their outcomes.
	Caller    string
	Partition int
	// Value is the start of the record's value.
	Value string
	// Timeout is the time until the deadline of the call's context, or 0 if that has none.
	Timeout time.Duration
	// IsAsync is set if the outcome goes to a callback.
	IsAsync bool
}

// An Outcome is what the caller of a [Call] is told.
type Outcome struct {
	// Err is nil if the record was acknowledged at Offset.
	Err    error
	Offset int64
	// MayBeStored is set if the error leaves that open. Any other error says that the record is never stored.
	MayBeStored bool
	// BlamesContext is set if the error is that of some context, and ContextEnded if the call's own has ended.
	BlamesContext bool
	ContextEnded  bool
}

// A Handling is one call of a [Worker]'s handler.
type Handling struct {
	Partition int
	Offset    int64
	// Value is the start of the record's value.
	Value string
	Began time.Time
	// IsFinished is false if the handler gave up because its context ended.
	IsFinished bool
}
