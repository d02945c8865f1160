package rules

import "time"

// This file has the errors by which Millrace's own handlers take the decision about retries from client.Run.

// Postponed is a handler's error that uses none of the record's attempts. The record waits without
// occupying a worker, so a rebalance or a shutdown does not wait for it.
type Postponed struct {
	// Wait is the time until the handler gets the record again.
	Wait time.Duration
}

func (*Postponed) Error() string { return "the record is postponed" }

// GivenUp, within client.Permanent, is the error of a handler that has counted the attempts itself. The
// dead letter also keeps the record's timestamp, which the handler gets again after a redrive.
type GivenUp struct {
	Err      error
	Attempts int
}

func (e *GivenUp) Error() string { return e.Err.Error() }

func (e *GivenUp) Unwrap() error { return e.Err }
