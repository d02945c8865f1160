package sharestate

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// Stored is a state, or a change of one, as the coordinator keeps it. All numbers are zigzag varints, and
// an offset or time in a list is the difference from the one before:
//
//	head    version, next, dead, from version 2 the count and the time of missed offsets,
//	        in version 3 the count of given-up records,
//	        then for each locked range: first, length - 1, deliveries
//	bucket  for each returned record: offset, due, deliveries, cause
type Stored struct {
	Head []byte `json:"head"`
	// Buckets of a change has only those that have changed, and nil for one that is empty now.
	Buckets map[uint16][]byte `json:"buckets,omitempty"`
}

const (
	storedVersion, missedVersion, givenUpVersion = 1, 2, 3
	// maxStoredLocks is far above what a policy allows. It bounds the memory that a corrupt head takes.
	maxStoredLocks = 1 << 16
)

// ErrCorrupt reports a stored state that this version cannot have written.
var ErrCorrupt = errors.New("the stored state is corrupt; stop the workers, and set a new start with: millrace group seek")

// Changed reports whether there is something to store.
func (s *State) Changed() bool { return s.changed }

// Changes returns what has changed since the last call.
func (s *State) Changes() Stored {
	c := Stored{Head: appendNumbers(nil, storedVersion, s.next, s.dead), Buckets: map[uint16][]byte{}}
	if s.missed.count > 0 {
		c.Head = appendNumbers(nil, missedVersion, s.next, s.dead, s.missed.count, s.missed.last)
	}
	if s.givenUp > 0 {
		// Only optional letters are given up, and no queue has those below metadata.SafeDefaultsLevel.
		c.Head = appendNumbers(nil, givenUpVersion, s.next, s.dead, s.missed.count, s.missed.last, s.givenUp)
	}
	var ranges []Range
	for _, l := range s.locks {
		ranges = extend(ranges, l.Range)
	}
	if planted.NoStoredLocks {
		ranges = nil
	}
	last := int64(-1)
	for _, r := range ranges {
		c.Head, last = appendNumbers(c.Head, r.First-last, r.Last-r.First, int64(r.Deliveries)), r.Last
	}
	for b := range s.dirty {
		var before Returned
		var encoded []byte
		for _, r := range s.buckets[b] {
			encoded, before = appendNumbers(encoded, r.Offset-before.Offset, r.due-before.due, int64(r.Deliveries), int64(r.Cause)), r
		}
		c.Buckets[b] = encoded
	}
	s.changed, s.dirty = false, map[uint16]bool{}
	return c
}

