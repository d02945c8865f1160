package connector

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// minReportGap bounds the reports of a connector whose state keeps changing.
	minReportGap = 100 * time.Millisecond
	// lastReportWithin bounds what the last report adds to a stop.
	lastReportWithin = 3 * time.Second
	// removeDeadEvery is how often a copy looks for the reports of dead ones.
	removeDeadEvery = time.Minute
	// othersResumeWithin is how long other copies get to report again after an outage of the cluster.
	othersResumeWithin = 2 * connectorstatus.Interval
)

const undatedWarning = "the clocks of the copies date their reports; run: millrace topic alter " + connectorstatus.Topic +
	" -c cleanup.policy=compact -c message.timestamp.type=LogAppendTime -c segment.ms=10m"

// reporter writes the reports of one copy. Running connectors go on while it cannot.
type reporter struct {
	backend           backend
	copyName, version string
	log               *slog.Logger
	envs              []*Env

	changed  chan struct{}
	failures atomic.Int64

	// turn is held to write, so that reports arrive in their order, and to use the fields below it.
	turn      chan struct{}
	seen      connectorstatus.Log
	writtenAt time.Time
	resumedAt time.Time // of the first report after the last outage
}

func newReporter(backend backend, version string, log *slog.Logger) *reporter {
	return &reporter{
		backend:  backend,
		copyName: newCopyName(),
		version:  version,
		log:      log,
		changed:  make(chan struct{}, 1),
		turn:     make(chan struct{}, 1),
	}
}

// newCopyName returns a name that tells where the process runs, and that no other has.
func newCopyName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return fmt.Sprintf("%s-%d-%s", host, os.Getpid(), strings.ToLower(rand.Text()[:4]))
}

// watch adds a connector, whose changes of state are reported at once.
func (r *reporter) watch(env *Env) {
	r.envs = append(r.envs, env)
	env.changed = func() {
		select {
		case r.changed <- struct{}{}:
		default:
		}
	}
}

// run reports until ctx ends.
func (r *reporter) run(ctx context.Context) {
	ticker := time.NewTicker(connectorstatus.Interval)
	defer ticker.Stop()

	var failing bool
	var removedAt time.Time
	for {
		round, cancel := context.WithTimeout(ctx, connectorstatus.Interval)
		err := r.report(round)
		if err == nil && time.Since(removedAt) >= removeDeadEvery {
			removedAt = time.Now()
			r.removeDead(round)
		}
		cancel()

		if ctx.Err() != nil {
			return
		}
		r.noteOutcome(err, failing)
		failing = err != nil

		timeutil.Sleep(ctx, minReportGap)
		select {
		case <-ticker.C:
		case <-r.changed:
		case <-ctx.Done():
			return
		}
	}
}

// noteOutcome counts a failed report, and logs the beginning and the end of a series.
func (r *reporter) noteOutcome(err error, wasFailing bool) {
	if err != nil {
		r.failures.Add(1)
	}

	switch {
	case err != nil && !wasFailing:
		r.log.Warn("no report can be written; running connectors go on, and will show as lost", "err", err)
	case err == nil && wasFailing:
		r.log.Info("reports are written again")
	}
}

// reportLast tells that the connectors have stopped.
func (r *reporter) reportLast(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastReportWithin)
	defer cancel()

	if err := r.report(ctx); err != nil {
		r.log.Warn("the last report was not written, so the connectors will show as lost", "err", err)
	}
}

// report writes how each connector fares now.
func (r *reporter) report(ctx context.Context) error {
	if err := r.takeTurn(ctx); err != nil {
		return err
	}
	defer r.endTurn()

	var records []*kgo.Record
	for _, env := range r.envs {
		report := env.Report()
		report.Copy = r.copyName
		report.Version = r.version
		records = append(records, report.Record())
	}

	datedByBroker, err := r.backend.write(ctx, records)
	if err != nil {
		return err
	}

	if !r.writtenAt.IsZero() && time.Since(r.writtenAt) > connectorstatus.Expiry/2 {
		r.resumedAt = time.Now()
	}
	r.writtenAt = time.Now()

	for _, env := range r.envs {
		if datedByBroker {
			env.ClearWarning(connectorstatus.Topic)
		} else {
			env.Warn(connectorstatus.Topic, undatedWarning)
		}
	}
	return nil
}

// errJustResumed says that the reports cannot be trusted yet: after an outage, live copies look dead.
var errJustResumed = errors.New("the cluster has just come back, and other copies may not have reported yet")

// read returns all connectors as of the newest report. The caller has just written one, so this copy's
// clock does not matter.
func (r *reporter) read(ctx context.Context) ([]connectorstatus.Connector, error) {
	if err := r.takeTurn(ctx); err != nil {
		return nil, err
	}
	defer r.endTurn()

	if time.Since(r.resumedAt) < othersResumeWithin {
		return nil, errJustResumed
	}

	if _, err := r.backend.update(ctx, &r.seen); err != nil {
		return nil, err
	}
	return r.seen.Connectors(r.seen.Newest()), nil
}

// removeDead removes the reports of dead copies of this copy's connectors, which compaction would keep for
// ever. A copy that was only silent reports again. What fails is left for the next time.
func (r *reporter) removeDead(ctx context.Context) {
	connectors, err := r.read(ctx)
	if err != nil {
		r.log.Debug("the reports of dead copies were not read", "err", err)
		return
	}

	var tombstones []*kgo.Record
	for _, c := range connectors {
		isOwn := slices.ContainsFunc(r.envs, func(env *Env) bool { return env.Name == c.Name })
		if !isOwn || len(c.Copies) == 0 {
			// Without a live copy, the dead ones tell the state.
			continue
		}
		for _, report := range c.Dead {
			tombstones = append(tombstones, report.Tombstone())
		}
	}
	if len(tombstones) == 0 {
		return
	}

	if _, err := r.backend.write(ctx, tombstones); err != nil {
		r.log.Debug("the reports of dead copies were not removed", "err", err)
	}
}

func (r *reporter) takeTurn(ctx context.Context) error {
	select {
	case r.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for %s: %w", connectorstatus.Topic, ctx.Err())
	}
}

func (r *reporter) endTurn() { <-r.turn }
