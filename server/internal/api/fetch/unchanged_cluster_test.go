package fetch

import (
	"context"
	"sync/atomic"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/routing"
)

// modelCluster is a fake cluster whose replicas can be restarted, get another log, and have an archive.
type modelCluster struct {
	*apitest.Cluster
	replicas *atomic.Pointer[map[routing.PartitionID]*modelReplica]
	// fullReads makes every replica deny that it is running, so that no fetch can skip it.
	fullReads bool
	lookups   *atomic.Int64
}

func (c modelCluster) Partition(topic segment.TopicID, number int32) (routing.Partition, bool) {
	c.lookups.Add(1)
	p, found := (*c.replicas.Load())[routing.PartitionID{Topic: topic, Partition: number}]
	if !found || p.stopped.Load() {
		return nil, false
	}
	if c.fullReads {
		return neverRunning{p}, true
	}
	return p, true
}

type neverRunning struct{ *modelReplica }

func (neverRunning) Running() bool { return false }

// modelReplica has the role of a fake replica, and the log of any.
type modelReplica struct {
	*apitest.Partition
	topic   *metadata.Topic
	number  int32
	holder  atomic.Pointer[apitest.Partition] // of the log
	stopped atomic.Bool

	archived     atomic.Bool
	archiveStart atomic.Int64
	startUnknown atomic.Bool
	loading      atomic.Bool
}

func (p *modelReplica) Running() bool { return !p.stopped.Load() && p.Partition.Running() }

func (p *modelReplica) local() *apitest.Log { return p.holder.Load().Records }

func (p *modelReplica) Log() routing.Log {
	if p.archived.Load() {
		return &archivedLog{p.local(), p}
	}
	return p.local()
}

// archivedLog also serves the offsets from the archive's start to the local one.
type archivedLog struct {
	*apitest.Log
	replica *modelReplica
}

var _ routing.TieredLog = (*archivedLog)(nil)

func (l *archivedLog) Local() routing.Log           { return l.Log }
func (l *archivedLog) LocalStart() segment.Offset   { return l.Log.StartOffset() }
func (l *archivedLog) ArchivedBytes() (int64, bool) { return 0, false }

func (l *archivedLog) ChunkEnd() (segment.Offset, bool) { return l.LocalStart(), true }

func (l *archivedLog) StartOffset() segment.Offset {
	return min(segment.Offset(l.replica.archiveStart.Load()), l.LocalStart())
}

func (l *archivedLog) KnowsStart(context.Context, segment.Term, bool) bool {
	return !l.replica.startUnknown.Load()
}

func (l *archivedLog) Read(from, limit segment.Offset, maxBytes int64, minOne bool) (log.Slice, error) {
	if from < l.LocalStart() && l.replica.loading.Load() {
		return log.Slice{}, routing.ErrLoading
	}
	return l.Log.Read(from, limit, maxBytes, minOne)
}

func (l *archivedLog) Peek(from, limit segment.Offset, maxBytes int64, minOne bool) (routing.Peeked, error) {
	slice, err := l.Read(from, limit, maxBytes, minOne)
	return routing.Peeked{Slice: slice}, err
}

// Demand has nothing to do, since the model ends each download itself.
func (l *archivedLog) Demand(segment.Offset) {}

func (l *archivedLog) Searcher(context.Context, routing.SearchSlots) routing.Searcher { return l.Log }
