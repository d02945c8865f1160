package cleanup

import (
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// Archive keeps retention and compaction from removing what it has yet to upload. No method
// blocks.
type Archive interface {
	// TrimLimit returns the offset up to which a tiered partition may leave the disks.
	TrimLimit(transport.GroupID, *log.Log) segment.Offset
	// CompactionLimit returns the offset up to which a log may be compacted, or -1 for a pause.
	CompactionLimit(transport.GroupID, *log.Log) segment.Offset
	// ErasureLimit is the same for an erasure.
	ErasureLimit(transport.GroupID) segment.Offset
}
