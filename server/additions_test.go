package server

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

// New partitions can be written to when the answer comes, and are there after a crash.
func TestAddedPartitionsAreServed(t *testing.T) {
	config := testConfig(t)
	b := openBroker(t, config)
	c := newClient(t, []string{b.KafkaAddr()}, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createTopic1(t, c, "events", 1, 1)
	added, err := kadm.NewClient(c).UpdatePartitions(t.Context(), 3, "events")
	if err := errors.Join(err, added.Error()); err != nil {
		t.Fatal(err)
	}
	for p := range int32(3) {
		if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "events", Partition: p}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Kill(); err != nil {
		t.Fatal(err)
	}
	read(t, []string{openBroker(t, config).KafkaAddr()}, "events", 3)
}

// laggingCluster shows an old view until it is told to catch up.
type laggingCluster struct {
	*fakeCluster
	view *metadata.View
}

func (c *laggingCluster) View() *metadata.View { return c.view }

func (c *laggingCluster) CaughtUp(context.Context) error {
	c.view = c.fakeCluster.View()
	return nil
}

// The refusal of an addition may come before the news of the one that was faster.
func TestAdditionIsPlannedAnew(t *testing.T) {
	first := newTestNode(t, 1, nil)
	first.topic(t, "t", 1, nil)
	second := newNode(&laggingCluster{first.cluster, first.cluster.View()}, first.settings, first.logger)
	for i, n := range []*node{first.node, second} {
		if failure := n.addPartitions(t.Context(), &kmsg.CreatePartitionsRequestTopic{Topic: "t", Count: int32(2 + i)}, false); failure != nil {
			t.Fatal(*failure.text())
		}
	}
}
