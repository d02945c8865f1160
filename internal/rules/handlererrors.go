package rules

import "time"

// This file has the errors by which Millrace's own handlers ask client.Run for more than other
// programs can.

// Postponed is a handler's error that says nothing about the record, and uses none of its attempts.
// The record waits without occupying a worker, so a rebalance or a shutdown does not wait for it.
type Postponed struct {
	// Wait is the least time until the handler gets the record again.
	Wait time.Duration
	// Tried says that the record was sent, and so might be the cause. It then waits longer than the
	// records that were not, and longer each time, so that it cannot hold them up.
	Tried bool
}

func (*Postponed) Error() string { return "the record is postponed" }

// KeepTimestamp wraps a handler's error. If the record becomes a dead letter and is redriven, the
// handler gets it with its first timestamp, and not with that of the redrive.
type KeepTimestamp struct{ Err error }

func (e *KeepTimestamp) Error() string { return e.Err.Error() }

func (e *KeepTimestamp) Unwrap() error { return e.Err }
