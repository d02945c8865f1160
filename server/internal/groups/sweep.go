package groups

import (
	"slices"
	"time"
)

// sweep removes offsets whose retention has expired, and groups that have neither members nor
// offsets.
func (s *shard) sweep() {
	if !s.Active() {
		return
	}
	s.forgetDeleted()
	now, steady := s.c.cfg.expiryTime()
	if !steady {
		return
	}
	for _, g := range s.groups {
		switch expired := g.expired(now); {
		case g.deleting:
		case len(expired) > 0:
			s.Logger().Info("committed positions expired", "group", g.id, "positions", len(expired))
			g.tombstone(expired, false, func(error) {})
		case g.vacant() && now.Sub(g.since) >= s.c.cfg.SweepInterval:
			g.erase(func(error) {})
		}
	}
}

// expired returns the partitions whose offsets are past their retention (KIP-211). In a group
// without members, retention counts from the commit or from when the last member left, whichever is
// later. In a stable consumer group only the offsets of unsubscribed topics expire.
func (g *group) expired(now time.Time) []topicPartition {
	retention := g.s.c.cfg.Limits().OffsetRetention
	if retention <= 0 {
		return nil
	}
	var topics map[string]bool
	since := time.Time{}
	switch {
	case g.empty() && g.protocolType != "":
		since = g.since
	case g.empty():
	case g.state == Stable || g.consumer != nil:
		var known bool
		if topics, known = g.subscribed(); !known {
			return nil
		}
	default:
		return nil
	}
	var expired []topicPartition
	for target, p := range g.offsets {
		at := p.at
		if since.After(at) {
			at = since
		}
		if now.Sub(at) >= retention && !topics[target.topic] && !g.unstable(target) {
			expired = append(expired, target)
		}
	}
	slices.SortFunc(expired, compareTargets)
	return expired
}

// erase writes tombstones for all of a group's records and then removes the group. Until they are
// durable the group rejects joins and commits, which the tombstones would erase.
func (g *group) erase(done func(error)) {
	if g.s.QueueFull() || !g.dissolveConsumer() {
		done(errQueueFull)
		return
	}
	if g.share != nil {
		g.share.Dissolve()
	}
	g.deleting = true
	g.tombstone(slices.SortedFunc(g.everything, compareTargets), true, func(err error) {
		g.deleting = false
		if err == nil && g.s.groups[g.id] == g {
			g.abandon(codeUnknownMember)
			delete(g.s.groups, g.id)
		}
		done(err)
	})
}
