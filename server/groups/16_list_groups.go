package groups

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListGroups, key 16: the groups that this broker coordinates.
//
// Version notes:
//   - v4 adds states, as a filter and in the response (KIP-518)
//   - v5 adds types likewise (KIP-848)

// groupType is the type of every group of this package in ListGroups.
const groupType = "classic"

func (c *Coordinator) listGroups(r *kmsg.ListGroupsRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.ListGroupsResponse)
	listed := map[State]bool{}
	for _, state := range []State{Empty, Preparing, Completing, Stable} {
		listed[state] = passes(r.StatesFilter, string(state), strings.TrimSpace)
	}
	if !passes(r.TypesFilter, groupType, strings.ToLower) {
		clear(listed)
	}
	for s := range c.runtime.All() {
		groups, code := s.list(listed)
		resp.Groups = append(resp.Groups, groups...)
		resp.ErrorCode = cmp.Or(resp.ErrorCode, code)
	}
	slices.SortFunc(resp.Groups, func(a, b kmsg.ListGroupsResponseGroup) int { return cmp.Compare(a.Group, b.Group) })
	return resp
}

// list returns the shard's groups in the listed states. A shard that is loading returns an error
// code, because a list with groups missing is worse than none.
func (s *shard) list(listed map[State]bool) ([]kmsg.ListGroupsResponseGroup, int16) {
	if s.Loading() {
		return nil, codeLoading
	}
	var out []kmsg.ListGroupsResponseGroup
	for _, g := range s.groups {
		if !listed[g.state] {
			continue
		}
		out = append(out, kmsg.ListGroupsResponseGroup{
			Group: g.id, ProtocolType: g.protocolType, GroupState: string(g.state), GroupType: groupType,
		})
	}
	return out, codeNone
}

// passes reports whether a value matches a filter; an empty filter matches everything. Kafka
// ignores case in both filters, but spaces only around states.
func passes(filter []string, value string, normalize func(string) string) bool {
	matches := func(s string) bool { return strings.EqualFold(normalize(s), value) }
	return len(filter) == 0 || slices.ContainsFunc(filter, matches)
}
