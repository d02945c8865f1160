package sharestate

import (
	"cmp"
	"container/heap"
	"slices"
	"time"
)

// Source is the log, and the response that Acquire fills.
type Source interface {
	// Batch returns the first batch that ends at an offset or later. false ends Acquire.
	Batch(offset int64) (Batch, bool)
	// Send adds records of that batch to the response. false ends Acquire without them.
	Send([]Range) bool
}

// Batch says which offsets up to Last have a record to deliver. With none, First is Last + 1.
type Batch struct {
	First, Last int64
	// Offsets lists them if there are gaps from First on, and is nil otherwise.
	Offsets []int64
}

// from returns the first offset with a record that is not below offset, or Last + 1.
func (b Batch) from(offset int64) int64 {
	if b.Offsets == nil {
		return max(offset, b.First)
	}
	if i, _ := slices.BinarySearch(b.Offsets, offset); i < len(b.Offsets) {
		return b.Offsets[i]
	}
	return b.Last + 1
}

// Demand is what a member asks for.
type Demand struct {
	Member string
	// Records is how many it wants. To get the whole rest of a batch it takes up to WholeBatch.
	Records, WholeBatch int
	// End is the offset up to which the log can be read.
	End int64
	// HoldsLast says that the member has the last delivery of a record, in any partition.
	HoldsLast bool
}

// Acquire locks records for a member, first those that are due again, and returns them by offset. Offsets
// without a record are done as it passes them. It sends no batch twice.
func (s *State) Acquire(d Demand, source Source, now time.Time) (acquired []Range) {
	wanted := min(d.Records, s.room())
	if s.Full() {
		d.End = 0
	}
	due, alone := s.takeDue(now, wanted, d.HoldsLast)
	if alone {
		d.End = 0
	}
	for taken := 0; len(due) > 0 || taken < wanted && s.next < d.End; {
		from := s.next
		if len(due) > 0 {
			from = due[0].Offset
		}
		batch, ok := source.Batch(from)
		if !ok {
			break
		}
		var picked []Range
		passed, next := 0, s.next
		for ; passed < len(due) && due[passed].Offset <= batch.Last; passed++ {
			if r := due[passed]; batch.from(r.Offset) == r.Offset {
				picked, taken = extend(picked, Range{r.Offset, r.Offset, r.Deliveries + 1}), taken+1
			}
		}
		if next <= batch.Last && next < d.End {
			next = batch.from(next)
			for whole := batch.Last-next < int64(d.WholeBatch-taken); next <= batch.Last && (whole || taken < wanted); next = batch.from(next + 1) {
				picked, taken = extend(picked, Range{next, next, 1}), taken+1
			}
		}
		if len(picked) > 0 && !source.Send(picked) {
			break
		}
		for _, r := range due[:passed] {
			s.remove(r.Offset)
		}
		for _, r := range picked {
			acquired = extend(acquired, r)
		}
		due, s.next, s.changed = due[passed:], next, true
	}
	for _, r := range due {
		heap.Push(&s.waiting, dueOffset{r.due, r.Offset})
	}
	for _, r := range acquired {
		s.locks = slices.Insert(s.locks, s.lockAt(r.First), lock{r, d.Member, now, now.Add(s.Policy.LockDuration)})
		s.count(d.Member, r.Len())
	}
	return acquired
}

// takeDue takes up to n records out of waiting, and returns them by offset.
//
// A record that crashes or hangs its worker costs the others of that response a delivery too. So a record
// that came back unacknowledged gets its last delivery in a response of its own, at a worker that has no
// other last delivery. For one that has, takeDue passes over up to maxPassed such records.
func (s *State) takeDue(now time.Time, n int, holdsLast bool) (due []Returned, alone bool) {
	const maxPassed = 10_000
	var passed []any
	for len(due) < n && !alone && len(passed) < maxPassed && s.hasDue(now) {
		b, i, _ := s.find(s.waiting[0].offset)
		r := s.buckets[b][i]
		last := r.Cause != Released && r.Deliveries+1 >= s.Policy.DeliveryLimit
		if last && holdsLast {
			passed = append(passed, heap.Pop(&s.waiting))
			continue
		}
		if last && len(due) > 0 {
			break
		}
		heap.Pop(&s.waiting)
		due, alone = append(due, r), last
	}
	for _, w := range passed {
		heap.Push(&s.waiting, w)
	}
	slices.SortFunc(due, func(a, b Returned) int { return cmp.Compare(a.Offset, b.Offset) })
	return due, alone
}

// extend appends a range, or joins it to the last.
func extend(ranges []Range, r Range) []Range {
	if n := len(ranges) - 1; n >= 0 && ranges[n].Last+1 == r.First && ranges[n].Deliveries == r.Deliveries {
		ranges[n].Last = r.Last
		return ranges
	}
	return append(ranges, r)
}
