package consumergroup

import (
	"hash/fnv"
	"maps"
	"slices"

	"github.com/millrace/millrace/segment"
)

// A member must not get a topic through its pattern that it may not describe: it could not read it,
// and the members that can would not get those partitions. The broker checks the topics that a member
// names, but what a pattern matches is known only here. Kafka filters a pattern once for the group,
// by the rights of whoever sent it last; here each member has its own.

// viewer is what the sender of a member's heartbeats may describe. It is not stored.
type viewer struct {
	connection   uint64
	loginVersion uint64
	mayDescribe  func(topic string) bool
}

// noteViewer takes the viewer of a heartbeat, and has the target compared again if it is a new one.
func (g *Group) noteViewer(m *member, h *Heartbeat) {
	isSame := m.viewer != nil && m.viewer.connection == h.connection && m.viewer.loginVersion == h.LoginVersion
	if h.MayDescribe == nil || isSame {
		return
	}
	m.viewer = &viewer{h.connection, h.LoginVersion, h.MayDescribe}
	if m.subscription.pattern.text != "" {
		g.planner.viewers++
		g.planner.compared = false
	}
}

// hide returns the topics of each member, and a hash of those that it has left out. It deletes from
// counts the topics that no member keeps.
func (r *run) hide(subscribed map[*subscription][]segment.TopicID, counts map[segment.TopicID]int32) (visible [][]segment.TopicID, hidden uint64) {
	visible = make([][]segment.TopicID, len(r.members))
	for i, m := range r.members {
		visible[i] = subscribed[m.subscription]
	}
	if !r.hides || !r.patterns || r.tooWide {
		return visible, 0
	}
	hash, kept := fnv.New64a(), map[segment.TopicID]bool{}
	for i, m := range r.members {
		if m.subscription.pattern.text != "" {
			current := maps.Collect(m.target.topics())
			visible[i] = slices.DeleteFunc(slices.Clone(visible[i]), func(id segment.TopicID) bool {
				if t, _ := r.topics.WithID(id); m.sees(t.Name, len(current[id]) > 0) {
					return false
				}
				hash.Write(append([]byte(m.id), id[:]...))
				hidden = hash.Sum64()
				return true
			})
		}
		for _, id := range visible[i] {
			kept[id] = true
		}
	}
	maps.DeleteFunc(counts, func(id segment.TopicID, _ int32) bool { return !kept[id] })
	return visible, hidden
}

// sees reports whether the member may get a topic of its subscription. After a load, and until its
// next heartbeat, it keeps the topics of its target and gets no others.
func (m *plannedMember) sees(topic string, inTarget bool) bool {
	if _, named := slices.BinarySearch(m.subscription.names, topic); named {
		return true
	}
	if m.viewer == nil {
		return inTarget
	}
	return m.viewer.mayDescribe(topic)
}
