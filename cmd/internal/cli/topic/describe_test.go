package topic

import (
	"strings"
	"testing"
)

func TestUnknownOffsetsAreNamed(t *testing.T) {
	var text strings.Builder
	partitions := []partitionOutput{{Leader: 2, LogStartOffset: -1, HighWatermark: -1}}
	new(topicDescribeOptions).write(&text, DescribeOutput{Partitions: partitions}, nil)
	if got := text.String(); strings.Count(got, "unknown") != 2 || strings.Contains(got, "-1") {
		t.Error(got)
	}
}

func TestTotalsOfATopic(t *testing.T) {
	led := partitionOutput{LogStartOffset: 2, HighWatermark: 7, Dirs: []dirOutput{{Bytes: 90}, {Bytes: 100}}}
	offline := partitionOutput{LogStartOffset: -1, HighWatermark: -1}
	for want, partitions := range map[[3]int64][]partitionOutput{{10, 200, 380}: {led, led}, {-1, -1, 190}: {offline, led}} {
		out := DescribeOutput{Partitions: partitions}
		out.addUp()
		if got := [3]int64{out.Records, out.Bytes, out.ReplicatedBytes}; got != want {
			t.Errorf("records, bytes and replicated bytes are %v, want %v", got, want)
		}
	}
}
