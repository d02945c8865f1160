// Package sharestate is what one share group has done with the records of one partition (KIP-932), as a
// state machine without locks, clocks or I/O. See docs/internals/share-groups.md.
//
// No record from the offset next on was delivered yet. One below it is locked, has returned, or is done:
//
//	new ──► locked ──accept──► done ◄── archiving
//	         ▲  │                          ▲
//	     due │  │ release, reject, timeout │ rejected, or out of deliveries
//	         │  ▼                          │
//	        returned ──────────────────────┘
//
// Records that are done take no memory, so one that waits holds up no other.
package sharestate

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// Policy is the part of a group's configuration that the state follows.
type Policy struct {
	LockDuration  time.Duration
	DeliveryLimit int16
	// MaxLocks bounds the locked and the archiving records together.
	MaxLocks int
	// MaxReturned is the number of returned records at which no new ones are delivered.
	MaxReturned int
	// Backoff is the delay after the first delivery. It doubles with each further one, up to MaxBackoff.
	Backoff, MaxBackoff time.Duration
	// DeadLetters keeps a dead record as archiving until [State.Archived].
	DeadLetters bool
}

// delay returns how long a record waits after so many deliveries.
func (p Policy) delay(deliveries int16) time.Duration {
	d := p.Backoff
	for ; deliveries > 1 && d > 0 && d < p.MaxBackoff; deliveries-- {
		d *= 2
	}
	return min(d, max(p.MaxBackoff, p.Backoff))
}

// Range is consecutive records that were delivered equally often.
type Range struct {
	First, Last int64
	Deliveries  int16
}

// Len returns the number of records.
func (r Range) Len() int { return int(r.Last - r.First + 1) }

// State is not safe for concurrent use.
type State struct {
	// Policy may be replaced at any time.
	Policy Policy

	next, logStart int64
	dead           int64
	givenUp        int64 // those of the dead whose letter could not be written
	missed         missed
	trimmed        time.Time // when logStart last rose

	locks  []lock         // by offset
	locked int            // records in locks
	held   map[string]int // the same by member

	buckets   map[uint16][]Returned // each by offset
	waiting   dueHeap               // the returned records that will be delivered again
	archiving []Returned            // the others, oldest first

	changed bool // since the last Changes
	dirty   map[uint16]bool
}

// New returns the state of a group that begins at an offset.
func New(start int64) *State {
	return &State{next: start, held: map[string]int{}, buckets: map[uint16][]Returned{}, dirty: map[uint16]bool{}}
}

// Holds reports whether a member has a lock.
func (s *State) Holds(member string) bool { return s.held[member] > 0 }

// HoldsLast reports whether a member has the last delivery of a record.
func (s *State) HoldsLast(member string) bool {
	return slices.ContainsFunc(s.locks, func(l lock) bool { return l.Deliveries >= s.Policy.DeliveryLimit && l.member == member })
}

// Retries counts the records that wait for another delivery.
func (s *State) Retries() int { return len(s.waiting) }

// Dead returns QueueFigures.Dead.
func (s *State) Dead() int64 { return s.dead }

// Idle reports whether the state can be dropped, once the last Changes are stored.
func (s *State) Idle() bool { return !s.changed && s.locked == 0 && len(s.archiving) == 0 }

// Full reports whether so many records have returned that no new ones are delivered.
func (s *State) Full() bool { return len(s.waiting) >= s.Policy.MaxReturned }

// Undelivered counts the offsets below end that were never delivered.
func (s *State) Undelivered(end int64) int64 { return max(end-s.next, 0) }

// Deliverable reports whether Acquire has anything to look at.
func (s *State) Deliverable(now time.Time, end int64) bool {
	return s.room() > 0 && (s.hasDue(now) || s.next < end && !s.Full())
}

func (s *State) room() int { return s.Policy.MaxLocks - s.locked - len(s.archiving) }

// NextEvent returns when the next lock or backoff ends, or limit if that is sooner.
func (s *State) NextEvent(now, limit time.Time) time.Time {
	if len(s.waiting) > 0 && !s.hasDue(now) && s.waiting[0].due < limit.UnixMilli() {
		limit = time.UnixMilli(s.waiting[0].due)
	}
	for _, l := range s.locks {
		if l.until.Before(limit) {
			limit = l.until
		}
	}
	return limit
}

// Trim follows the start of the log, and returns how many offsets were deleted before they were done. A
// worker keeps its locks, and an archiving record still gets its dead letter.
func (s *State) Trim(logStart int64, now time.Time) (missed int64) {
	if logStart <= s.logStart {
		return 0
	}
	if s.logStart, s.trimmed = logStart, now; s.next < logStart {
		missed, s.next, s.changed = logStart-s.next, logStart, true
	}
	missed += s.forget(func(offset int64) bool { return offset < logStart })
	s.missed.add(missed, now)
	return missed
}

// missed counts the offsets that were deleted before they were done. No operator can bring them
// back, so the count ends by itself, a day after the last one.
type missed struct {
	count int64
	last  int64 // Unix milliseconds
}

func (m missed) at(now time.Time) int64 {
	if now.Sub(time.UnixMilli(m.last)) >= 24*time.Hour {
		return 0
	}
	return m.count
}

func (m *missed) add(n int64, now time.Time) {
	if n > 0 {
		*m = missed{m.at(now) + n, now.UnixMilli()}
	}
}

// Truncate moves a state that was just loaded back to the end of the log, and reports whether it was
// beyond that. After a forced recovery, new records take the offsets of those that were lost.
func (s *State) Truncate(end int64) bool {
	if s.next <= end {
		return false
	}
	s.next, s.changed = end, true
	s.forget(func(offset int64) bool { return offset >= end })
	s.archiving = slices.DeleteFunc(s.archiving, func(r Returned) bool {
		if r.Offset >= end {
			s.remove(r.Offset)
		}
		return r.Offset >= end
	})
	return true
}

// Figures counts the records below end. It visits every returned record.
func (s *State) Figures(now time.Time, end int64) tags.QueueFigures {
	f := tags.QueueFigures{Start: s.next, End: end, InFlight: int64(s.locked), Archiving: int64(len(s.archiving)), Dead: s.dead, Missed: s.missed.at(now)}
	f.GivenUp = s.givenUp
	millis := now.UnixMilli()
	for _, w := range s.waiting {
		if f.Start = min(f.Start, w.offset); w.due > millis {
			f.Delayed++
		}
	}
	f.Waiting = s.Undelivered(end) + int64(len(s.waiting)) - f.Delayed
	if len(s.locks) > 0 {
		f.Start = min(f.Start, s.locks[0].First)
	}
	f.Start = max(f.Start, s.logStart)
	return f
}
