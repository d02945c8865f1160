package server

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// TestFilesAreGoneWhenTheCallSaysSo: there is no polling behind DeleteRecords and DeleteTopics.
// The segments come from a segment.ms that is set while the log runs.
func TestFilesAreGoneWhenTheCallSaysSo(t *testing.T) {
	config := testConfig(t)
	b := openBroker(t, config)
	client := apitest.NewClient(t, []string{b.KafkaAddr()})
	admin := kadm.NewClient(client)
	createTopic1(t, client, "events", 1, 1)
	segments := func() []string {
		names, _ := filepath.Glob(filepath.Join(config.DataDir, "topics", "events", "*", "*.log"))
		return names
	}
	topic, _ := b.host.Meta().View().TopicNamed("events")
	if _, _, err := b.host.Meta().Change(t.Context(), &metadata.AlterTopicConfigs{ID: topic.ID, Set: map[string]string{"segment.ms": "1"}}); err != nil {
		t.Fatal(err)
	}
	apitest.Eventually(t, "ten segments", func() bool {
		return client.ProduceSync(t.Context(), &kgo.Record{Topic: "events"}).FirstErr() == nil && len(segments()) >= 10
	})
	var all kadm.Offsets
	all.AddOffset("events", 0, -1, -1) // the high watermark
	trimmed, err := admin.DeleteRecords(t.Context(), all)
	if left := segments(); errors.Join(err, trimmed.Error()) != nil || len(left) != 1 {
		t.Errorf("DeleteRecords answered %v, %v; these are left: %v", err, trimmed.Error(), left)
	}
	_, err = admin.DeleteTopic(t.Context(), "events")
	if left := segments(); err != nil || len(left) > 0 {
		t.Errorf("DeleteTopics answered %v; these are left: %v", err, left)
	}
}
