// Package readers lets a retention that nobody has chosen wait for the groups that have yet to finish
// its records. A broker passes what has expired through a [Gate], which asks all coordinators for
// their slowest reader:
//
//	var service readers.Service                  // the gates keep everything until Attach
//	service.Attach(readers.Deps{Host: host, ...})
//	limits := service.Disks().Limits(ctx, now, expiries)
//	warnings := service.Warnings()               // the readers that are waited for
//
// Nothing is stored, and no timer runs: each check of retention asks anew, and only if something has
// expired. The caller bounds the wait by age and by the room on its volumes.
package readers

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/lag"
	"github.com/millrace/millrace/server/internal/logging"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// timestampsKept spares a quiet partition whose reader stands still a read of its disk in each check.
const timestampsKept = time.Hour

// Deps is what a Service needs of its broker.
type Deps struct {
	Cluster txnrpc.Cluster
	Groups  Coordinator
	Leaders lag.Leaders
	// ArchivedBelow returns the first offset of a partition that the archive has yet to save.
	ArchivedBelow func(replication.GroupID) segment.Offset
	Clock         replication.Clock
	Logger        *slog.Logger
}

// Coordinator is the part of [groups.Coordinator] that knows the readers.
type Coordinator interface {
	SlowestReaders(context.Context, groups.ReadersQuestion) (groups.Slowest, error)
}

// Service has a broker's gates. The zero value is ready, and it is safe for concurrent use.
type Service struct {
	broker atomic.Pointer[broker]

	// waits has those of each gate's last check, since the gates check at different times.
	waits [subjects]atomic.Pointer[[]Wait]
}

// subject is what a gate keeps.
type subject int

const (
	recordsOnDisks subject = iota
	tieredRecords
	tombstones
	subjects
)

// broker is what the gates share once the broker runs.
type broker struct {
	Deps
	meter    lag.Meter
	warnings logging.Limiter
}

// Attach lets the gates ask, and answers the other brokers from now on.
func (s *Service) Attach(deps Deps) {
	b := &broker{Deps: deps, warnings: logging.Limiter{Period: time.Hour, Lines: 1}}
	b.meter.Leaders = deps.Leaders
	b.meter.Timeout = callTimeout
	b.meter.Timestamps.Keep = timestampsKept

	deps.Cluster.Handle(replication.MethodSlowestReaders, txnrpc.Bounded(b.serve))
	s.broker.Store(b)
}

// Gate implements [replication.Readers] for one caller.
type Gate struct {
	service *Service
	subject subject
}

// Disks returns the gate for the records on the brokers' disks.
func (s *Service) Disks() Gate { return Gate{s, recordsOnDisks} }

// Archive returns the gate for the records of tiered topics.
func (s *Service) Archive() Gate { return Gate{s, tieredRecords} }

// Tombstones returns the gate for the tombstones of compacted topics.
func (s *Service) Tombstones() Gate { return Gate{s, tombstones} }

// Limits implements [replication.Readers].
func (g Gate) Limits(ctx context.Context, now time.Time, expiries []replication.Expiry) map[replication.GroupID]segment.Offset {
	b := g.service.broker.Load()
	if b == nil || len(expiries) == 0 {
		g.service.waits[g.subject].Store(nil)
		return nil
	}

	view := b.Cluster.View()
	slowest, err := b.askCoordinators(ctx, view, questionFor(view, expiries, now))
	if err != nil {
		b.warnOfSilence(ctx, err)
		return nil
	}

	behind := readersBehind(view, expiries, slowest)
	b.dropFinished(ctx, view, behind)

	limits := limitsOf(expiries, behind)
	waits := b.waitsOf(g.subject, expiries, behind)
	g.service.waits[g.subject].Store(&waits)

	if g.subject == recordsOnDisks {
		// The archive reads the disks too. It has a warning of its own for when it is behind.
		for id, limit := range limits {
			limits[id] = min(limit, b.ArchivedBelow(id))
		}
	}
	return limits
}

// partitionReader is a reader with the names of its partition.
type partitionReader struct {
	groups.Reader
	topic     string
	partition int32
}

// readersBehind returns the slowest readers that stand before the end of what has expired.
func readersBehind(view *metadata.View, expiries []replication.Expiry, slowest groups.Slowest) map[replication.GroupID]partitionReader {
	behind := map[replication.GroupID]partitionReader{}
	for _, e := range expiries {
		topic, exists := view.Topic(e.ID.Topic)
		if !exists {
			continue
		}

		reader, found := slowest[topic.Name][e.ID.Partition]
		if found && reader.Next < e.End {
			behind[e.ID] = partitionReader{reader, topic.Name, e.ID.Partition}
		}
	}
	return behind
}

// dropFinished removes the readers that have only markers, aborted records or gaps before them. Many
// clients never commit past those.
func (b *broker) dropFinished(ctx context.Context, view *metadata.View, behind map[replication.GroupID]partitionReader) {
	var lags []lag.Lag
	for _, r := range behind {
		offset := groups.CommittedOffset{Topic: r.topic, Partition: r.partition, Offset: r.Next}
		lags = append(lags, lag.Of(view, r.Group, []groups.CommittedOffset{offset}, kmsg.Assignment{})...)
	}

	b.meter.Count(ctx, lags)
	b.meter.DateSmall(ctx, lags)

	for _, l := range lags {
		if l.Records == 0 && l.Withheld == 0 {
			delete(behind, replication.GroupID{Topic: l.Position().Topic, Partition: l.Partition})
		}
	}
}

// limitsOf returns how far the records of each expiry may go.
func limitsOf(expiries []replication.Expiry, behind map[replication.GroupID]partitionReader) map[replication.GroupID]segment.Offset {
	limits := make(map[replication.GroupID]segment.Offset, len(expiries))
	for _, e := range expiries {
		limits[e.ID] = e.End
		if reader, isBehind := behind[e.ID]; isBehind {
			limits[e.ID] = max(e.Start, reader.Next)
		}
	}
	return limits
}

// waitsOf returns for whom the expired records wait.
func (b *broker) waitsOf(kept subject, expiries []replication.Expiry, behind map[replication.GroupID]partitionReader) (waits []Wait) {
	for _, e := range expiries {
		reader, isBehind := behind[e.ID]
		if !isBehind {
			continue
		}

		// All replicas ask about their tombstones, and one warning is enough.
		if kept == tombstones && !b.leads(e.ID) {
			continue
		}

		waits = append(waits, Wait{Group: reader.Group, Queue: reader.Queue, Topic: reader.topic, Tombstones: kept == tombstones, Deadline: e.Deadline})
	}
	return mostUrgentFirst(waits)
}

func (b *broker) leads(id replication.GroupID) bool {
	leader, known := b.Cluster.Leader(id.Topic, id.Partition)
	return known && leader.Node == b.Cluster.Node()
}
