package server

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

// bytesOf is the size of a topic's files, as far as they stand still.
func bytesOf(config Config, topic string) (total int64) {
	_ = filepath.Walk(filepath.Join(config.DataDir, "topics", topic), func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			total += info.Size()
		}
		return nil
	})
	return total
}

// Commits that a broker has stored without compaction shrink to kilobytes with the topic's default
// configuration, and the next coordinator loads the result.
func TestCommittedOffsetsAreCompacted(t *testing.T) {
	const commits = 100
	config := testConfig(t)
	var b *Broker
	restart := func(backoff string) *kgo.Client {
		if b != nil {
			b.Kill()
		}
		config.Settings = map[string]string{"offsets.topic.num.partitions": "1", "log.cleaner.backoff.ms": backoff}
		b = openBroker(t, config)
		return apitest.NewClient(t, []string{b.KafkaAddr()})
	}
	c := restart("3600000")
	createTopic1(t, c, "t", 1, 1)
	for n := range int64(commits) {
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "t", At: n, LeaderEpoch: -1, Metadata: strings.Repeat("m", 2000)})
		apitest.Succeeded(t, kadm.NewClient(c).CommitAllOffsets(t.Context(), fmt.Sprint("g", min(n, 1)), offsets))
	}
	before := bytesOf(config, apitest.OffsetsTopic)
	restart("10")
	apitest.Eventually(t, "the positions take kilobytes", func() bool { return bytesOf(config, apitest.OffsetsTopic) < 16<<10 })
	t.Logf("%d bytes have become %d", before, bytesOf(config, apitest.OffsetsTopic))
	c = restart("10")
	for group, want := range map[string]int64{"g0": 0, "g1": commits - 1} {
		fetched, err := kadm.NewClient(c).FetchOffsets(t.Context(), group)
		if got, ok := fetched.Lookup("t", 0); err != nil || !ok || got.At != want {
			t.Errorf("%s is at %d, %v", group, got.At, err)
		}
	}
}
