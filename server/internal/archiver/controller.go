package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	// minRetry is the first pause before a round that repeats a failed or incomplete one.
	minRetry = 100 * time.Millisecond
	// syncWait is how long one request waits for a sync. Its client then asks again.
	syncWait = 3 * time.Second
	// shownPartitions bounds the lists of a status.
	shownPartitions = 10
)

// controller runs the rounds while this broker leads the metadata group.
type controller struct {
	*broker
	catalog   *catalog
	clock     func() (time.Time, bool)
	offsets   relay.Service[bool, []offsetsShard]
	uploads   relay.Service[uploadRequest, uploadResponse]
	firstKeys relay.Service[bool, string]
	completed *completedDeletions // set by Admin.Attach
	wake      chan struct{}
	lost      atomic.Pointer[[]archive.Loss] // from a sweep, for the next round
	keptFrom  atomic.Int64                   // archive.Findings.KeptFrom of the last sweep

	turn         chan struct{} // a semaphore of one for rounds and adoptions, which guards the next five
	pending      *offsets
	saved        savedOffsets
	cuts         map[string]*scheduleCut // by the schedule's ID, those that wait for their topics
	writable     bool
	failingSince time.Time

	mu       sync.Mutex // guards the rest
	complete time.Time  // see outcome
	// A client waits for a point with everything of the time wanted, at most up to wantedUntil.
	wanted, wantedUntil time.Time
	problems            []string
	swept               string // the problem of the last sweep
	last                endedRound
}

func (c *controller) leads() bool {
	leader, known := c.Host.Meta().Leader()
	return known && leader == c.Host.Node() && c.expected() && c.Relay.Serving()
}

// pace decides when the next round is due. Its methods do no I/O.
type pace struct {
	// began and ended are of the last round. began is zero if this broker has not led since.
	began, ended time.Time
	failed       bool
	// retry is the pause after a round that has failed, or has left a sync waiting.
	retry time.Duration
}

// untilNext returns the time until the next round, which is due at 0 or below.
func (p pace) untilNext(now time.Time, interval time.Duration, syncing bool) time.Duration {
	regular := interval - now.Sub(p.began)
	paused := now.Sub(p.ended)

	switch {
	case syncing:
		return min(regular, min(p.retry, time.Second)-paused)
	case p.failed:
		return min(regular, p.retry-paused)
	}
	return regular
}

// after returns the pace after a round. The pause doubles until a round is complete.
func (p pace) after(o outcome, began, ended time.Time, interval time.Duration) pace {
	next := pace{began: began, ended: ended, failed: len(o.problems) > 0}
	if next.failed || o.complete.IsZero() {
		next.retry = min(max(2*p.retry, minRetry), interval)
	}
	return next
}

// run starts the rounds while this broker leads, until it stops.
func (c *controller) run() {
	p := pace{retry: minRetry}
	wait := minRetry
	orders := 0

	// It looks at least once a second, since the leader and the interval may change.
	for await(c.stopping, c.wake, min(wait, time.Second)) {
		interval := c.settings().Interval
		if !c.leads() {
			p.began = time.Time{} // a new leader begins with a round
			c.keptFrom.Store(0)   // another leader may begin the archive anew
			wait = interval
			continue
		}

		if count := c.view().OrderCount(); count != orders {
			// Consumers read a tiered record until a point has erased it, so an order does not wait for the interval.
			orders = count
			p.began = time.Time{}
		}

		syncing := c.syncing()
		wait = p.untilNext(time.Now(), interval, syncing)
		if wait > 0 {
			continue
		}

		began := time.Now()
		o := c.runRound(syncing)
		p = p.after(o, began, time.Now(), interval)
	}
}

// syncing reports whether a client waits for a point.
func (c *controller) syncing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.complete.Before(c.wanted) && time.Now().Before(c.wantedUntil)
}

// runRound runs one round, and notes its outcome for the status.
func (c *controller) runRound(confirm bool) outcome {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()

	r := &round{controller: c, began: time.Now(), confirm: confirm}
	o, err := r.run(c.stopping)
	if err != nil {
		o = outcome{problems: []string{explain(err)}, failed: true}
	}
	c.warnIfFailing(o)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.complete = cmp.Or(o.complete, c.complete)
	c.problems = o.problems
	c.last = endedRound{outcome: o, began: r.began, ended: time.Now(), confirmed: confirm}
	return o
}

