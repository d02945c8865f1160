package admission

import "time"

const (
	// A client makes progress while it transfers StallBytes in each StallCheck.
	StallCheck = 3 * time.Second
	StallBytes = 64 << 10
	// MaxWait bounds a wait in a LIFO queue. By then clients have given the request up.
	MaxWait = 30 * time.Second
)

// StallTracker measures how long a client has taken over its next StallBytes. The zero value is
// ready for use by one goroutine.
type StallTracker struct {
	stalled     time.Duration
	transferred int64
}

// Observe counts one StallCheck in which the client transferred n bytes, possibly all at its start.
func (s *StallTracker) Observe(n int64) {
	if s.transferred += n; s.transferred >= StallBytes {
		*s = StallTracker{}
	}
	s.stalled += StallCheck
}

// Stalled returns the time since the client last completed StallBytes, rounded up.
func (s *StallTracker) Stalled() time.Duration { return s.stalled }
