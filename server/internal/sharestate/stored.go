package sharestate

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/millrace/millrace/segment/planted"
)

// Stored is a state, or a change of one, as the coordinator keeps it. All numbers are zigzag varints, and
// an offset or time in a list is the difference from the one before:
//
//	head    version, next, dead, then for each locked range: first, length - 1, deliveries
//	bucket  for each returned record: offset, due, deliveries, cause
type Stored struct {
	Head []byte `json:"head"`
	// Buckets of a change has only those that have changed, and nil for one that is empty now.
	Buckets map[uint16][]byte `json:"buckets,omitempty"`
}

const (
	storedVersion = 1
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

// Load decodes a state. Records that were locked can be delivered at once, and that delivery does not count.
func Load(stored Stored) (*State, error) {
	head := kbin.Reader{Src: stored.Head}
	version, s := head.Varlong(), New(head.Varlong())
	if s.dead = head.Varlong(); !head.Ok() || version != storedVersion || s.next < 0 {
		return nil, ErrCorrupt
	}
	valid := func(offset, deliveries int64) bool {
		_, _, twice := s.find(offset)
		return offset >= 0 && offset < s.next && !twice && deliveries >= 0 && deliveries < math.MaxInt16
	}
	for b, encoded := range stored.Buckets {
		var offset, due int64
		for in := (kbin.Reader{Src: encoded}); len(in.Src) > 0; {
			offset, due = offset+in.Varlong(), due+in.Varlong()
			deliveries, cause := in.Varlong(), in.Varlong()
			if !in.Ok() || !valid(offset, deliveries) || bucketOf(offset) != b || uint64(cause) > uint64(Exhausted) {
				return nil, ErrCorrupt
			}
			s.add(Returned{offset, due, int16(deliveries), Cause(cause)})
		}
	}
	slices.SortFunc(s.archiving, func(a, b Returned) int { return cmp.Compare(a.Offset, b.Offset) })
	s.changed, s.dirty = false, map[uint16]bool{}
	for last, locked := int64(-1), 0; len(head.Src) > 0; {
		first, more, deliveries := last+head.Varlong(), head.Varlong(), head.Varlong()
		if last = first + more; !head.Ok() || last < first {
			return nil, ErrCorrupt
		}
		for offset := first; offset <= last; offset++ {
			if locked++; locked > maxStoredLocks || !valid(offset, deliveries-1) {
				return nil, ErrCorrupt
			}
			s.undeliver(Range{offset, offset, int16(deliveries)})
		}
	}
	return s, nil
}
