package consumergroup

import "github.com/twmb/franz-go/pkg/kmsg"

// Assigned returns the partitions of all members, with those that they have yet to give up.
func (g *Group) Assigned() kmsg.Assignment {
	var all []entry
	for _, m := range g.members {
		all = append(all, m.assigned...)
		all = append(all, m.revoked...)
	}
	return describeSet(newSet(all), g.cfg.Topics())
}

// AssignedIn returns the existing partitions that the assignments of a classic group's members name. It
// ignores a malformed assignment.
func AssignedIn(assignments [][]byte, topics Topics) kmsg.Assignment {
	var all []entry
	for _, encoded := range assignments {
		if assigned, _, ok := decodeAssignment(encoded, topics); ok {
			all = append(all, assigned...)
		}
	}
	return describeSet(newSet(all), topics)
}
