package groups

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// canOffer reports whether a member with these protocols may join. A group without members accepts
// any. Otherwise the protocol type must match, and all members must share one of the protocols.
func (g *group) canOffer(protocolType string, protocols []protocol) bool {
	if protocolType == "" || len(protocols) == 0 {
		return false
	}
	if len(g.members) == 0 {
		return true
	}
	if g.protocolType != protocolType {
		return false
	}
	counts := g.protocolCounts()
	for _, p := range protocols {
		if counts[p.name] == len(g.members) {
			return true
		}
	}
	return false
}

// protocolCounts returns the number of members that offer each protocol.
func (g *group) protocolCounts() map[string]int {
	counts := make(map[string]int)
	for _, m := range g.members {
		seen := make(map[string]bool, len(m.protocols))
		for _, p := range m.protocols {
			if !seen[p.name] {
				seen[p.name] = true
				counts[p.name]++
			}
		}
	}
	return counts
}

// vote chooses the protocol: each member votes for the first in its list that all members offer. In
// a tie, the protocol that earlier members prefer wins.
func (g *group) vote() string {
	counts := g.protocolCounts()
	votes := make(map[string]int)
	var order []string
	for _, m := range g.ordered() {
		for _, p := range m.protocols {
			if counts[p.name] == len(g.members) {
				if votes[p.name]++; votes[p.name] == 1 {
					order = append(order, p.name)
				}
				break
			}
		}
	}
	best := ""
	for _, name := range order {
		if best == "" || votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

// rebalanceTimeout returns how long members have to join again: the longest timeout among them.
func (g *group) rebalanceTimeout() time.Duration {
	var d time.Duration
	for _, m := range g.members {
		d = max(d, m.rebalance)
	}
	return d
}

// maybePrepareRebalance begins a rebalance unless one is waiting for members.
func (g *group) maybePrepareRebalance(reason string) {
	if g.state != Preparing {
		g.prepareRebalance(reason)
	}
}

// prepareRebalance asks every member to join again, in the response to its next heartbeat or to its
// waiting sync.
func (g *group) prepareRebalance(reason string) {
	g.s.Logger().Info("rebalance begins", "group", g.id, "generation", g.generation, "members", len(g.members), "reason", reason)
	if g.state == Completing {
		g.failSyncs(codeRebalance)
	}
	g.stopTimer(&g.syncTimer)
	first := g.state == Empty
	g.setState(Preparing)
	if first && g.readsOnePartition() {
		g.collect(0, 0)
		return
	}
	if first {
		delay := g.s.c.cfg.InitialRebalanceDelay
		g.collect(delay, max(g.rebalanceTimeout()-delay, 0))
		return
	}
	g.awaitMembers()
	g.maybeCompleteJoin()
}

// readsOnePartition reports whether the members subscribe to a single partition in all. Further members
// would get nothing, so a new group need not wait for them.
func (g *group) readsOnePartition() bool {
	names, known := g.subscribed()

	partitions := 0
	for name := range names {
		topic, exists := g.s.c.cfg.Topics(name)
		if !exists {
			return false
		}
		partitions += int(topic.Partitions)
	}
	return known && partitions == 1
}

// awaitMembers gives members the rebalance timeout to join.
func (g *group) awaitMembers() {
	g.stopTimer(&g.joinTimer)
	g.joinTimer = g.s.AfterFunc(g.rebalanceTimeout(), func() {
		g.joinTimer = nil
		g.completeJoin()
	})
}

// collect waits for the members of a new group, which usually start together. Each new member
// extends the wait, up to the rebalance timeout (KIP-134).
func (g *group) collect(delay, left time.Duration) {
	g.collecting, g.newcomer = true, false
	g.joinTimer = g.s.AfterFunc(delay, func() {
		g.joinTimer = nil
		if g.newcomer && left > 0 {
			next := min(g.s.c.cfg.InitialRebalanceDelay, left)
			g.collect(next, left-next)
			return
		}
		g.completeJoin()
	})
}

// maybeCompleteJoin ends Preparing once every member has joined again and no member id is pending.
func (g *group) maybeCompleteJoin() {
	if g.state == Preparing && !g.collecting && g.awaiting == len(g.members) && len(g.pending) == 0 {
		g.completeJoin()
	}
}

// completeJoin fixes the members of the next generation. It removes dynamic members that did not
// join; static members stay until their sessions expire.
func (g *group) completeJoin() {
	g.stopTimer(&g.joinTimer)
	g.collecting = false
	for _, m := range g.ordered() {
		if m.join == nil && m.instance == nil {
			g.remove(m, codeUnknownMember)
		}
	}
	if len(g.members) > 0 && !g.electLeader() {
		// Only static members are left and none has joined: wait until one joins or expires.
		g.awaitMembers()
		return
	}
	g.generation++
	g.rebalances++
	g.storing = false
	clear(g.pendingSync)
	if len(g.members) == 0 {
		g.becomeEmpty()
		return
	}
	g.protocol = g.vote()
	g.setState(Completing)
	for _, m := range g.ordered() {
		g.respondJoin(m, g.generationFor(m, g.isLeader(m)))
		m.isNew, m.formerGeneration = false, 0
		g.touch(m)
		g.pendingSync[m.id] = struct{}{}
	}
	g.awaitSyncs()
	g.s.Logger().Info("generation begins", "group", g.id, "generation", g.generation,
		"members", len(g.members), "protocol", g.protocol, "leader", g.leader)
}

// becomeEmpty ends a rebalance without members. It stores the empty group so that a later
// coordinator does not wait for members that are gone. If that write fails, the later coordinator
// waits until their sessions expire, which is harmless.
func (g *group) becomeEmpty() {
	g.protocol, g.leader = "", ""
	g.countAssigned(0)
	g.setState(Empty)
	g.s.Logger().Info("group is empty", "group", g.id, "generation", g.generation)
	if err := g.store(func(*member) []byte { return nil }, func(error) {}); err != nil {
		g.s.Logger().Debug("that a group is empty is not stored", "group", g.id, "err", err)
	}
}

func (g *group) isLeader(m *member) bool { return g.leader == m.id }

// electLeader keeps a leader that has joined; otherwise the first member that has
// joined leads.
func (g *group) electLeader() bool {
	if m := g.members[g.leader]; m != nil && m.join != nil {
		return true
	}
	for _, m := range g.ordered() {
		if m.join != nil {
			g.leader = m.id
			return true
		}
	}
	return false
}

// generationFor returns the response to a join of the current generation.
func (g *group) generationFor(m *member, withMembers bool) joinResult {
	r := joinResult{
		memberID: m.id, generation: g.generation, protocolType: g.protocolType,
		protocol: g.protocol, leader: g.leader,
	}
	if !withMembers {
		return r
	}
	for _, other := range g.ordered() {
		r.members = append(r.members, kmsg.JoinGroupResponseMember{
			MemberID: other.id, InstanceID: other.instance, ProtocolMetadata: other.metadata(g.protocol),
		})
	}
	return r
}

// awaitSyncs removes members that joined and then do not sync within the rebalance timeout, even if
// they send heartbeats.
func (g *group) awaitSyncs() {
	g.stopTimer(&g.syncTimer)
	g.syncTimer = g.s.AfterFunc(g.rebalanceTimeout(), func() {
		g.syncTimer = nil
		if (g.state != Completing && g.state != Stable) || len(g.pendingSync) == 0 {
			return
		}
		for _, m := range g.ordered() {
			if _, missing := g.pendingSync[m.id]; missing {
				g.remove(m, codeUnknownMember)
			}
		}
		g.prepareRebalance("members did not sync")
	})
}

// failSyncs discards the assignments of a generation that failed, and responds to the waiting syncs
// with code.
func (g *group) failSyncs(code int16) {
	for _, m := range g.ordered() {
		m.assignment = nil
		if m.sync != nil {
			g.touch(m) // its session may have run out while it waited
			m.respondSync(syncResult{code: code})
		}
	}
}
