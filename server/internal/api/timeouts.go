package api

import (
	"context"
	"time"
)

// bounded applies a client's timeout to ctx, raised to at least 100 ms and capped at limit.
func bounded(ctx context.Context, timeoutMillis int32, limit time.Duration) (context.Context, context.CancelFunc) {
	d := time.Duration(timeoutMillis) * time.Millisecond
	return context.WithTimeout(ctx, min(max(d, 100*time.Millisecond), limit))
}

// maxChangeWait caps a client's timeout for a metadata change.
const maxChangeWait = 2 * time.Minute

// defaultChangeWait replaces a timeout of 0 or less, which older clients send by default.
const defaultChangeWait = 10 * time.Second

// changeContext bounds a change of topics by its request's timeout.
func changeContext(ctx context.Context, timeoutMillis int32) (context.Context, context.CancelFunc) {
	if timeoutMillis <= 0 {
		return context.WithTimeout(ctx, defaultChangeWait)
	}
	return bounded(ctx, timeoutMillis, maxChangeWait)
}
