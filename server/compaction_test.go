package server

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/configs"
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

// TestCompactedPositions: what a broker gathered without compacting shrinks to kilobytes, with
// the default configuration of the topic, and the next coordinator loads it.
func TestCompactedPositions(t *testing.T) {
	const commits = 100
	config := testConfig(t)
	var b *Broker
	restart := func(backoff string) *kgo.Client {
		if b != nil {
			b.Kill()
		}
		config.Settings = map[string]string{"offsets.topic.num.partitions": "1", "log.cleaner.backoff.ms": backoff}
		b = openBroker(t, config)
		return newClient(t, []string{b.KafkaAddr()})
	}
	c := restart("3600000")
	createTopic1(t, c, "t", 1, 1)
	for n := range int64(commits) {
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "t", At: n, LeaderEpoch: -1, Metadata: strings.Repeat("m", 2000)})
		succeeded(t, kadm.NewClient(c).CommitAllOffsets(t.Context(), fmt.Sprint("g", min(n, 1)), offsets))
	}
	before := bytesOf(config, offsetsTopic)
	restart("10")
	eventually(t, "the positions take kilobytes", func() bool { return bytesOf(config, offsetsTopic) < 16<<10 })
	t.Logf("%d bytes have become %d", before, bytesOf(config, offsetsTopic))
	c = restart("10")
	for group, want := range map[string]int64{"g0": 0, "g1": commits - 1} {
		fetched, err := kadm.NewClient(c).FetchOffsets(t.Context(), group)
		if got, ok := fetched.Lookup("t", 0); err != nil || !ok || got.At != want {
			t.Errorf("%s is at %d, %v", group, got.At, err)
		}
	}
}

func TestCompactionKeysThatAreRefused(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"log.cleaner.min.compaction.lag.ms": "1000"})
	for _, tt := range []struct {
		configs map[string]string
		refused bool
	}{
		{map[string]string{"min.compaction.lag.ms": "10", "max.compaction.lag.ms": "10"}, false},
		{map[string]string{"min.compaction.lag.ms": "10", "max.compaction.lag.ms": "9"}, true},
		{map[string]string{"max.compaction.lag.ms": "999"}, true},
		{map[string]string{"min.cleanable.dirty.ratio": "Infinity"}, true},
	} {
		_, failure := n.plan(n.cluster.View(), &topicSpec{name: "t", partitions: 1, factor: 1, configs: tt.configs})
		if (failure != nil) != tt.refused || tt.refused && failure.code != kerr.InvalidConfig.Code {
			t.Errorf("%v: %+v", tt.configs, failure)
		}
	}
	if _, err := configs.NewBroker(map[string]string{"log.cleaner.min.compaction.lag.ms": "10", "log.cleaner.max.compaction.lag.ms": "9"}); err == nil {
		t.Error("a broker takes defaults with which no topic can be created")
	}
}

// TestLoadFollowsTheEnd: compaction may remove a position, before a coordinator has come to it,
// for one that was committed since the load began.
func TestLoadFollowsTheEnd(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.topic(t, offsetsTopic, 1, nil)
	p := n.node.cluster.(*fakeCluster).partition(offsetsTopic, 0)
	term, seen := p.Leadership().Term, 0
	commit := func() {
		p.log.append(segment.Build([]segment.Record{{Key: []byte("k")}}, segment.BuildOptions{}), term)
	}
	commit()
	succeeded(t, offsetsStore(n.cluster).Load(t.Context(), 0, term, func(segment.Record) error {
		if seen++; seen == 1 {
			commit()
		}
		return nil
	}))
	if seen != 2 {
		t.Errorf("%d records were loaded", seen)
	}
}
