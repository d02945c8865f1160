package consumergroup

import "slices"

// memberState says how far a member is from its target. The values are those of Kafka's record.
type memberState int8

const (
	stable   memberState = 0 // it has all of the target of its epoch
	revoking memberState = 1 // it must confirm that it has given up partitions
	waiting  memberState = 2 // other members still hold partitions of its target
)

// progress is a member's way to its target.
type progress struct {
	epoch    int32
	previous int32 // the epoch before the last change, whose response may have been lost
	state    memberState
	assigned partitionSet // what it may consume
	revoked  partitionSet // what it still holds, and must give up
}

// claim is what a member says that it owns.
type claim struct {
	partitions partitionSet
	made       bool // a heartbeat leaves it out if it has not changed
}

// mayHold reports whether the member may still consume one of these partitions.
func (c claim) mayHold(s partitionSet) bool {
	return len(s) > 0 && (!c.made || s.intersects(c.partitions))
}

// reconcile moves a member as far towards its target as its claim and the other members allow.
func (g *Group) reconcile(m *member, owned claim) {
	if m.state == stable && m.epoch == g.targetEpoch || m.state == revoking && owned.mayHold(m.revoked) {
		return
	}
	keep, give := m.assigned.split(m.target)
	if owned.mayHold(give) {
		// A revocation that is complete raises the epoch, so that commits from before it fail.
		epoch := m.epoch
		if m.state == revoking {
			epoch = min(epoch+1, g.targetEpoch)
		}
		g.advance(m, progress{epoch: epoch, previous: m.epoch, state: revoking, assigned: keep, revoked: give})
		return
	}
	// A client does not confirm the revocation of what it never knew it had, so give is free now.
	next := progress{epoch: g.targetEpoch, previous: m.epoch, assigned: keep}
	_, lacks := m.target.split(keep)
	for _, e := range lacks {
		if !g.mayTake(m, e) {
			next.state = waiting
			continue
		}
		next.assigned = append(next.assigned, entry{e.partition, next.epoch})
	}
	next.assigned = newSet(next.assigned)
	if next.epoch != m.epoch || next.state != m.state || !next.assigned.equal(m.assigned) {
		g.advance(m, next)
	}
}

// mayTake reports whether a member may have a partition of its target now.
func (g *Group) mayTake(m *member, e entry) bool {
	holder := g.holders[e.partition]
	return (holder == nil || holder == m) && m.subscribedAt <= g.targetEpoch
}

// advance sets and stores a member's progress.
func (g *Group) advance(m *member, next progress) {
	g.release(m)
	m.progress = next
	g.hold(m)
	g.putProgress(m)
	m.stopDeadline()
	g.awaitRevocation(m)
}

// awaitRevocation starts the deadline of a member that must give up partitions. A classic member's
// starts when it is told to join.
func (g *Group) awaitRevocation(m *member) {
	if m.state == revoking && m.classic == nil {
		g.startDeadline(m, "it did not give up its partitions within its rebalance timeout")
	}
}

// hold makes a member the holder of its partitions, and release frees them.
func (g *Group) hold(m *member) {
	for _, e := range slices.Concat(m.assigned, m.revoked) {
		g.holders[e.partition] = m
	}
}

func (g *Group) release(m *member) {
	for _, e := range slices.Concat(m.assigned, m.revoked) {
		delete(g.holders, e.partition)
	}
}

// isHeld reports whether some member holds a partition.
func (g *Group) isHeld(e entry) bool { return g.holders[e.partition] != nil }

// reconciled reports whether a member has reached the target. A classic member takes a new epoch
// only by joining, which interrupts it, so it keeps its epoch while its partitions stay.
func (g *Group) reconciled(m *member) bool {
	if m.classic != nil {
		return m.state != revoking && m.assigned.equal(m.target)
	}
	return m.state == stable && m.epoch == g.targetEpoch
}
