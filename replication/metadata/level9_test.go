package metadata

import (
	"bytes"
	"maps"
	"slices"
	"testing"
)

// TestLevel9WritesTheCommandsOfItsRelease keeps later layouts out of a cluster in which a broker of that level
// may still run. It reads each golden command of that release, and writes it again at level 9.
func TestLevel9WritesTheCommandsOfItsRelease(t *testing.T) {
	view := &View{level: 9, targetLevel: 9}
	untested := maps.Clone(levels[9].commands)

	for _, name := range []string{
		"set_defaults", "record_event", "renew_share",
		"create_topic_v2", "add_partitions_v2", "alter_assignment_v2", "alter_users_v2",
	} {
		released := goldenBytes(t, "command_"+name)
		origin, cmd, _, err := DecodeCommand(released)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		delete(untested, cmd.number())

		written, err := view.EncodeCommand(origin, cmd)
		if err != nil || !bytes.Equal(written, released) {
			t.Errorf("%s: other bytes than 0.5.0 wrote (%v)", name, err)
		}
	}

	for n := range untested {
		t.Errorf("command %d of level 9 is not compared", n)
	}
}

// TestSnapshotOfLevel9 reads a snapshot that was written at level 9, with all that the level brought.
func TestSnapshotOfLevel9(t *testing.T) {
	released := goldenBytes(t, "snapshot_level9")
	m := newMachine(t)
	if err := m.Restore(bytes.NewReader(released)); err != nil {
		t.Fatal(err)
	}
	view := m.View()

	if view.Level() != 9 || view.FirstLevel() != 9 {
		t.Errorf("the level is %d and the first was %d, want 9 for both", view.Level(), view.FirstLevel())
	}
	if got := view.Defaults(3); !maps.Equal(got, map[string]string{"log.retention.ms": "-1"}) {
		t.Errorf("broker 3 has the defaults %v", got)
	}
	if got := view.MemberOf("alice"); !slices.Equal(got, []string{"interns", "staff"}) {
		t.Errorf("alice is in %v", got)
	}

	gone := Event{Time: 1_800_000_000_000, Node: 3, Kind: "gone", Message: "it is gone"}
	if got := slices.Collect(view.Events()); !slices.Equal(got, []Event{gone}) {
		t.Errorf("the events are %v", got)
	}

	topic, _ := view.TopicNamed("orders")
	if !topic.Partitions[0].Automatic || topic.Partitions[1].Automatic {
		t.Errorf("only partition 0 should be automatic: %+v", topic.Partitions)
	}

	if !bytes.Equal(m.bytes(), released) {
		t.Error("the snapshot is written back as other bytes")
	}
}
