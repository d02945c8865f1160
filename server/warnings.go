package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/server/internal/network"
)

// warnings returns this broker's part of the one list of problems. Health, the doctor, /healthz, the
// console and the metrics all show that list. It reads only memory.
func (b *Broker) warnings() []tags.Warning {
	all := b.undatedWarnings()
	if planted.WarningsSayWait {
		for i := range all {
			all[i] = all[i].WithRemedy(tags.Wait("it is over"))
		}
	}
	return b.onsets.date(all, b.host.Clock().Now())
}

// watchWarnings notices when each warning begins, also while nobody asks, until ctx ends.
func (b *Broker) watchWarnings(ctx context.Context) {
	const interval = 10 * time.Second
	for timeutil.Sleep(ctx, interval) {
		b.warnings()
	}
}

// undatedWarnings asks all parts of the broker.
func (b *Broker) undatedWarnings() []tags.Warning {
	health := b.host.Health()
	return slices.Concat(
		tags.WarningsOf(health.Conditions()),
		b.certificates.warnings(time.Now()),
		b.listenerWarnings(),
		linkWarnings(b.security().RPC),
		b.providerWarnings(),
		b.auditWarnings(),
		b.suspectWarnings(),
		offlineWarnings(b.host.OfflinePartitions()),
		spaceWarnings(b.host.LastDiskSpace()),
		b.api.LimitWarnings(),
		b.api.ProducerWarnings(),
		descriptorWarnings(b.listeners.group.Connections(), network.FileLimit()),
		b.keys.Load().Warnings(),
		b.scheduler.Warnings(),
		b.readers.Warnings(),
		b.clockWarnings(),
		b.defaultsWarnings(),
		b.archiver.StopWarnings(),
		b.archiver.Warnings(),
		health.Warnings(),
	)
}

// descriptorWarnings returns a warning if clients hold all file descriptors that are meant for them.
func descriptorWarnings(connections int, fileLimit int64) []tags.Warning {
	if connections < network.MaxConnections(fileLimit) {
		return nil
	}
	w := tags.Warning{
		Name: tags.LimitReached, Failure: true,
		Message: fmt.Sprintf("%d connections are all that a limit of %d open files allows, so new clients wait", connections, fileLimit),
	}
	return []tags.Warning{w.WithRemedy(tags.NoDescriptors.Remedy())}
}

// onsets remembers since when a broker has had each kind of warning. The zero value is ready, and it
// is safe for concurrent use.
type onsets struct {
	mu    sync.Mutex
	since map[warningKind]time.Time
}

// warningKind identifies a warning over time. Its message cannot, since the figures in it change.
type warningKind struct {
	name  string
	about int32
}

// date fills in Since where it is missing, and forgets the warnings that have ended.
func (o *onsets) date(current []tags.Warning, now time.Time) []tags.Warning {
	o.mu.Lock()
	defer o.mu.Unlock()

	since := make(map[warningKind]time.Time, len(current))
	for i, w := range current {
		kind := warningKind{name: w.Name, about: -1}
		if w.About != nil {
			kind.about = *w.About
		}

		since[kind] = cmp.Or(w.Since, o.since[kind], now.UTC().Truncate(time.Second))
		current[i].Since = since[kind]
	}
	o.since = since
	return current
}
