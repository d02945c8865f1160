package metadata

import (
	"bytes"
	"testing"
)

// The previous release may still run at level 10, and stops at a layout that it does not know.
func TestLevel10WritesTheCommandsOfItsRelease(t *testing.T) {
	view := &View{level: 10, targetLevel: 10}
	for _, name := range []string{"create_topic_v2", "alter_assignment_v3"} {
		released := goldenBytes(t, "command_"+name)
		origin, cmd, _, err := DecodeCommand(released)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		written, err := view.EncodeCommand(origin, cmd)
		if err != nil || !bytes.Equal(written, released) {
			t.Errorf("%s: other bytes than 0.6.0 wrote (%v)", name, err)
		}
	}
}

func TestSnapshotKeepsDefaultReplicas(t *testing.T) {
	m := trio(t)
	m.want(OK, &SetLevel{Level: SafeDefaultsLevel})

	broker, _ := m.View().Broker(1)
	partition := Partition{Replicas: []Replica{{Node: 1, Incarnation: 7, NodeIncarnation: broker.Incarnation}}}
	m.want(OK, &CreateTopic{Name: "grows", ID: topicID(99), Partitions: []Partition{partition}, DefaultReplicas: true})

	if err := m.Restore(bytes.NewReader(m.bytes())); err != nil {
		t.Fatal(err)
	}
	if topic, _ := m.View().TopicNamed("grows"); !topic.DefaultReplicas {
		t.Error("the topic has lost its mark")
	}
}
