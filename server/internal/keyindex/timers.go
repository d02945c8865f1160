package keyindex

import (
	"container/heap"

	"github.com/millrace/millrace/segment"
)

// timer says when a record of a schedule is due, in Unix milliseconds.
type timer struct {
	key    hash
	offset segment.Offset
	due    int64
}

// timers is a heap by due time, then offset.
type timers []timer

func (h timers) Len() int      { return len(h) }
func (h timers) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h timers) Less(i, j int) bool {
	return h[i].due < h[j].due || h[i].due == h[j].due && h[i].offset < h[j].offset
}

// Push and Pop pass no element, since each would be allocated. See push and pop.
func (h *timers) Push(any) {}
func (h *timers) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}

func (h *timers) push(t timer) {
	*h = append(*h, t)
	heap.Push(h, nil)
}

func (h *timers) pop() timer {
	first := (*h)[0]
	heap.Pop(h)
	return first
}

// soonest returns the first n pending records that are due by a time, in order. It changes no heap.
func (t *table) soonest(n int, until int64, start segment.Offset) (found []segment.Offset) {
	var next timers // copies, whose key is the shard and the position of the original
	offer := func(shard, at uint64) {
		if all := t.shards[shard].timers; at < uint64(len(all)) && all[at].due <= until {
			next.push(timer{hash{shard, at}, all[at].offset, all[at].due})
		}
	}
	for shard := range uint64(shardCount) {
		offer(shard, 0)
	}
	for len(found) < n && len(next) > 0 {
		place := next.pop().key
		s, at := &t.shards[place[0]], place[1]
		if first := s.timers[at]; first.offset >= start && !s.stale(first) {
			found = append(found, first.offset)
		}
		offer(place[0], 2*at+1)
		offer(place[0], 2*at+2)
	}
	return found
}