// Unconfirmed has the next Changes cover an earlier one that may not be stored.
func (s *State) Unconfirmed(c Stored) {
	s.changed = true
	for b := range c.Buckets {
		s.dirty[b] = true
	}
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// decodeBucket visits the records of a bucket, and reports false if it is corrupt.
func decodeBucket(bucket uint16, encoded []byte, visit func(Returned)) bool {
	var offset, due, least int64
	for in := (kbin.Reader{Src: encoded}); len(in.Src) > 0; least = offset + 1 {
		offset, due = offset+in.Varlong(), due+in.Varlong()
		deliveries, cause := uint64(in.Varlong()), uint64(in.Varlong())
		if !in.Ok() || offset < least || offset == math.MaxInt64 || bucketOf(offset) != bucket || deliveries >= math.MaxInt16 || cause > uint64(Exhausted) {
			return false
		}
		visit(Returned{offset, due, int16(deliveries), Cause(cause)})
	}
	return true
}

// CountArchiving counts the records of a stored bucket that wait for their dead letter.
func CountArchiving(bucket uint16, encoded []byte) (n int) {
	decodeBucket(bucket, encoded, func(r Returned) {
		if r.dead() {
			n++
		}
	})
	return n
}

// head is a decoded Stored.Head.
type head struct {
	next, dead int64
	givenUp    int64
	missed     missed
	locked     []Range // by offset
}

func decodeHead(encoded []byte) (h head, ok bool) {
	in := kbin.Reader{Src: encoded}
	version := in.Varlong()
	h.next = in.Varlong()
	h.dead = in.Varlong()
	if version == missedVersion || version == givenUpVersion {
		h.missed = missed{in.Varlong(), in.Varlong()}
	}
	if version == givenUpVersion {
		h.givenUp = in.Varlong()
	}
	for last, room := int64(-1), int64(maxStoredLocks); len(in.Src) > 0; {
		first, more, deliveries := last+in.Varlong(), in.Varlong(), in.Varlong()
		if first <= last || more < 0 || more >= min(room, h.next-first) || deliveries < 1 || deliveries > math.MaxInt16 {
			return h, false
		}
		last, room = first+more, room-more-1
		h.locked = append(h.locked, Range{first, last, int16(deliveries)})
	}

	fitsVersion := version == storedVersion || version == missedVersion && h.missed.count > 0 || h.givenUp > 0 && h.missed.count >= 0
	return h, in.Ok() && fitsVersion && h.next >= 0
}

// allows reports whether the record at an offset can have returned.
func (h head) allows(offset int64) bool {
	i := sort.Search(len(h.locked), func(i int) bool { return h.locked[i].Last >= offset })
	return offset < h.next && (i == len(h.locked) || offset < h.locked[i].First)
}

// decode returns the head, and visits the returned records in no order.
func (s Stored) decode(visit func(Returned)) (head, error) {
	h, ok := decodeHead(s.Head)
	for bucket, encoded := range s.Buckets {
		intact := decodeBucket(bucket, encoded, func(r Returned) {
			ok = ok && h.allows(r.Offset)
			visit(r)
		})
		ok = ok && intact
	}
	if !ok {
		return head{}, ErrCorrupt
	}
	return h, nil
}

// Load decodes a state. Records that were locked can be delivered at once, and that delivery does
// not count.
func Load(stored Stored) (*State, error) {
	s := New(0)
	h, err := stored.decode(s.add)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(s.archiving, func(a, b Returned) int { return cmp.Compare(a.Offset, b.Offset) })
	s.next, s.dead, s.missed, s.changed, s.dirty = h.next, h.dead, h.missed, false, map[uint16]bool{}
	s.givenUp = h.givenUp
	for _, r := range h.locked {
		s.undeliver(r)
	}
	return s, nil
}

// Figures returns what Load, Trim and State.Figures would, without the memory for the records.
func (s Stored) Figures(now time.Time, logStart, end int64) (tags.QueueFigures, error) {
	f, millis := tags.QueueFigures{Start: math.MaxInt64, End: end}, now.UnixMilli()
	h, err := s.decode(func(r Returned) {
		switch {
		case r.dead():
			f.Archiving++
			return
		case r.Offset < logStart:
			f.Missed++
			return
		case r.due > millis:
			f.Delayed++
		default:
			f.Waiting++
		}
		f.Start = min(f.Start, r.Offset)
	})
	if err != nil {
		return tags.QueueFigures{}, err
	}
	f.Missed += h.missed.at(now) + max(logStart-h.next, 0)
	for _, r := range h.locked {
		f.Missed += max(min(r.Last+1, logStart)-r.First, 0)
	}
	for _, r := range append(h.locked, Range{First: h.next, Last: end - 1}) {
		if r.First = max(r.First, logStart); r.First <= r.Last {
			f.Start, f.Waiting = min(f.Start, r.First), f.Waiting+r.Last-r.First+1
		}
	}
	f.Start, f.Dead = max(min(f.Start, h.next), logStart), h.dead
	f.GivenUp = h.givenUp
	return f, nil
}

// Reset returns the change after which the state begins anew at an offset. A dead record before that
// is not delivered again, so it keeps waiting for its letter.
func (s Stored) Reset(start int64) Stored {
	next := New(start)
	for bucket, encoded := range s.Buckets {
		next.dirty[bucket] = true
		decodeBucket(bucket, encoded, func(r Returned) { // a reset also mends a corrupt state
			if r.dead() && r.Offset < start {
				next.add(r)
			}
		})
	}
	return next.Changes()
}

// FirstNeeded returns the first offset whose record is not done, or has yet to become a dead letter.
// A corrupt state may need all.
func (s Stored) FirstNeeded() int64 {
	first := int64(math.MaxInt64)
	h, err := s.decode(func(r Returned) { first = min(first, r.Offset) })
	if err != nil {
		return 0
	}

	if len(h.locked) > 0 {
		first = min(first, h.locked[0].First)
	}
	return min(first, h.next)
}
