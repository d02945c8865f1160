// Package priority decides which partitions go first when a node has work for thousands of them:
// opening replicas, electing leaders and handing leaderships over. See docs/internals/failover.md.
//
// A node has one [Order], which its components tell what they see:
//
//	order.Written(group)  // a replica has applied records
//	order.Request(groups) // a client waits for these partitions
//	order.Await(group)    // a peer waits for the local replica
//
// [Run] does work in that order, as fast as a [Window] allows. All of this is a hint. It decides
// when work begins, and never whether it may.
package priority

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// A rank is a set of reasons to go first. The higher rank goes first, so each reason outweighs all
// that are listed before it.
type rank uint8

const (
	awaited   rank = 1 << iota // a peer has begun its part of an election
	written                    // the partition got records lately
	requested                  // a client waits for its leader
	internal                   // it is the metadata, or of an internal topic

	rankCount = 1 << iota
)

// lifetime is how many calls of Order.age end a reason that is not renewed.
const lifetime = 3

// A claim is one reason of one group.
type claim struct {
	left   int8   // of its lifetime
	number uint64 // claims are numbered as they begin
}

// Order ranks the raft groups of a node. It is safe for concurrent use. A nil Order learns nothing,
// and finds all groups equally urgent.
type Order struct {
	isInternal func(segment.TopicID) bool

	mu      sync.Mutex
	reasons map[rank]map[transport.GroupID]claim
	claims  uint64          // how many have begun
	writes  bool            // Written was called since the last call of age
	queues  map[*queue]bool // those of the calls of Run
}

// NewOrder returns an Order. isInternal must neither block nor call it.
func NewOrder(isInternal func(segment.TopicID) bool) *Order {
	return &Order{
		isInternal: isInternal,
		reasons:    map[rank]map[transport.GroupID]claim{awaited: {}, written: {}, requested: {}},
		queues:     map[*queue]bool{},
	}
}

// Written records that a partition has got records.
func (o *Order) Written(group transport.GroupID) { o.note(written, group) }

// Await records that a peer waits for the local replica to take part in an election. Nodes whose
// orders differ thus still work on the same groups.
func (o *Order) Await(group transport.GroupID) { o.note(awaited, group) }

// Request records that a client waits for the leaders of partitions.
func (o *Order) Request(groups ...transport.GroupID) { o.note(requested, groups...) }

// note begins or renews a reason, and moves the groups' queued work forward.
func (o *Order) note(reason rank, groups ...transport.GroupID) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()

	o.writes = o.writes || reason == written
	for _, group := range groups {
		c, renewed := o.reasons[reason][group]
		if !renewed {
			o.claims++
			c.number = o.claims
		}
		c.left = lifetime
		o.reasons[reason][group] = c

		for q := range o.queues {
			q.raise(group, reason)
		}
	}
}

// age brings all reasons closer to their end. Writes age only beside newer ones, so that an outage
// does not erase what was busy before it.
func (o *Order) age() {
	o.mu.Lock()
	defer o.mu.Unlock()

	for reason, groups := range o.reasons {
		if reason == written && !o.writes {
			continue
		}

		// A new map gives back the memory of a burst.
		kept := map[transport.GroupID]claim{}
		for group, c := range groups {
			c.left--
			if c.left > 0 {
				kept[group] = c
			}
		}
		o.reasons[reason] = kept
	}
	o.writes = false
}

// busy returns the partitions that were written lately.
func (o *Order) busy() []transport.GroupID {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Keys(o.reasons[written]))
}

// Urgent reports whether clients are likely to notice that a group has no leader.
func (o *Order) Urgent(group transport.GroupID) bool { return o.rank(group) >= written }

func (o *Order) rank(group transport.GroupID) rank {
	if o == nil {
		return written
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.rankLocked(group)
}

func (o *Order) rankLocked(group transport.GroupID) (r rank) {
	if group == (transport.GroupID{}) || o.isInternal(group.Topic) {
		r = internal
	}
	for _, reason := range [...]rank{awaited, written, requested} {
		if o.reasons[reason][group].left > 0 {
			r |= reason
		}
	}
	return r
}

// awaitedSince returns a number that is lower the longer a peer has waited for a group, or 0 if none does.
func (o *Order) awaitedSince(group transport.GroupID) uint64 {
	if o == nil {
		return 0
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.reasons[awaited][group].number
}

// Sort puts items into the order in which their groups go. Peers are served in the order in which they
// began to wait, or one would give up and campaign out of turn. Other equals keep their order.
func Sort[T any](o *Order, items []T, groupOf func(T) transport.GroupID) {
	type ranked struct {
		item  T
		rank  rank
		since uint64
	}
	all := make([]ranked, len(items))
	for i, item := range items {
		group := groupOf(item)
		all[i] = ranked{item, o.rank(group), o.awaitedSince(group)}
	}

	slices.SortStableFunc(all, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(b.rank, a.rank), cmp.Compare(a.since, b.since))
	})
	for i := range all {
		items[i] = all[i].item
	}
}

// Sort is the function Sort for groups.
func (o *Order) Sort(groups []transport.GroupID) {
	Sort(o, groups, func(group transport.GroupID) transport.GroupID { return group })
}
