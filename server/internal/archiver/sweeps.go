package archiver

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
)

// runSweeps deletes garbage and looks for lost objects, every tenth of the time that points are kept.
func (c *controller) runSweeps() {
	keep := c.settings().Keep
	for wait := min(keep/10, time.Hour); await(c.stopping, nil, wait); {
		wait = min(keep/10, time.Hour)
		now, steady := c.clock()
		root, err := c.catalog.current()
		if !steady || !c.leads() || err != nil || root == nil || root.Number == 0 || len(c.view().Archive().Proposed) > 0 {
			continue
		}
		lost, err := root.Sweep(c.stopping, now.Add(-keep))
		problem := ""
		switch {
		case len(lost) > 0:
			problem = root.describeLosses(lost)
			if err != nil {
				problem += "; meanwhile old objects are not deleted"
			}
			c.lost.Store(&lost)
		case err != nil:
			problem = "old objects are not deleted: " + err.Error()
		default:
			wait = keep / 10
		}
		if problem != "" {
			c.warnLimited("a sweep of the archive has found a problem", "err", problem)
		}
		c.mu.Lock()
		c.swept = problem
		c.mu.Unlock()
	}
}

func (c *controller) sweepProblem() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.leads() {
		c.swept = ""
	}
	return c.swept
}

func (p *published) describeLosses(lost []archive.Loss) string {
	first := lost[0].Err.Error()
	if i := slices.IndexFunc(p.root.Topics, func(t archive.Name) bool { return t.ID == lost[0].TopicID }); i >= 0 {
		first = archive.Piece{Extent: lost[0].Extent, Corrupt: lost[0].Err}.Gap(p.root.Topics[i].Topic, lost[0].Partition).String()
	}
	return fmt.Sprintf("%s (lost objects: %d); the brokers upload again what they still have, and millrace topic trim passes the rest", first, len(lost))
}
