// Package archiver keeps a cluster's archive up to date, and serves tiered partitions from it. See
// docs/internals/archive.md, whose rules each have a scenario in testdata/scenarios.
//
// The metadata leader's controller runs rounds, each of which may end in a point. Every broker has an
// uploader for the partitions that it leads, a catalog with the last published root, and a cache.
// The replication asks an [Archiver] what it may remove, so that exists before the host:
//
//	a := archiver.New(store, keys, logger) // for replication.Config.Archive
//	a.Attach(stopping, deps)
//	go a.Run()
//
// Five files decide, from facts and without I/O. Others gather the facts, and do the work:
//
//	deletion.go  when records leave the disks and the archive   limits.go, job.go, publish.go, sweeps.go
//	plan.go      how a partition's new records are uploaded     job.go
//	root.go      what the next point has                        round.go
//	keys.go      with which key a round writes                  encrypt.go
//	orders.go    how far an order to erase records has come     erase.go, erasestatus.go
//
// A partition's entry in a root is an [archive.Partition], in one of the states of
// [archive.PartitionState].
package archiver

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/keyfile"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/logging"
	"github.com/millrace/millrace/server/internal/relay"
	"github.com/millrace/millrace/server/internal/routing"
)

// Deps is what an Archiver needs of its broker.
type Deps struct {
	Host    *replication.Host
	Configs *configs.Live
	Relay   *relay.Relay
	Groups  *groups.Coordinator
	Readers replication.Readers
	// Switches returns the security switches in force.
	Switches func() metadata.Switches
}

// broker is what all parts of an Archiver share. It is constant after Attach.
type broker struct {
	Deps
	store    store.Store  // nil without --archive
	keys     keyfile.Keys // none without --archive-key-file
	logger   *slog.Logger
	stopping context.Context
	warnings logging.Limiter
}

func (b *broker) view() *metadata.View      { return b.Host.Meta().View() }
func (b *broker) settings() configs.Archive { return b.Configs.Broker().Archive() }

// expected goes by the metadata too, so that a broker without the flag resets no consumer.
func (b *broker) expected() bool { return b.store != nil || b.view().HasArchive() }

// chunkBytes keeps the buffers of all uploads within the size of the cache. With a key each upload has a
// second one, and they may exceed it by a quarter.
func (b *broker) chunkBytes() int { return int(min(archive.MaxChunkBytes, b.settings().CacheBytes/8)) }

// warnLimited logs a constant message, at a limited rate.
func (b *broker) warnLimited(message string, args ...any) {
	if args, ok := b.warnings.Allow(time.Now(), message, "", args); ok && b.stopping.Err() == nil {
		b.logger.Warn(message, args...)
	}
}

// metadataTimeout bounds a request to the metadata group.
const metadataTimeout = 10 * time.Second

// bounded also ends when the broker begins to stop, which would otherwise wait for the request.
func (b *broker) bounded(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	release := context.AfterFunc(b.stopping, cancel)
	return ctx, func() { release(); cancel() }
}

func (b *broker) latestView(ctx context.Context) (*metadata.View, error) {
	ctx, cancel := b.bounded(ctx, metadataTimeout)
	defer cancel()
	if err := b.Host.Meta().CaughtUp(ctx); err != nil {
		return nil, fmt.Errorf("the metadata group does not respond: %w", err)
	}
	return b.view(), nil
}

func (b *broker) change(ctx context.Context, cmd metadata.Command) error {
	ctx, cancel := b.bounded(ctx, metadataTimeout)
	defer cancel()
	result, _, err := b.Host.Meta().Change(ctx, cmd)
	return cmp.Or(err, result.Err())
}

// Archiver is one broker's part. It is safe for concurrent use.
type Archiver struct {
	*broker
	attached   atomic.Bool
	catalog    *catalog
	cleaners   *cleanerLimits
	controller *controller
	monitor    *monitor
	downloads  *downloads
	terms      *terms
	searches   routing.SearchSlots // see ownSearches

	readFailure atomic.Pointer[readFailure]
}

// New returns an Archiver that lets nothing be removed before Attach. s is nil without --archive.
func New(s store.Store, keys keyfile.Keys, logger *slog.Logger) *Archiver {
	return &Archiver{broker: &broker{store: s, keys: keys, logger: logger, warnings: logging.Limiter{Period: time.Minute, Lines: 4}}}
}

// Attach registers the Archiver's RPCs. All its work ends with stopping.
func (a *Archiver) Attach(stopping context.Context, deps Deps) {
	b := a.broker
	b.Deps, b.stopping = deps, stopping

	a.catalog = newCatalog(b)
	a.cleaners = newCleanerLimits()
	a.downloads = newDownloads(b)
	a.terms = newTerms(b)
	a.searches = make(routing.SearchSlots, ownSearches)

	u := &uploader{broker: b, catalog: a.catalog, cleaners: a.cleaners, clock: b.Host.SteadyClock(), busy: make(chan struct{}, 1)}
	a.controller = &controller{broker: b, catalog: a.catalog, clock: u.clock, turn: make(chan struct{}, 1), wake: make(chan struct{}, 1),
		offsets: relay.Register(b.Relay, "archive-offsets", b.exportOffsets), uploads: relay.Register(b.Relay, "archive-upload", u.serve)}
	a.controller.firstKeys = relay.Register(b.Relay, "archive-key", b.firstKey)
	a.monitor = &monitor{broker: b, began: time.Now(), controller: relay.Register(b.Relay, "archive-control", a.controller.serve)}
	a.attached.Store(true)
}

// Run works until the broker stops.
func (a *Archiver) Run() {
	for changed, cancel := a.watch(); ; {
		if a.expected() || !await(a.stopping, changed, math.MaxInt64) {
			cancel()
			break
		}
	}
	var work sync.WaitGroup
	for _, run := range []func(){a.catalog.run, a.controller.run, a.controller.runSweeps, a.monitor.run, a.terms.run} {
		work.Go(run)
	}
	work.Wait()
	a.downloads.wait()
}

func (b *broker) watch() (changed chan struct{}, cancel func()) {
	changed = make(chan struct{}, 1)
	return changed, b.Host.Meta().Watch(changed)
}

// await waits for a signal, or for a time. It reports whether ctx goes on.
func await(ctx context.Context, signal <-chan struct{}, atMost time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-signal:
	case <-time.After(atMost):
	}
	return ctx.Err() == nil
}

func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
