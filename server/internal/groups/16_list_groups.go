package groups

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/consumergroup"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

// ListGroups, key 16: the groups that this broker coordinates.
//
// Version notes:
//   - v4 adds states, as a filter and in the response (KIP-518)
//   - v5 adds types likewise (KIP-848)

// kind is a group's type and state, as ListGroups names them.
type kind struct{ groupType, state string }

func (g *group) kind() kind {
	if g.consumer != nil {
		return kind{"consumer", g.consumer.State()}
	}
	if g.share != nil {
		return kind{sharegroup.Type, g.share.State()}
	}
	return kind{"classic", string(g.state)}
}

func (c *Coordinator) listGroups(r *kmsg.ListGroupsRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.ListGroupsResponse)
	listed := map[kind]bool{}
	for groupType, states := range map[string][]State{
		sharegroup.Type: {Empty, Stable},
		"classic":       {Empty, Preparing, Completing, Stable},
		"consumer":      {consumergroup.Empty, consumergroup.Assigning, consumergroup.Reconciling, consumergroup.Stable},
	} {
		for _, state := range states {
			listed[kind{groupType, string(state)}] = passes(r.TypesFilter, groupType, strings.ToLower) &&
				passes(r.StatesFilter, string(state), strings.TrimSpace)
		}
	}
	for s := range c.runtime.All() {
		groups, code := s.list(listed)
		resp.Groups = append(resp.Groups, groups...)
		resp.ErrorCode = cmp.Or(resp.ErrorCode, code)
	}
	slices.SortFunc(resp.Groups, func(a, b kmsg.ListGroupsResponseGroup) int { return cmp.Compare(a.Group, b.Group) })
	return resp
}

// list returns the shard's groups of the listed kinds. A shard that is loading returns an error
// code, because a list with groups missing is worse than none.
func (s *shard) list(listed map[kind]bool) ([]kmsg.ListGroupsResponseGroup, int16) {
	if s.Loading() {
		return nil, codeLoading
	}
	var out []kmsg.ListGroupsResponseGroup
	for _, g := range s.groups {
		k := g.kind()
		if !listed[k] {
			continue
		}
		out = append(out, kmsg.ListGroupsResponseGroup{
			Group: g.id, ProtocolType: g.protocolType, GroupState: k.state, GroupType: k.groupType,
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
