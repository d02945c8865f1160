package rules

import (
	"context"
	"sync/atomic"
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

type fullPartitionsKey struct{}

// WithFullPartitions returns a context with which Run counts the partitions that it does not fetch, because
// its buffer has no room for them.
func WithFullPartitions(ctx context.Context, count *atomic.Int32) context.Context {
	return context.WithValue(ctx, fullPartitionsKey{}, count)
}

// AddFullPartitions changes the count of [WithFullPartitions], if there is one.
func AddFullPartitions(ctx context.Context, change int32) {
	if count, ok := ctx.Value(fullPartitionsKey{}).(*atomic.Int32); ok {
		count.Add(change)
	}
}