// warnIfFailing logs a round's problem once rounds have failed for longer than a start or an election
// takes. The caller has the turn.
func (c *controller) warnIfFailing(o outcome) {
	if len(o.problems) == 0 {
		c.failingSince = time.Time{}
		return
	}

	c.failingSince = cmp.Or(c.failingSince, time.Now())
	if time.Since(c.failingSince) > syncWait {
		c.warnLimited("the archive is not up to date", "err", o.problems[0])
	}
}

// explain adds what an operator can do.
func explain(err error) string {
	switch {
	case errors.Is(err, errNoStore):
		return err.Error() + "; add the flag, or switch tiering off, remove the flag from all brokers and run: millrace archive adopt"
	case errors.Is(err, archive.ErrKey):
		return err.Error() + "; restart the broker with an --archive-key-file that has that key"
	case errors.Is(err, archive.ErrForeign):
		return err.Error() + "; all brokers need the same bucket or shared directory; if the store is right and no copy of the cluster runs: millrace archive adopt"
	case errors.Is(err, archive.ErrCorrupt):
		return err.Error() + "; put the object back, or go on from an earlier point with: millrace archive adopt"
	case errors.Is(err, context.DeadlineExceeded):
		return err.Error() + "; check that the store and a majority of the brokers are up"
	}
	return err.Error()
}

// Request is what a client asks of the archive. The zero value asks for the status.
type Request struct {
	// Syncs waits a few seconds for a point with all that was acknowledged Waited ago.
	Syncs  bool
	Waited time.Duration
	// Adopt makes the cluster go on from what the store has. With DryRun it only says how.
	Adopt, DryRun bool
}

type controlResponse struct {
	// Status has a negative Age until this controller has completed a round.
	Status tags.ArchiveStatus
	Leads  bool
	Err    string
}

// serve carries out a client's request, and responds with the status.
func (c *controller) serve(ctx context.Context, r Request) controlResponse {
	if !c.leads() {
		return controlResponse{}
	}
	response := controlResponse{Leads: true}

	ctx, cancel := c.bounded(ctx, adoptTimeout)
	defer cancel()

	if r.Adopt {
		plan, err := c.adopt(ctx, r.DryRun)
		response.Status.Adoption = plan
		if err != nil {
			response.Err = err.Error()
		}
	}
	if r.Syncs {
		response.Status.Synced = c.sync(ctx, time.Now().Add(-r.Waited))
	}

	c.describe(&response.Status)
	return response
}

// describe adds the last point, its age and the problems to a status.
func (c *controller) describe(s *tags.ArchiveStatus) {
	if root, _ := c.catalog.current(); root != nil {
		root.describe(s)
		s.Encryption = describeEncryption(root, c.settings().Keep)
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	s.Age = time.Since(c.complete).Seconds()
	if c.complete.IsZero() {
		s.Age = -1
	}

	s.Problems = slices.Clone(c.problems)
	if c.swept != "" {
		s.Problems = append(s.Problems, c.swept)
	}
	if problem := c.last.encryptionProblem; problem != "" {
		s.Problems = append(s.Problems, problem)
	}
}

// sync reports whether the archive has everything of a time.
func (c *controller) sync(ctx context.Context, of time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, syncWait)
	defer cancel()
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.complete.Before(of) && ctx.Err() == nil {
		c.wanted, c.wantedUntil = later(c.wanted, of), time.Now().Add(time.Second)
		c.mu.Unlock()
		signal(c.wake)
		await(ctx, nil, 10*time.Millisecond)
		c.mu.Lock()
	}
	return !c.complete.Before(of)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (p *published) describe(s *tags.ArchiveStatus) {
	s.Point, s.Time, s.Topics = p.Number, p.Time, len(p.root.Topics)
	for i, t := range p.root.Topics {
		_, size := archive.Topic{Partitions: p.root.Partitions[i]}.Size()
		s.Bytes += size
		for index, e := range p.root.Partitions[i] {
			s.Lag += max(e.Lag, 0)
			if len(s.Lagging) < shownPartitions && e.Lagging() != "" {
				s.Lagging = append(s.Lagging, fmt.Sprintf("%s-%d %s", t.Topic, index, e.Lagging()))
			}
		}
	}
}
