package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// requestTimeout lets the largest object through at 2 Mbit/s.
	requestTimeout = 5 * time.Minute
	// firstTimeout bounds the requests before the first success, as the address may be wrong.
	firstTimeout = 20 * time.Second
)

// shouldRepeat decides on a request that has failed several times, and for some time.
func (p *purpose) shouldRepeat(f failure, worked bool, attempts int, failing time.Duration) bool {
	switch {
	case f == refused:
		return false
	case worked:
		return failing <= p.outageTimeout
	case f == busy:
		// Something is at the address.
		return attempts < 5 && failing < firstTimeout
	}

	// A store that has never worked is more likely mistyped than away.
	return attempts < 2
}

// isResult reports whether a request's error is what the store has to say, rather than a failure.
func isResult(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrExists) || errors.Is(err, ErrShort) || errors.Is(err, ErrNoConditionalWrites)
}

// do sends a request, each time with a time limit, until it has a result or is given up.
func (b *bucket) do(ctx context.Context, verb, name string, bytes int64, request func(context.Context) error) error {
	var failingSince time.Time
	var problem string // of the last attempt that has ended by itself
	pause := 50 * time.Millisecond

	for attempts := 1; ; attempts++ {
		timedOut, err := b.attempt(ctx, bytes, request)
		if err == nil || isResult(err) {
			b.worked.Store(true)
			return err
		}

		if attempts == 1 {
			failingSince = time.Now()
		}
		if attempts == 1 || ctx.Err() == nil {
			// The cause is not wrapped, or callers would take the store's timeout for a broker's.
			problem = fmt.Sprintf("%s %s/%s: %s; %s", verb, b, name, quote(err), b.remedy(verb, err))
		}

		if storeCode(err) == minio.AccessDenied {
			return fmt.Errorf("%w: %s", errDenied, problem)
		}

		worked := b.worked.Load()
		waitedEnough := timedOut && (!worked || b.purpose == forTable)
		if waitedEnough || !b.purpose.shouldRepeat(classify(err), worked, attempts, time.Since(failingSince)) {
			if mayPass(err, worked) {
				return &outageError{problem}
			}
			return errors.New(problem)
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", problem, ctx.Err())
		case <-time.After(pause):
		}
		pause = min(2*pause, 5*time.Second)
	}
}

// attempt sends a request once, and reports whether that has used up its own time limit.
func (b *bucket) attempt(ctx context.Context, bytes int64, request func(context.Context) error) (timedOut bool, err error) {
	limited, cancel := context.WithTimeout(ctx, b.timeLimit(bytes))
	defer cancel()

	err = request(limited)
	return limited.Err() != nil && ctx.Err() == nil, err
}

// timeLimit returns that of one attempt, which moves so many bytes.
func (b *bucket) timeLimit(bytes int64) time.Duration {
	switch {
	case b.purpose == forTable:
		return timeFor(bytes)
	case b.worked.Load():
		return requestTimeout
	}
	return firstTimeout
}
