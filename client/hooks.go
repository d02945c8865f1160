package client

import "context"

// Hooks are functions that the client calls, for metrics and traces. Each may be nil, is called
// from many goroutines, and must not block.
type Hooks struct {
	// Handling is called before each attempt of a handler of [Client.Run] or [Client.RunBatches].
	// The handler gets the context that it returns, and done, unless nil, gets the outcome.
	Handling func(ctx context.Context, call HandlerCall) (_ context.Context, done func(error))
	// Forwarded is called when a record that failed is durable in a retry or dead-letter topic.
	Forwarded func(Forward)
}

// HandlerCall is one attempt of a handler.
type HandlerCall struct {
	// Group is the consumer group, or empty.
	Group string
	// Records are what the handler gets: one, unless it is a batch handler.
	Records []*Record
	// Attempt counts from 1, also over retry topics.
	Attempt int
}

// Forward is a record that a handler failed on, and where it was written.
type Forward struct {
	// Group is the consumer group, or empty.
	Group string
	// Record is the record as the handler got it.
	Record *Record
	// To is the topic that it was written to.
	To string
	// DeadLetter is true for the dead-letter topic, false for a retry topic.
	DeadLetter bool
	// Err is the error of the last attempt.
	Err error
}
