package groups

import (
	"slices"
	"sync/atomic"
	"time"
)

// A coordinator limits how many groups and committed offsets it keeps, over all its partitions.
// Only what would add to a count is rejected, with POLICY_VIOLATION, which clients report instead
// of retrying it. What is loaded from the log is counted and never rejected, so a count exceeds its
// limit after the limit was lowered or the broker took over partitions.

// counter counts groups or committed offsets.
type counter struct{ atomic.Int64 }

// tryAdd counts one more, unless that would exceed limit.
func (c *counter) tryAdd(limit int) bool {
	for n := c.Load(); n < int64(limit); n = c.Load() {
		if c.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

// admitGroup returns a group, which it creates if needed. It returns nil at Config.MaxGroups.
func (s *shard) admitGroup(id string) *group {
	if g := s.groups[id]; g != nil {
		return g
	}
	if !s.c.groupCount.tryAdd(s.c.cfg.Limits().Groups) {
		s.warn(id, "rejected a new group: this broker coordinates too many; "+
			"delete unused groups or raise millrace.max.groups",
			"groups", s.c.groupCount.Load(), "limit", s.c.cfg.Limits().Groups)
		return nil
	}
	s.groups[id] = newGroup(s, id)
	return s.groups[id]
}

// hasOffset reports whether the group has a committed offset for a partition, durable, in flight
// or in an open transaction. Those are the offsets that count towards Config.MaxCommittedOffsets.
func (g *group) hasOffset(target topicPartition) bool {
	_, durable := g.offsets[target]
	return durable || g.unstable(target)
}

// counted returns what a partition adds to the number of committed offsets: one, or one for each
// pending offset, so that the limit bounds the memory of any number of producers.
func (g *group) counted(target topicPartition) int {
	if !g.hasOffset(target) {
		return 0
	}
	return max(1, len(g.transactional()[target]))
}

// admitPending counts and adds a pending offset, or reports that it would exceed the limit. One
// that will replace its producer's earlier one is never rejected.
func (g *group) admitPending(p *pendingOffset) bool {
	switch others := g.transactional()[p.target]; {
	case len(others) == 0:
		if !g.admitOffset(p.target) {
			return false
		}
	case slices.ContainsFunc(others, func(o *pendingOffset) bool { return o.producer == p.producer }):
		g.countOffsets(1)
	case g.s.c.offsetCount.tryAdd(g.s.c.cfg.Limits().CommittedOffsets):
		g.offsetCount++
	default:
		return false
	}
	g.s.pending.add(p)
	return true
}

// admitOffset reports whether the group may commit for a partition, and counts a first commit.
// The caller must then call begin.
func (g *group) admitOffset(target topicPartition) bool {
	if g.hasOffset(target) {
		return true
	}
	if !g.s.c.offsetCount.tryAdd(g.s.c.cfg.Limits().CommittedOffsets) {
		return false
	}
	g.offsetCount++
	return true
}

// countOffsets changes the number of the group's committed offsets. A write can end after its group
// was abandoned, whose offsets are no longer counted.
func (g *group) countOffsets(delta int) {
	if !g.abandoned {
		g.offsetCount += delta
		g.s.c.offsetCount.Add(int64(delta))
	}
}

// In each warningPeriod a message is logged once for a group, and for at most warningGroups groups.
const (
	warningPeriod = time.Minute
	warningGroups = 10
)

// warn logs a constant message about a group, at a limited rate.
func (s *shard) warn(group, message string, args ...any) {
	if args, ok := s.c.warnings.Allow(s.c.cfg.Now(), message, group, args); ok {
		s.Logger().Warn(message, append([]any{"group", group}, args...)...)
	}
}
