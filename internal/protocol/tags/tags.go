// Package tags numbers the tagged fields that Millrace adds to Kafka's messages. The handlers write
// them and package admin reads them:
//
//	dir.UnknownTags.Set(tags.LowSpace, []byte(detail))
//
// Brokers and tools of different versions meet, so a number never changes. All are far above
// Kafka's own. A number is unique only within its message.
package tags

// RecoverElection is the election type of an ElectLeaders request that has the field Recover.
const RecoverElection int8 = 100

const (
	// Recover holds the request and the report of a forced recovery in ElectLeaders, as JSON.
	Recover uint32 = 10_000

	// Usage in a DescribeLogDirs request asks for a log.Usage of each partition. The response has it
	// in the same field of the partition, as JSON.
	Usage uint32 = 10_000
	// LowSpace is set on a directory of DescribeLogDirs while the broker rejects records for lack of
	// space. It holds one line of text.
	LowSpace uint32 = 10_016
	// Unhealed is set on a directory of DescribeLogDirs while replicas stay corrupt. It holds a list
	// of replication.Unhealed, as JSON.
	Unhealed uint32 = 10_017
)
