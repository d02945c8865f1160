package ops

import (
	"context"
	"sync/atomic"
)

// Shared lets concurrent callers share the calls of a function that brings something up to date.
type Shared struct {
	update func(context.Context) error
	begun  atomic.Uint64
	// turn holds the number of the last call that succeeded, while no call runs.
	turn chan uint64
}

// NewShared returns a Shared that calls update, never concurrently.
func NewShared(update func(context.Context) error) *Shared {
	s := &Shared{update: update, turn: make(chan uint64, 1)}
	s.turn <- 0
	return s
}

// Do returns nil once a call has succeeded that began after Do did.
func (s *Shared) Do(ctx context.Context) (err error) {
	before := s.begun.Load()
	select {
	case succeeded := <-s.turn:
		if succeeded <= before {
			number := s.begun.Add(1)
			if err = s.update(ctx); err == nil {
				succeeded = number
			}
		}
		s.turn <- succeeded
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
