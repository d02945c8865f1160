package mirror

import (
	"context"
	"fmt"
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// rest is a source that nobody writes to or reads.
type rest struct {
	ends   map[partition]int64
	groups map[string]*transfer.GroupOffsets
}

// readRest fails if a schedule is not paused, a group has members, or a transaction is open.
func (m *Mirror) readRest(ctx context.Context, topics []*Topic) (r rest, err error) {
	if err := m.checkPaused(ctx, topics); err != nil {
		return r, err
	}
	partitions := partitionsOf(topics, (*Topic).all)
	if r.ends, err = m.source.Offsets(ctx, ops.HighWatermark, partitions...); err != nil {
		return r, err
	}
	stable, err := m.source.Offsets(ctx, ops.StableEnd, partitions...)
	if err != nil {
		return r, err
	}
	for _, p := range partitions {
		if stable[p] < r.ends[p] {
			return r, transfer.Problemf("the source has an open transaction in %s, from offset %d on", p, stable[p]).
				Advise("stop its producer, and wait for the transaction's timeout or abort it on the source; nothing was promoted")
		}
	}
	if r.groups, err = m.sourceGroups(kadm.RequireStable(ctx), topics); err != nil {
		return r, err
	}
	r.skipAcknowledged()
	return r, r.checkGroups(func(_ string, g *transfer.GroupOffsets) bool { return g.Active })
}

// skipAcknowledged moves the start of a share group without lag to the end, which was read before
// the lag. Kafka stores an acknowledgement with the start from before it, and reports that start. A
// run leaves the start alone, since it would seem to fall with the source's next record.
func (r rest) skipAcknowledged() {
	for _, g := range r.groups {
		for p := range g.Commits {
			if g.Drained(p) {
				g.Commits[p] = transfer.Commit{Offset: r.ends[p]}
			}
		}
	}
}

// finishedBeyondStart counts the offsets that a share group has finished after its oldest unfinished
// record. The target gets only the start, and delivers those again.
func (r rest) finishedBeyondStart(g *transfer.GroupOffsets) (finished int64) {
	for p, start := range g.Commits {
		lag, known := g.Lags[p]
		if known {
			finished += max(r.ends[p]-start.Offset-lag, 0)
		}
	}
	return finished
}

func (r rest) checkGroups(reads func(string, *transfer.GroupOffsets) bool) error {
	var names []string
	for _, name := range sortedKeys(r.groups) {
		if reads(name, r.groups[name]) {
			names = append(names, strconv.Quote(name))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return transfer.Problemf("groups still read these topics on the source: %s", transfer.Some(names)).
		Advise("stop their consumers, or name only the groups that move with --groups; nothing was promoted")
}

// written lists the offsets that the source has got since it was at rest.
func (r rest) written(ends map[partition]int64) (all []string) {
	for _, p := range transfer.SortedPartitions(ends) {
		if ends[p] != r.ends[p] {
			all = append(all, fmt.Sprintf("%s at %s", p, transfer.Span{Start: r.ends[p], End: ends[p]}))
		}
	}
	return all
}

// checkRest fails if the source has changed since the plan.
func (m *Mirror) checkRest(ctx context.Context, p *Promotion) error {
	listing, err := m.source.List(ctx, m.selection.Selects)
	if err != nil {
		return err
	}
	if !sameTopics(listing, p.survey.source) {
		return topicsChanged()
	}

	now, err := m.readRest(ctx, p.Topics)
	if err != nil {
		return err
	}
	if written := p.rest.written(now.ends); len(written) > 0 {
		return transfer.Problemf("producers still write to the source: %s", transfer.Some(written)).Advise("stop them, or leave their topics out with --exclude; nothing was promoted")
	}

	// A consumer that assigns partitions to itself is no member, and shows only by its commits.
	return now.checkGroups(func(name string, g *transfer.GroupOffsets) bool {
		return p.rest.groups[name] == nil || !maps.Equal(g.Commits, p.rest.groups[name].Commits)
	})
}
