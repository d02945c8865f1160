package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/wire"
)

// DescribeGroups, key 15.
//
// Version notes:
//   - v3 can ask for authorized operations, which the server fills in
//   - v4 adds instance ids (KIP-345)
//   - v6 responds GROUP_ID_NOT_FOUND for an unknown group or a consumer group (KIP-1043); before,
//     it is a group in state Dead

func (c *Coordinator) describeGroups(r *kmsg.DescribeGroupsRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
	describe := func(id string) kmsg.DescribeGroupsResponseGroup { return c.describeGroup(id, r.Version) }
	resp.Groups = describeEach(r.Groups, describe, describedSize)
	return resp
}

// describeEach describes each group once, and repeats that as long as repeats allows.
func describeEach[G any](ids []string, describe func(string) G, size func(*G) int) (groups []G) {
	type entry struct{ index, size int }
	seen := map[string]entry{}
	var repeated repeats
	for _, id := range ids {
		if first, again := seen[id]; !again {
			g := describe(id)
			seen[id] = entry{len(groups), size(&g)}
			groups = append(groups, g)
		} else if repeated.allow(first.size) {
			groups = append(groups, groups[first.index])
		}
	}
	return groups
}

// describedSize is what a group's part of the response counts as in repeats.
func describedSize(g *kmsg.DescribeGroupsResponseGroup) int {
	n := entryBytes + len(g.Group) + len(g.ProtocolType) + len(g.Protocol)
	for _, m := range g.Members {
		n += entryBytes + len(m.MemberID) + len(wire.Text(m.InstanceID)) + len(m.ClientID) + len(m.ClientHost)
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
	if g == nil || g.consumer != nil || g.share != nil {
		out.State = string(Dead)
		if version >= 6 {
			out.ErrorCode = codeGroupNotFound
			out.ErrorMessage = errNoGroup(id, g, "classic").Text()
			if g != nil && g.consumer != nil {
				out.ErrorMessage = wire.Nullable("Group " + id + " is a consumer group, not a classic group; use ConsumerGroupDescribe.")
			}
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
