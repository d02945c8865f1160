// Package timeutil has the one way to wait for some time that a context can cut short.
package timeutil

import (
	"context"
	"time"
)

// Sleep waits for d, or until ctx ends. It reports whether the caller should go on, which is never so
// once ctx has ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
