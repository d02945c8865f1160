package rules

import "github.com/twmb/franz-go/pkg/kgo"

// DefaultPartitioner returns franz-go's default. It hashes keys as Kafka's Java client does, and sends records
// without a key to one partition for a while.
func DefaultPartitioner() kgo.Partitioner {
	const stickyBytes = 64 << 10
	return kgo.UniformBytesPartitioner(stickyBytes, true, true, nil)
}
