package configs

import (
	"testing"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

func TestRestoredDeadLettersKeepTheirGroup(t *testing.T) {
	original := NewLetterTopicID("jobs")

	for source, id := range map[string]string{"a backup": original.Kafka(), "the archive": original.String()} {
		values := map[string]string{protocol.TakesLettersKey: "true", protocol.ImportSourceKey: "old/" + id + "@1"}
		restored := &metadata.Topic{ID: CopiedLetterTopicID(values)}
		if !IsLetterTopicOf(restored, "jobs") {
			t.Errorf("a dead-letter topic from %s does not belong to its group", source)
		}
	}
}
