package groups

import "github.com/twmb/franz-go/pkg/kmsg"

// Heartbeat, key 12.
//
// Version notes:
//   - v3 adds the instance id (KIP-345)

func (c *Coordinator) heartbeat(r *kmsg.HeartbeatRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.HeartbeatResponse)
	resp.ErrorCode = c.heartbeatCode(r)
	return resp
}

func (c *Coordinator) heartbeatCode(r *kmsg.HeartbeatRequest) int16 {
	if !validGroup(r.Group) {
		return codeInvalidGroup
	}
	s, code := c.runtime.Lock(r.Group)
	if code == codeLoading {
		// The member cannot be checked until the group is loaded, and its session restarts then.
		// Report success, because old clients do not know COORDINATOR_LOAD_IN_PROGRESS here.
		return codeNone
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
		return g.consumer.ClassicHeartbeat(r)
	}
	m, code := g.checkGeneration(r.MemberID, r.InstanceID, r.Generation)
	if code != codeNone {
		return code
	}
	g.touch(m)
	if g.state == Preparing {
		return codeRebalance
	}
	return codeNone
}
