package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeGroups, key 15.
//
// Version notes:
//   - v3 can ask for authorized operations, which the server fills in
//   - v4 adds instance ids (KIP-345)
//   - v6 responds GROUP_ID_NOT_FOUND for an unknown group (KIP-1043); before, it is a group in
//     state Dead

func (c *Coordinator) describeGroups(r *kmsg.DescribeGroupsRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
	type entry struct{ index, size int }
	seen := map[string]entry{}
	var repeated repeats
	for _, id := range r.Groups {
		if first, again := seen[id]; !again {
			g := c.describeGroup(id, r.Version)
			seen[id] = entry{len(resp.Groups), describedSize(&g)}
			resp.Groups = append(resp.Groups, g)
		} else if repeated.allow(first.size) {
			resp.Groups = append(resp.Groups, resp.Groups[first.index])
		}
	}
	return resp
}

// describedSize is what a group's part of the response counts as in repeats.
func describedSize(g *kmsg.DescribeGroupsResponseGroup) int {
	n := entryBytes + len(g.Group) + len(g.ProtocolType) + len(g.Protocol)
	for _, m := range g.Members {
		n += entryBytes + len(m.MemberID) + len(text(m.InstanceID)) + len(m.ClientID) + len(m.ClientHost)
		n += len(m.ProtocolMetadata) + len(m.MemberAssignment)
	}
	return n
}

func (c *Coordinator) describeGroup(id string, version int16) kmsg.DescribeGroupsResponseGroup {
	out := kmsg.NewDescribeGroupsResponseGroup()
	out.Group = id
	if len(id) > maxGroupID {
		out.ErrorCode = codeInvalidGroup
		return out
	}
	s, code := c.runtime.Lock(id)
	if code != codeNone {
		out.ErrorCode = code
		return out
	}
	defer s.Unlock()
	g := s.group(id, false)
	if g == nil {
		out.State = string(Dead)
		if version >= 6 {
			out.ErrorCode = codeGroupNotFound
			out.ErrorMessage = nullable("Group " + id + " not found.")
		}
		return out
	}
	out.State, out.ProtocolType = string(g.state), g.protocolType
	if g.state == Stable {
		out.Protocol = g.protocol
	}
	for _, m := range g.ordered() {
		d := kmsg.DescribeGroupsResponseGroupMember{
			MemberID: m.id, InstanceID: m.instance, ClientID: m.clientID, ClientHost: m.host,
			// As in Kafka, a member keeps its last assignment during a rebalance.
			ProtocolMetadata: []byte{}, MemberAssignment: append([]byte{}, m.assignment...),
		}
		if g.state == Stable { // at other times the protocol is not settled
			d.ProtocolMetadata = append(d.ProtocolMetadata, m.metadata(g.protocol)...)
		}
		out.Members = append(out.Members, d)
	}
	return out
}
