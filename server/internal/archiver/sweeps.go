package archiver

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
)

// runSweeps sweeps ten times in the time that points are kept, until the broker stops.
func (c *controller) runSweeps() {
	keep := c.settings().Keep
	period := keep / 10
	retry := min(period, time.Hour)

	wait := retry
	for await(c.stopping, nil, wait) {
		wait = retry
		if clean := c.sweep(keep); clean {
			wait = period
		}
	}
}

// sweep carries out planSweep: it deletes old points and objects, and looks for lost ones. It reports
// whether it has run and found no problem.
func (c *controller) sweep(keep time.Duration) (clean bool) {
	now, steady := c.clock()
	root, storeErr := c.catalog.current()
	cutoff, allowed := planSweep(sweepFacts{
		leads:       c.leads(),
		archive:     c.view().Archive(),
		root:        root,
		storeErr:    storeErr,
		now:         now,
		clockSteady: steady,
		keep:        keep,
	})
	if !allowed {
		return false
	}

	lost, err := root.Sweep(c.stopping, cutoff)
	if len(lost) > 0 {
		c.lost.Store(&lost)
	}

	problem := root.describeSweep(lost, err)
	if problem != "" {
		c.warnLimited("a sweep of the archive has found a problem", "err", problem)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.swept = problem
	return problem == ""
}

// sweepProblem returns the problem of the last sweep. A broker that no longer leads forgets it.
func (c *controller) sweepProblem() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.leads() {
		c.swept = ""
	}
	return c.swept
}

// describeSweep words the result of a sweep for the operator, or returns "" if all is well.
func (p *published) describeSweep(lost []archive.Loss, err error) string {
	switch {
	case len(lost) > 0 && err != nil:
		return p.describeLosses(lost) + "; meanwhile old objects are not deleted"
	case len(lost) > 0:
		return p.describeLosses(lost)
	case err != nil:
		return "old objects are not deleted: " + err.Error()
	}
	return ""
}

// describeLosses names the first loss, and counts all.
func (p *published) describeLosses(lost []archive.Loss) string {
	first := lost[0]
	text := first.Err.Error()

	i := slices.IndexFunc(p.root.Topics, func(t archive.Name) bool { return t.ID == first.TopicID })
	if i >= 0 {
		// It is a chunk or a page, so its offsets are known.
		piece := archive.Piece{Extent: first.Extent, Corrupt: first.Err}
		text = piece.Gap(p.root.Topics[i].Topic, first.Partition).String()
	}

	return fmt.Sprintf("%s (lost objects: %d); the brokers upload again what they still have, and millrace topic trim passes the rest", text, len(lost))
}
