package archive

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"slices"

	"github.com/millrace/millrace/internal/protocol"
)

// This file has the rules by which a backup and the brokers both turn a cluster into a point.

// TopicFacts is what a cluster says of a topic.
type TopicFacts struct {
	Name, ID string
	Replicas int
	// Values are the settings in force, and Own the keys that are set on the topic itself.
	Values map[string]string
	Own    []string
}

// NewTopic returns a topic as a point has it, without partitions. It keeps the settings that every
// copy carries, and those that only a restore needs.
func NewTopic(f TopicFacts, carries func(key string, isOwn bool) bool) Topic {
	t := Topic{Name: f.Name, ID: f.ID, Settings: map[string]string{}, Replicas: f.Replicas}
	t.Own = slices.Sorted(slices.Values(f.Own))

	for key, value := range f.Values {
		if carries(key, slices.Contains(f.Own, key)) || f.restoreNeeds(key) {
			t.Settings[key] = value
		}
	}
	return t
}

// restoreNeeds reports whether a point keeps an inherited setting that a mirror leaves to its target.
func (f TopicFacts) restoreNeeds(key string) bool {
	switch {
	case IsLocalRetention(key):
		return protocol.IsTrue(f.Values, protocol.TieredKey)
	case key == protocol.MinInSyncKey:
		// The brokers may demand more than the default.
		return f.Values[key] != "1"
	case key == protocol.OriginKey:
		return f.Values[key] != ""
	}
	return false
}

// HasID reports whether this is the topic with an ID. A backup spells IDs as Kafka does, and the
// brokers in hexadecimal.
func (t Topic) HasID(id [16]byte) bool {
	return t.ID == base64.RawURLEncoding.EncodeToString(id[:]) || t.ID == hex.EncodeToString(id[:])
}

// NewGroup returns a group as a point has it: with its valid offsets, in order. A group that is left
// without any does not belong into a point.
func NewGroup(name string, share bool, offsets []Offset) (_ Group, hasOffsets bool) {
	offsets = slices.DeleteFunc(offsets, func(o Offset) bool { return o.Offset < 0 })
	slices.SortFunc(offsets, func(a, b Offset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return Group{Name: []byte(name), Share: share, Offsets: offsets}, len(offsets) > 0
}

// SortGroups puts groups into the order of a point, so that the same offsets give the same document.
func SortGroups(groups []Group) {
	slices.SortFunc(groups, func(a, b Group) int { return bytes.Compare(a.Name, b.Name) })
}

// SplitSchedules separates the schedules from the other topics.
//
// A schedule notes which records it has delivered. So whoever writes a point fixes the schedules' ends
// before those of the others, and a restore writes the schedules after the others. Otherwise a
// delivered record could be in neither.
func SplitSchedules[T any](topics []T, isSchedule func(T) bool) (schedules, others []T) {
	for _, t := range topics {
		if isSchedule(t) {
			schedules = append(schedules, t)
		} else {
			others = append(others, t)
		}
	}
	return schedules, others
}
