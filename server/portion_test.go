package server

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// The broker's limit for a partition gives way to fetch.min.bytes and to a batch that is larger.
func TestFetchPortion(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"millrace.fetch.partition.max.bytes": "2500"})
	n.topic(t, "t", 2, nil)
	small, large := len(zeroBatch(1000)), len(zeroBatch(9000))
	for range 10 {
		n.cluster.partition("t", 0).fill(zeroBatch(1000))
	}
	n.cluster.partition("t", 1).fill(zeroBatch(9000))
	for minBytes, want := range map[int32]int{1: 2 * small, 4000: 6 * small} {
		request := fetchRequest(12, fetchTopicOf("t", segment.TopicID{}, 0, 1))
		request.MinBytes = minBytes
		got := n.call(t, request).(*kmsg.FetchResponse).Topics[0].Partitions
		if first, second := len(got[0].RecordBatches), len(got[1].RecordBatches); first != want || second != large {
			t.Errorf("at least %d bytes: got %d and %d, want %d and %d", minBytes, first, second, want, large)
		}
	}
}
