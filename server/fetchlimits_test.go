package server

import (
	"bytes"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// A client sizes its buffers by the limits of its fetch, so they hold for the inflated bytes.
func TestFetchLimitsHoldForInflatedBatches(t *testing.T) {
	records := []segment.Record{{Value: bytes.Repeat([]byte("compresses well "), 10_000)}}
	size := int32(len(segment.Build(records, segment.BuildOptions{})))
	n := newTestNode(t, 1, nil)
	// A zstd batch states its inflated size, a gzip batch does not.
	for _, codec := range []segment.Codec{segment.CodecZstd, segment.CodecGzip} {
		topic := n.topic(t, codec.String(), 2, nil)
		stored, _, err := segment.Compress(segment.Build(records, segment.BuildOptions{}), codec)
		if err != nil {
			t.Fatal(err)
		}
		for i := range int32(6) {
			n.cluster.partition(topic.Name, i%2).fill(bytes.Clone(stored))
		}
		for _, row := range []struct {
			request, partition int32
			want               [2]int32 // batches
		}{
			{math.MaxInt32, math.MaxInt32, [2]int32{3, 3}},
			{1, math.MaxInt32, [2]int32{1, 0}},
			{2*size - 1, math.MaxInt32, [2]int32{1, 0}},
			{2 * size, math.MaxInt32, [2]int32{2, 0}},
			{4*size + 1, math.MaxInt32, [2]int32{3, 1}},
			{math.MaxInt32, size - 1, [2]int32{1, 0}},
			{math.MaxInt32, 3*size - 1, [2]int32{2, 2}},
		} {
			req := fetchRequest(11, fetchTopicOf(topic.Name, topic.ID, 0, 1))
			// A response that a limit has cut is complete: it must not wait for min_bytes.
			req.MaxBytes, req.MinBytes, req.MaxWaitMillis = row.request, min(row.request, row.partition, 6*size), math.MaxInt32
			req.Topics[0].Partitions[0].PartitionMaxBytes, req.Topics[0].Partitions[1].PartitionMaxBytes = row.partition, row.partition
			for i, p := range n.call(t, req).(*kmsg.FetchResponse).Topics[0].Partitions {
				if p.ErrorCode != 0 || int32(len(p.RecordBatches)) != row.want[i]*size {
					t.Errorf("%s, %+v: partition %d has code %d and %d bytes; a batch has %d", codec, row, i, p.ErrorCode, len(p.RecordBatches), size)
				}
			}
		}
	}
}
