package tags

const (
	// Usage in a DescribeLogDirs request asks for a log.Usage of each partition. The response has it
	// in the same field of the partition, as JSON.
	Usage uint32 = 10_000
	// LowSpace is set on a directory of DescribeLogDirs while the broker rejects records for lack of
	// space. It holds one line of text.
	LowSpace uint32 = 10_016
	// Unhealed is set on a directory of DescribeLogDirs while replicas stay corrupt. It holds a list
	// of UnhealedReplica, as JSON.
	Unhealed uint32 = 10_017
)

// UnhealedReplica is a corrupt replica that could not be repaired at once.
type UnhealedReplica struct {
	// Topic is the name of its topic.
	Topic string `json:"topic"`
	// Partition is its number there.
	Partition int32 `json:"partition"`
	// Detail is why the last attempt failed, a line for people.
	Detail string `json:"detail"`
}
