package server

import (
	"context"
	"sync/atomic"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/archiver"
	"github.com/millrace/millrace/server/internal/keyindex"
	"github.com/millrace/millrace/server/internal/readers"
	"github.com/millrace/millrace/server/internal/scheduler"
)

// logReaders are the components that follow the committed records of the local replicas, or keep them for others.
type logReaders struct {
	archiver  *archiver.Archiver
	keys      atomic.Pointer[keyindex.Set] // the host runs before it is set
	scheduler *scheduler.Scheduler
	readers   readers.Service
}

// compactionLimits keeps compaction below both the archive and the key indexes.
type compactionLimits struct {
	*archiver.Archiver
	keys *atomic.Pointer[keyindex.Set]
}

// CompactionLimit implements replication.Archive.
func (c compactionLimits) CompactionLimit(id replication.GroupID, l *log.Log) segment.Offset {
	keys := c.keys.Load()
	if keys == nil {
		return -1
	}
	return min(c.Archiver.CompactionLimit(id, l), keys.CompactionLimit(id))
}

// ErasureLimit implements replication.Archive.
func (c compactionLimits) ErasureLimit(id replication.GroupID) segment.Offset {
	keys := c.keys.Load()
	if keys == nil {
		return -1
	}
	return min(c.Archiver.ErasureLimit(id), keys.CompactionLimit(id))
}

// loadingOn is replication.Config.LoadingOn.
func (r *logReaders) loadingOn(ctx context.Context, node metadata.NodeID, id replication.GroupID) bool {
	keys := r.keys.Load()
	return keys == nil || keys.LoadingOn(ctx, node, id)
}
