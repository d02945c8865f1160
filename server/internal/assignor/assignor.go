// Package assignor computes the target assignment of a consumer group (KIP-848). An assignor is a
// pure function, and gives the same result for the same input.
//
//	assign, known := assignor.Named("uniform")
//	targets := assign(members, partitionsByTopic) // targets[i] is for members[i]
//
// Every partition of a topic that has a subscriber goes to exactly one of them. The results need
// not be those of Kafka's assignors of the same names.
package assignor

import (
	"bytes"
	"maps"
	"slices"

	"github.com/millrace/millrace/segment"
)

// Default is the assignor of a group whose members ask for none.
const Default = "uniform"

// Member is what an assignor knows about a member.
type Member struct {
	ID string
	// InstanceID is that of a static member, or empty.
	InstanceID string
	// Topics are the subscribed topics, in any order. Those without a number of partitions are ignored.
	Topics []segment.TopicID
	// Current is the member's last target. It may name partitions that no longer exist, that the
	// member no longer subscribes to, or that another member has too.
	Current Assignment
}

// Assignment holds ascending partition numbers by topic, and no empty list.
type Assignment map[segment.TopicID][]int32

// Func is an assignor. partitions gives each topic's number of partitions. A Func returns an
// assignment for each member, in the order of members, and does not modify its arguments.
type Func func(members []Member, partitions map[segment.TopicID]int32) []Assignment

var assignors = map[string]Func{"uniform": uniform, "range": ranges}

// Named returns the assignor of a name.
func Named(name string) (Func, bool) {
	f, ok := assignors[name]
	return f, ok
}

// Names returns the names of all assignors, in alphabetical order.
func Names() []string { return slices.Sorted(maps.Keys(assignors)) }

// topic is a topic that has partitions and subscribers.
type topic struct {
	id          segment.TopicID
	partitions  int32
	subscribers []int // ascending indexes of members
}

// subscribedTopics returns the topics to assign, by id.
func subscribedTopics(members []Member, partitions map[segment.TopicID]int32) []*topic {
	byID := map[segment.TopicID]*topic{}
	for i, m := range members {
		for _, id := range m.Topics {
			switch t := byID[id]; {
			case t == nil && partitions[id] > 0:
				byID[id] = &topic{id, partitions[id], []int{i}}
			case t != nil && t.subscribers[len(t.subscribers)-1] != i:
				t.subscribers = append(t.subscribers, i)
			}
		}
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b *topic) int { return bytes.Compare(a.id[:], b.id[:]) })
}

func emptyAssignments(n int) []Assignment {
	assignments := make([]Assignment, n)
	for i := range assignments {
		assignments[i] = Assignment{}
	}
	return assignments
}
