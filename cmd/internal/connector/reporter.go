package connector

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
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
	// shortestOutage is the gap between two reports from which on other copies may look dead as well.
	shortestOutage = connectorstatus.Expiry / 2
)

const undatedWarning = "the clocks of the instances date their reports; run: millrace topic alter %s" +
	" -c cleanup.policy=compact -c message.timestamp.type=LogAppendTime -c segment.ms=10m"

// reporter writes one copy's reports of one connector. A running connector goes on while it cannot.
type reporter struct {
	backend           backend
	copyName, version string
	env               *Env

	changed   chan struct{}
	failures  atomic.Int64
	writes    writeTimes
	removedAt time.Time // when run has last looked for dead copies

	// locked is a lock for which the wait can be cancelled. It keeps reports in their order, and guards the rest.
	locked chan struct{}
	seen   connectorstatus.Log
	// supersedes is [connectorstatus.Report.Supersedes].
	supersedes bool
}

// writeTimes tells outages of the cluster by the gaps between a copy's reports.
type writeTimes struct {
	mu          sync.Mutex
	last        time.Time // zero before the first report
	afterOutage time.Time // of the first report after the last outage
}

// note records that a report has just been written.
func (w *writeTimes) note() {
	w.mu.Lock()
	defer w.mu.Unlock()

	if !w.last.IsZero() && time.Since(w.last) > shortestOutage {
		w.afterOutage = time.Now()
	}
	w.last = time.Now()
}

// isJustAfterOutage reports whether other copies may still be about to report again.
func (w *writeTimes) isJustAfterOutage() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.afterOutage) < othersResumeWithin
}

// hasExpired reports whether the last report is so old that readers take the copy for lost.
func (w *writeTimes) hasExpired() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.last.IsZero() && time.Since(w.last) >= connectorstatus.Expiry
}

// newReporter returns the reporter of a connector, whose changes of state it reports at once.
func newReporter(backend backend, env *Env, copyName, version string) *reporter {
	r := &reporter{
		backend:  backend,
		copyName: copyName,
		version:  version,
		env:      env,
		changed:  make(chan struct{}, 1),
		locked:   make(chan struct{}, 1),
		seen:     connectorstatus.Log{Of: env.Name},
	}

	env.changed = func() {
		select {
		case r.changed <- struct{}{}:
		default:
		}
	}
	return r
}

// newCopyName returns a name that tells where the process runs, and that no other has.
func newCopyName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return fmt.Sprintf("%s-%d-%s", host, os.Getpid(), strings.ToLower(rand.Text()[:4]))
}

// run reports until ctx ends.
func (r *reporter) run(ctx context.Context) {
	ticker := time.NewTicker(connectorstatus.Interval)
	defer ticker.Stop()

	var failing bool
	for {
		err := r.round(ctx)
		if errors.Is(err, context.DeadlineExceeded) || isRejectedLogin(err) {
			// The password or a certificate may have been renewed. A client repeats a rejected login for
			// longer than a round, so that mostly shows as a timeout, and the new client's error says more.
			loginErr := reconnect(ctx, r.backend)
			err = cmp.Or(loginErr, err)
		}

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

// round writes a report, and now and then removes those of dead copies.
func (r *reporter) round(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, connectorstatus.Interval)
	defer cancel()

	if err := r.report(ctx); err != nil {
		return err
	}

	if time.Since(r.removedAt) >= removeDeadEvery {
		r.removedAt = time.Now()
		r.removeDead(ctx)
	}
	return nil
}

// noteOutcome counts a failed report, and logs the beginning and the end of a series.
func (r *reporter) noteOutcome(err error, wasFailing bool) {
	if err != nil {
		r.failures.Add(1)
	}

	switch {
	case err != nil && !wasFailing:
		r.env.Log.Warn("no report can be written; a running connector goes on, and will show as lost", "err", err)
	case err == nil && wasFailing:
		r.env.Log.Info("reports are written again")
	}
}

// reportLast tells that the connector has stopped.
func (r *reporter) reportLast(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastReportWithin)
	defer cancel()

	if err := r.report(ctx); err != nil {
		r.env.Log.Warn("the last report was not written, so the connector will show as lost", "err", err)
	}
}

// report writes the status of the connector, and then the tombstones, in one batch.
func (r *reporter) report(ctx context.Context, tombstones ...*kgo.Record) error {
	if err := r.lock(ctx); err != nil {
		return err
	}
	defer r.unlock()

	report := r.env.Report()
	report.Copy = r.copyName
	report.Version = r.version
	report.Supersedes = r.supersedes
	record := report.Record()

	datedByBroker, err := r.backend.write(ctx, append([]*kgo.Record{record}, tombstones...))
	if err != nil {
		return err
	}
	r.writes.note()

	if datedByBroker {
		r.env.ClearWarning(record.Topic)
	} else {
		r.env.Warn(record.Topic, fmt.Sprintf(undatedWarning, record.Topic))
	}
	return nil
}

// errJustResumed says that the reports cannot be trusted yet: after an outage, live copies look dead.
var errJustResumed = Transient(errors.New("this instance has just reached the cluster again, and other instances may not have reported yet"))

// reportAndRead returns the connector's reports, and lets this copy inherit their position. It first writes a
// report, whose time is then the broker's present, so this copy's clock does not matter.
func (r *reporter) reportAndRead(ctx context.Context) ([]connectorstatus.Connector, error) {
	if err := r.report(ctx); err != nil {
		return nil, err
	}
	if r.writes.isJustAfterOutage() {
		return nil, errJustResumed
	}

	if err := r.lock(ctx); err != nil {
		return nil, err
	}
	defer r.unlock()

	if _, err := r.backend.update(ctx, &r.seen); err != nil {
		return nil, err
	}

	connectors := r.seen.Connectors(r.seen.Newest())
	r.env.inheritPosition(connectors)

	// Once no live copy reports in the shared topic, that has nothing more to tell, and others may write there.
	if !slices.ContainsFunc(named(r.env.Name, connectors).Copies, isShared) {
		r.supersedes = true
	}
	return connectors, nil
}

func isShared(report connectorstatus.Report) bool { return report.Shared }

// removeDead removes the reports of the connector's dead copies, which compaction would keep for ever. A copy
// that was only silent reports again. What fails is left for the next time.
func (r *reporter) removeDead(ctx context.Context) {
	connectors, err := r.reportAndRead(ctx)
	if err != nil {
		r.env.Log.Debug("the reports of dead instances were not read", "err", err)
		return
	}

	c := named(r.env.Name, connectors)
	if len(c.Copies) == 0 {
		// This copy has just stopped it, so the dead ones tell the state.
		return
	}

	// This copy's report goes along, since it carries on what it has inherited from the dead ones.
	if dead := slices.DeleteFunc(c.Dead, isShared); len(dead) > 0 {
		err = r.report(ctx, tombstonesOf(dead)...)
	}
	if err == nil && len(c.Superseded) > 0 {
		_, err = r.backend.write(ctx, tombstonesOf(c.Superseded))
	}
	if err != nil {
		r.env.Log.Debug("the reports of dead instances were not removed", "err", err)
	}
}

func tombstonesOf(reports []connectorstatus.Report) (tombstones []*kgo.Record) {
	for _, report := range reports {
		tombstones = append(tombstones, report.Tombstone())
	}
	return tombstones
}

func (r *reporter) lock(ctx context.Context) error {
	select {
	case r.locked <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for %s: %w", connectorstatus.ReportsTopic(r.env.Name), ctx.Err())
	}
}

func (r *reporter) unlock() { <-r.locked }
