package store

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// trickle is a body that brings progressBytes after each pause.
type trickle struct {
	ctx   context.Context
	pause time.Duration
}

func (b trickle) Read(p []byte) (int, error) {
	select {
	case <-time.After(b.pause):
		return min(len(p), progressBytes), nil
	case <-b.ctx.Done():
		return 0, b.ctx.Err()
	}
}

func TestDownloadGoesOnWhileItReceives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 4 << 20
		r := &retrier{purpose: Options{}.purpose()}
		r.worked.Store(true)

		download := func(pause time.Duration) (timedOut bool, err error) {
			return r.attempt(t.Context(), size, func(ctx context.Context) error {
				_, err := receive(ctx, trickle{ctx, pause}, size)
				return err
			})
		}

		if timedOut, err := download(requestTimeout / 2); timedOut || err != nil {
			t.Errorf("a slow download has failed: %v", err)
		}
		if timedOut, err := download(2 * requestTimeout); !timedOut || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a stalled download has ended with %v", err)
		}
	})
}
