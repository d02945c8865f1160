package priority

import "github.com/millrace/millrace/replication/internal/network/transport"

// A queue hands out groups by rank, and equals in the order in which they got that rank. Order.mu
// guards it.
type queue struct {
	waiting map[transport.GroupID]queued
	// byRank also holds a raised group under its earlier ranks, where next skips it.
	byRank [rankCount][]transport.GroupID
}

// queued is a group that has not been handed out.
type queued struct {
	index int // in the list that the queue was made of
	rank  rank
}

// openQueue returns a queue of distinct groups, which follows their ranks until closeQueue.
func (o *Order) openQueue(groups []transport.GroupID) *queue {
	o.mu.Lock()
	defer o.mu.Unlock()

	q := &queue{waiting: make(map[transport.GroupID]queued, len(groups))}
	for i, group := range groups {
		q.put(group, queued{index: i, rank: o.rankLocked(group)})
	}
	o.queues[q] = true
	return q
}

func (o *Order) closeQueue(q *queue) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.queues, q)
}

// next removes the first group of a queue, and returns its index.
func (o *Order) next(q *queue) (index int, found bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	for r := rankCount - 1; r >= 0; r-- {
		for len(q.byRank[r]) > 0 {
			group := q.byRank[r][0]
			q.byRank[r] = q.byRank[r][1:]

			if entry, waits := q.waiting[group]; waits {
				delete(q.waiting, group)
				return entry.index, true
			}
		}
	}
	return 0, false
}

func (q *queue) put(group transport.GroupID, entry queued) {
	q.waiting[group] = entry
	q.byRank[entry.rank] = append(q.byRank[entry.rank], group)
}

// raise adds a reason to the rank of a group that waits.
func (q *queue) raise(group transport.GroupID, reason rank) {
	entry, waits := q.waiting[group]
	if !waits || entry.rank&reason != 0 {
		return
	}
	entry.rank |= reason
	q.put(group, entry)
}
