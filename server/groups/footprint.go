package groups

import (
	"cmp"
	"sync/atomic"
)

// What a member says when it joins, and what it is assigned, stays in memory for as long as its
// session: half an hour, if it asks for that, and whether or not its client is still there. So all
// members of a node together have Config.MaxMemberBytes. Who would take more is answered
// COORDINATOR_NOT_AVAILABLE, upon which clients try again. The last of it is kept for those who
// need little and are there already, so that groups at work can still rebalance:
//
//	0 ────────────── 1/2 ─────── 3/4 ─────── MaxMemberBytes
//	  anybody           │ small      │ small, and a member
//
// Members that are loaded from the log are counted, and never refused.

const (
	// memberOverhead is what a member or a pending id takes beside its texts, in bytes: entries in
	// maps, a timer, and the group, of which it may be the only one.
	memberOverhead = 1 << 10
	// protocolOverhead is the same for each protocol that it offers.
	protocolOverhead = 64
	// smallFootprint is the size up to which a member, or what its assignment grows by, is small, in bytes.
	smallFootprint = 16 << 10
)

// footprints is the memory of all members of a coordinator.
type footprints struct{ bytes atomic.Int64 }

// footprint is what a member of the group takes, in bytes.
func (g *group) footprint(m *member) int {
	n := g.pendingFootprint() + len(m.id) + len(text(m.instance)) + len(m.clientID) + len(m.host)
	for _, p := range m.protocols {
		n += protocolOverhead + len(p.name) + len(p.metadata)
	}
	return n
}

// pendingFootprint is what an id takes that was given out.
func (g *group) pendingFootprint() int { return memberOverhead + len(g.id) }

// count notes what a member takes from now on; 0 when it is gone.
func (g *group) count(m *member, bytes int) {
	g.s.c.footprints.bytes.Add(int64(bytes - m.counted))
	m.counted = bytes
}

// recount is called when a member has changed. One that is not in its group counts for nothing.
func (g *group) recount(m *member) {
	if m.counted > 0 {
		g.count(m, g.footprint(m))
	}
}

// countAssigned notes what the assignments of all members take from now on. That holds until the
// next are made or the group is empty: a rebalance must not lose the room that it needs to end.
func (g *group) countAssigned(bytes int) {
	g.s.c.footprints.bytes.Add(int64(bytes - g.assigned))
	g.assigned = bytes
}

// affordsJoin reports whether there is memory for a join.
func (g *group) affordsJoin(j joinRequest) bool {
	m := g.members[j.memberID]
	if m == nil && j.instance != nil {
		m = g.members[g.static[*j.instance]]
	}
	joined, before := member{instance: j.instance, clientID: j.client.ID, host: j.client.Host, protocols: j.protocols}, 0
	if m != nil {
		joined.id, before = m.id, m.counted
	} else if _, pending := g.pending[j.memberID]; pending {
		before = g.pendingFootprint()
	}
	if m == nil {
		joined.id = newMemberID(cmp.Or(text(j.instance), j.client.ID)) // as long as the one that it gets
	}
	size := g.footprint(&joined)
	return g.affords(size-before, size, m != nil)
}

// affords reports whether members may take so many bytes more, for something of a size. Shards
// ask side by side, so that the bound may be passed by one request of each.
func (g *group) affords(more, size int, known bool) bool {
	c := g.s.c
	limit := c.cfg.MaxMemberBytes
	if size > smallFootprint {
		limit /= 2
	} else if !known {
		limit = limit / 4 * 3
	}
	used := c.footprints.bytes.Load()
	if more <= 0 || used+int64(more) <= limit {
		return true
	}
	g.s.warn(g.id, "members of groups are refused: there is no memory for more (millrace.group.memory.bytes)",
		"bytes", size, "used", used)
	return false
}
