package groups

import (
	"cmp"
	"sync/atomic"

	"github.com/millrace/millrace/server/internal/wire"
)

// A member's subscription and assignment stay in memory for as long as its session lasts: half an
// hour if it asks for that, whether or not its client is still there. So Config.MaxMemberBytes
// bounds the members of all groups on a broker. A request that needs more gets
// COORDINATOR_NOT_AVAILABLE, on which clients retry. The last part is reserved for small requests
// of existing members, so that running groups can still rebalance:
//
//	0 ────────────── 1/2 ─────── 3/4 ─────── MaxMemberBytes
//	  any request       │ small      │ small, from a member
//
// Members that are loaded from the log are counted, and never rejected.

const (
	// memberOverhead is the bytes that a member or a pending id takes beside its strings: map
	// entries, a timer, and the group, of which it may be the only member.
	memberOverhead = 1 << 10
	// protocolOverhead is the same for each protocol that it offers.
	protocolOverhead = 64
	// smallFootprint is the bytes up to which a member, or the growth of its assignment, is small.
	smallFootprint = 16 << 10
)

// footprints is the memory of all members of a coordinator.
type footprints struct{ bytes atomic.Int64 }

// MemberBytes returns the memory of all members, and the amount above which a small new member
// may be rejected.
func (c *Coordinator) MemberBytes() (used, full int64) {
	return c.footprints.bytes.Load(), c.cfg.Limits().MemberBytes/4*3 - smallFootprint
}

// footprint returns the bytes that a member of the group takes.
func (g *group) footprint(m *member) int {
	n := g.pendingFootprint() + len(m.id) + len(wire.Text(m.instance)) + len(m.clientID) + len(m.host)
	for _, p := range m.protocols {
		n += protocolOverhead + len(p.name) + len(p.metadata)
	}
	return n
}

// pendingFootprint returns the bytes that a pending member id takes.
func (g *group) pendingFootprint() int { return memberOverhead + len(g.id) }

// count sets the bytes that are charged for a member; 0 when it is removed.
func (g *group) count(m *member, bytes int) {
	g.s.c.footprints.bytes.Add(int64(bytes - m.counted))
	m.counted = bytes
}

// recount updates the charge for a member that has changed, unless it is not in the group.
func (g *group) recount(m *member) {
	if m.counted > 0 {
		g.count(m, g.footprint(m))
	}
}

// countAssigned sets the bytes that are charged for all assignments. The charge stays until the
// next assignment or until the group is empty: a rebalance must keep the room that it needs to end.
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
		// as long as the id that it will get
		joined.id = newMemberID(cmp.Or(wire.Text(j.instance), j.client.ID))
	}
	size := g.footprint(&joined)
	return g.affords(size-before, size, m != nil)
}

// affords reports whether members may take more bytes, for a member or assignment of the given
// size. Shards check concurrently, so each may exceed the bound by one request.
func (g *group) affords(more, size int, known bool) bool {
	c := g.s.c
	limit := c.cfg.Limits().MemberBytes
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
