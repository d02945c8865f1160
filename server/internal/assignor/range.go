package assignor

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/segment"
)

// ranges is the assignor "range". It divides each topic into contiguous ranges over its subscribers
// in a fixed order, so topics with the same subscribers and size have equal partition numbers on
// the same member, as a join needs. Static members are ordered by instance id, so that one that
// returns under a new member id keeps its range.
func ranges(members []Member, partitions map[segment.TopicID]int32) []Assignment {
	assignments := emptyAssignments(len(members))
	for _, t := range subscribedTopics(members, partitions) {
		slices.SortFunc(t.subscribers, func(a, b int) int {
			return cmp.Or(cmp.Compare(members[a].InstanceID, members[b].InstanceID), cmp.Compare(members[a].ID, members[b].ID))
		})
		next := int32(0)
		for rank, member := range t.subscribers {
			left := int32(len(t.subscribers) - rank)
			for range (t.partitions - next + left - 1) / left {
				assignments[member][t.id] = append(assignments[member][t.id], next)
				next++
			}
		}
	}
	return assignments
}
