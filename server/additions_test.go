package server

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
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
