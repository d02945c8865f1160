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
	catalog *catalog
	clock   func() (time.Time, bool)
	offsets relay.Service[bool, []offsetsShard]
	uploads relay.Service[uploadRequest, uploadResponse]
	wake    chan struct{}
	lost    atomic.Pointer[[]archive.Loss] // from a sweep, for the next round

	turn         chan struct{} // a semaphore of one for rounds and adoptions, which guards the next four
	pending      *offsets
	cuts         map[string]*scheduleCut // by the schedule's ID, those that wait for their topics
	writable     bool
	failingSince time.Time

	mu       sync.Mutex // guards the rest
	complete time.Time  // see outcome
	// A client waits for a point with everything of the time wanted, at most up to wantedUntil.
	wanted, wantedUntil time.Time
	problems            []string
	swept               string // the problem of the last sweep
}

func (c *controller) leads() bool {
	leader, known := c.Host.Meta().Leader()
	return known && leader == c.Host.Node() && c.expected() && c.Relay.Serving()
}

func (c *controller) run() {
	var began, ended time.Time
	retry, failed := minRetry, false
	for wait := minRetry; await(c.stopping, c.wake, wait); {
		c.mu.Lock()
		syncing := c.complete.Before(c.wanted) && time.Now().Before(c.wantedUntil)
		c.mu.Unlock()
		interval := c.settings().Interval
		if wait = interval - time.Since(began); syncing {
			wait = min(wait, min(retry, time.Second)-time.Since(ended))
		} else if failed {
			wait = min(wait, retry-time.Since(ended))
		}
		if !c.leads() {
			wait, began = min(interval, time.Second), time.Time{}
		}
		if wait = min(wait, time.Second); wait > 0 {
			continue
		}
		began = time.Now()
		o := c.runRound(syncing)
		ended, failed = time.Now(), len(o.problems) > 0
		if retry = min(max(2*retry, minRetry), interval); !failed && !o.complete.IsZero() {
			retry = 0
		}
	}
}

func (c *controller) runRound(confirm bool) outcome {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	o, err := c.round(c.stopping, confirm)
	if err != nil {
		o = outcome{problems: []string{explain(err)}}
	}
	if len(o.problems) == 0 {
		c.failingSince = time.Time{}
	} else if c.failingSince = cmp.Or(c.failingSince, time.Now()); time.Since(c.failingSince) > syncWait { // not for a start or an election
		c.warnLimited("the archive is not up to date", "err", o.problems[0])
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.complete, c.problems = cmp.Or(o.complete, c.complete), o.problems
	return o
}

// explain adds what an operator can do.
func explain(err error) string {
	switch {
	case errors.Is(err, errNoStore):
		return err.Error() + "; add the flag, or remove it from all brokers and run: millrace archive adopt"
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

func (c *controller) serve(ctx context.Context, r Request) (response controlResponse) {
	if response.Leads = c.leads(); !response.Leads {
		return response
	}
	ctx, cancel := c.bounded(ctx, readTimeout)
	defer cancel()
	s := &response.Status
	if r.Adopt {
		var err error
		if s.Adoption, err = c.adopt(ctx, r.DryRun); err != nil {
			response.Err = err.Error()
		}
	}
	s.Synced = r.Syncs && c.sync(ctx, time.Now().Add(-r.Waited))
	if root, _ := c.catalog.current(); root != nil {
		root.describe(s)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.Age = time.Since(c.complete).Seconds(); c.complete.IsZero() {
		s.Age = -1
	}
	if s.Problems = slices.Clone(c.problems); c.swept != "" {
		s.Problems = append(s.Problems, c.swept)
	}
	return response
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
			if s.Lag += max(e.Lag, 0); len(s.Lagging) < shownPartitions && e.Lagging() != "" {
				s.Lagging = append(s.Lagging, fmt.Sprintf("%s-%d %s", t.Topic, index, e.Lagging()))
			}
		}
	}
}
