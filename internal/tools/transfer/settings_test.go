package transfer

import (
	"maps"
	"testing"
)

func TestSettingsOfAnOldKafka(t *testing.T) {
	source := &Listed{
		Values: map[string]string{OldTimestampKey: "5000", "retention.ms": "-1", "segment.bytes": "100", "flush.ms": "5",
			"min.insync.replicas": "2", "vendor.key": "x", "remote.storage.enable": "true", "cleanup.policy": "archive"},
		Own: map[string]bool{"min.insync.replicas": true, "vendor.key": true, "remote.storage.enable": true},
	}
	if _, fault := ChooseSettings("t", source, nil); fault == nil {
		t.Error("an unknown cleanup policy does not stop the topic")
	}
	topic, fault := ChooseSettings("t", source, map[string]string{"cleanup.policy": "delete"})
	want := map[string]string{"message.timestamp.before.max.ms": "5000", "message.timestamp.after.max.ms": "5000", "retention.ms": "-1", "cleanup.policy": "delete"}
	if fault != nil || !maps.Equal(topic.Settings, want) || len(topic.Skipped) != 4 {
		t.Errorf("got %v, skipped %v: %v", topic.Settings, topic.Skipped, fault)
	}
}
