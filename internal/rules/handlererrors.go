package rules

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// This file has the errors by which Millrace's own handlers take the decision about retries from client.Run,
// and the context values by which Run tells them more.

// Postponed is a handler's error that uses none of the record's attempts. The record waits without
// occupying a worker, so a rebalance or a shutdown does not wait for it.
type Postponed struct {
	// Wait is the time until the handler gets the record again.
	Wait time.Duration
	// SendAhead, under client.ByKey, has the handler get the key's next record at once, if there is one. If
	// that succeeds it is finished, and Wait is over. If it is postponed with SendAhead, the next follows.
	SendAhead bool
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

type aheadKey struct{}

// WithAheadOf returns the context for a record that is handled before these earlier ones of its key.
func WithAheadOf(ctx context.Context, earlier []*kgo.Record) context.Context {
	return context.WithValue(ctx, aheadKey{}, earlier)
}

// AheadOf returns the records of [WithAheadOf], or nil for a record that is handled in its turn.
func AheadOf(ctx context.Context) []*kgo.Record {
	earlier, _ := ctx.Value(aheadKey{}).([]*kgo.Record)
	return earlier
}

type forwardedKey struct{}

// WithForwarded returns the context for the write of a failed record to a retry or dead-letter topic.
func WithForwarded(ctx context.Context, failed *kgo.Record) context.Context {
	return context.WithValue(ctx, forwardedKey{}, failed)
}

// Forwarded returns the record of [WithForwarded], or nil for any other write.
func Forwarded(ctx context.Context) *kgo.Record {
	failed, _ := ctx.Value(forwardedKey{}).(*kgo.Record)
	return failed
}
