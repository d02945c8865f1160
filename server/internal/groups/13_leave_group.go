package groups

import "github.com/twmb/franz-go/pkg/kmsg"

// LeaveGroup, key 13.
//
// Version notes:
//   - v3 takes several members and instance ids, with an error each (KIP-345)
//   - v5 adds a reason, which is for logs (KIP-800)

func (c *Coordinator) leaveGroup(r *kmsg.LeaveGroupRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.LeaveGroupResponse)
	members := r.Members
	if r.Version < 3 {
		members = []kmsg.LeaveGroupRequestMember{{MemberID: r.MemberID}}
	}
	results, code := c.leaveMembers(r.Group, members)
	resp.ErrorCode = code
	if r.Version < 3 {
		if code == codeNone {
			resp.ErrorCode = results[0].ErrorCode
		}
		return resp
	}
	resp.Members = results
	return resp
}

func (c *Coordinator) leaveMembers(id string, members []kmsg.LeaveGroupRequestMember) ([]kmsg.LeaveGroupResponseMember, int16) {
	if !validGroup(id) {
		return nil, codeInvalidGroup
	}
	s, code := c.runtime.Lock(id)
	if code != codeNone {
		return nil, code
	}
	defer s.Unlock()
	g := s.group(id, false)
	results := make([]kmsg.LeaveGroupResponseMember, 0, len(members))
	if g != nil && g.consumer != nil {
		for i, code := range g.consumer.Leave(members) {
			results = append(results, kmsg.LeaveGroupResponseMember{MemberID: members[i].MemberID, InstanceID: members[i].InstanceID, ErrorCode: code})
		}
		return results, codeNone
	}
	var reason string // of the rebalance; empty while no member has left
	for _, leaving := range members {
		result := kmsg.LeaveGroupResponseMember{MemberID: leaving.MemberID, InstanceID: leaving.InstanceID}
		result.ErrorCode = codeUnknownMember
		if g != nil {
			before := len(g.members)
			result.ErrorCode = g.leaveOne(leaving.MemberID, leaving.InstanceID)
			if len(g.members) < before {
				reason = because("a member left", leaving.Reason)
			}
		}
		results = append(results, result)
	}
	if g != nil {
		// Only after the last: no generation may begin with a member that this request removes.
		if reason != "" {
			g.maybePrepareRebalance(reason)
		}
		g.maybeCompleteJoin()
		s.dropIfVacant(g)
	}
	return results, codeNone
}

// leaveOne removes a member by its member id, or by its instance id alone, which is all that an
// administrator may know. It does not start a rebalance.
func (g *group) leaveOne(id string, instance *string) int16 {
	if _, pending := g.pending[id]; pending {
		g.removePending(id)
		return codeNone
	}
	if id == "" && instance != nil {
		id = g.static[*instance]
	}
	m, code := g.check(id, instance)
	if code != codeNone {
		return code
	}
	g.s.Logger().Info("member left", "group", g.id, "member", m.id)
	g.remove(m, codeUnknownMember)
	return codeNone
}
