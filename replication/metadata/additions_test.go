package metadata

import (
	"bytes"
	"slices"
	"testing"
)

// add gives topic 1 partitions on these nodes.
func add(first int32, count int, nodes ...NodeID) *AddPartitions {
	return &AddPartitions{Topic: topicID(1), First: first, Partitions: slices.Repeat(create("", 1, nodes...).Partitions, count)}
}

func TestAddPartitions(t *testing.T) {
	m := trio(t)
	m.want(UnknownTopic, add(1, 1, 1))
	created := m.want(OK, create("orders", 1, 1, 2)).Index
	before := m.View()
	m.want(InvalidPartitions, add(1, 0, 1))
	m.want(InvalidPartitions, add(1, MaxPartitions, 1))
	m.want(InvalidReplicas, add(1, 1))
	m.want(InvalidReplicas, add(1, 1, 1, 1))
	m.want(InvalidReplicas, add(1, 1, 9))
	wiped := add(1, 1, 1)
	wiped.Partitions[0].Replicas[0].NodeIncarnation++
	m.want(StaleBroker, wiped)
	first := m.want(OK, add(1, 2, 2, 3)).Index
	m.want(AssignmentChanged, add(1, 2, 2, 3))
	second := m.want(OK, add(3, 1, 3, 1)).Index
	m.want(InvalidPartitions, &AnnouncePartitions{Topic: topicID(1), Count: 5})
	m.want(OK, &AnnouncePartitions{Topic: topicID(1), Count: 3})
	m.want(OK, &AnnouncePartitions{Topic: topicID(1), Count: 2})
	topic, _ := m.View().Topic(topicID(1))
	moved := m.want(OK, m.View().Reassign(topic, 2, []NodeID{2, 1}, func() uint64 { return 7 })).Index

	restored, err := ReadSnapshot(bytes.NewReader(m.bytes()))
	if err != nil {
		t.Fatal(err)
	}
	topic, _ = restored.Topic(topicID(1))
	var since []uint64
	for i, p := range topic.Partitions {
		since = append(since, topic.Since(int32(i), p.Replicas[0]), topic.Since(int32(i), p.Replicas[1]))
	}
	if want := []uint64{created, created, first, first, first, moved, second, second}; !slices.Equal(since, want) || topic.Announced() != 3 {
		t.Errorf("replicas since %v, want %v; %d partitions are announced", since, want, topic.Announced())
	}
	if _, forgot := restored.Forgot(before); forgot {
		t.Error("a later view has forgotten something")
	}
	if name, _ := before.Forgot(restored); name != "orders" {
		t.Error("an earlier view has all partitions")
	}
}

// TestSnapshotVersion8 reads the state of recovering as it was written before partitions could be
// added.
func TestSnapshotVersion8(t *testing.T) {
	m := newMachine(t)
	if err := m.Restore(bytes.NewReader(goldenBytes(t, "snapshot_v8"))); err != nil {
		t.Fatal(err)
	}
	want := recovering(t)
	want.want(OK, &InitialRebalanceDone{Node: 5, Incarnation: 0x1001})
	if !bytes.Equal(m.bytes(), want.bytes()) {
		t.Error("another state than the one that was written")
	}
}
