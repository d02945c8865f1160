package groups

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// SyncGroup, key 14.
//
// Version notes:
//   - v3 adds the instance id (KIP-345)
//   - v5 adds protocol type and name to both sides (KIP-559)

func (c *Coordinator) syncGroup(ctx context.Context, r *kmsg.SyncGroupRequest) kmsg.Response {
	reply := make(chan syncResult, 1)
	if code := c.beginSync(r, reply); code != codeNone {
		reply <- syncResult{code: code}
	}
	var result syncResult
	select {
	case result = <-reply:
	case <-ctx.Done():
		result = syncResult{code: codeNotAvailable}
	}
	resp := r.ResponseKind().(*kmsg.SyncGroupResponse)
	resp.ErrorCode, resp.MemberAssignment = result.code, result.assignment
	if resp.MemberAssignment == nil {
		resp.MemberAssignment = []byte{}
	}
	if result.code == codeNone {
		resp.ProtocolType, resp.Protocol = &result.protocolType, &result.protocol
	}
	return resp
}

// beginSync returns an error code, or codeNone if reply will get the result.
func (c *Coordinator) beginSync(r *kmsg.SyncGroupRequest, reply chan<- syncResult) int16 {
	if !validGroup(r.Group) {
		return codeInvalidGroup
	}
	s, code := c.runtime.Lock(r.Group)
	if code == codeLoading {
		// A rebalance in progress was lost with the shard's state. This code makes every client
		// join again, including those that do not know COORDINATOR_LOAD_IN_PROGRESS here.
		return codeRebalance
	}
	if code != codeNone {
		return code
	}
	defer s.Unlock()
	g := s.group(r.Group, false)
	if g == nil {
		return codeUnknownMember
	}
	if g.consumer != nil {
		g.consumer.SyncGroup(r, func(code int16, protocol string, assignment []byte) {
			reply <- syncResult{code, consumerType, protocol, assignment}
		})
		return codeNone
	}
	m, code := g.checkGeneration(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case code != codeNone:
		return code
	case r.ProtocolType != nil && *r.ProtocolType != g.protocolType, r.Protocol != nil && *r.Protocol != g.protocol:
		return codeInconsistent
	}
	switch g.state {
	case Preparing:
		return codeRebalance
	case Completing:
		assigns := g.isLeader(m) && !g.storing
		if more := assignedBytes(r.GroupAssignment) - g.assigned; assigns && !g.affords(more, more/len(g.members), true) {
			return codeNotAvailable
		}
		m.awaitSync(reply)
		delete(g.pendingSync, m.id)
		if assigns {
			g.storeAssignment(r.GroupAssignment)
		}
	case Stable:
		delete(g.pendingSync, m.id)
		g.touch(m)
		reply <- g.assignmentOf(m)
	default:
		return codeUnknownMember
	}
	return codeNone
}

// assignedBytes is the size of all assignments together.
func assignedBytes(assigned []kmsg.SyncGroupRequestGroupAssignment) (n int) {
	for _, a := range assigned {
		n += len(a.MemberAssignment)
	}
	return n
}

func (g *group) assignmentOf(m *member) syncResult {
	return syncResult{protocolType: g.protocolType, protocol: g.protocol, assignment: m.assignment}
}

// storeAssignment makes the generation durable with the leader's assignment, and only then responds
// to the members. So every later coordinator knows each member that has an assignment.
func (g *group) storeAssignment(assigned []kmsg.SyncGroupRequestGroupAssignment) {
	assignments := make(map[string][]byte, len(assigned))
	for _, a := range assigned {
		assignments[a.MemberID] = slices.Clone(a.MemberAssignment)
	}
	generation := g.generation
	done := func(err error) {
		if g.state != Completing || g.generation != generation {
			return // a join or leave began a rebalance, which has failed the syncs
		}
		g.storing = false
		if err != nil {
			g.failSyncs(writeCode(err, codeUnknownServer))
			if g.s.Active() {
				g.prepareRebalance("the assignment was not stored")
			}
			return
		}
		g.setState(Stable)
		for _, m := range g.ordered() {
			m.assignment = assignments[m.id]
			if m.sync != nil {
				g.touch(m)
				m.respondSync(g.assignmentOf(m))
			}
		}
	}
	g.storing = true
	if err := g.store(func(m *member) []byte { return assignments[m.id] }, done); err != nil {
		done(err)
		return
	}
	g.countAssigned(assignedBytes(assigned))
}
