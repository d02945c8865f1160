package mirror

import (
	"context"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// A group's offsets can wait for a long time. A consumer that has none, or one below the log start,
// goes by its auto.offset.reset after a failover, and by default skips to the end. So meanwhile the
// group gets a provisional offset: the copy's log start, which skips nothing.

// provisionalActions decides where a group needs a provisional offset. g.ends are the copies' log starts.
func (g *followedGroup) provisionalActions() map[partition]action {
	actions := map[partition]action{}
	for _, p := range g.partitions() {
		if !g.lacksPosition(p) {
			continue
		}

		actions[p] = provisional
		if g.source.Commits[p].Offset <= g.ends[p] {
			// The source's own offset skips nothing either.
			actions[p] = raise
		}
	}
	return actions
}

// lacksPosition reports whether the source has an offset, and the target has none, or one of a mirror
// that the log start has passed.
func (g *followedGroup) lacksPosition(p partition) bool {
	_, onSource := g.source.Commits[p]
	have, onTarget := g.target.Commits[p]

	switch {
	case !onSource:
		return false
	case !onTarget:
		return true
	case g.hasForeignOffset(p), g.checkpoints[p].Kept:
		// A consumer or the operator has chosen it.
		return false
	case g.mayBeRewound(p):
		// With a checkpoint, the next round would raise it to the source's.
		return false
	}
	return have.Offset < g.wanted(p).Offset
}

// hasProvisionalOffset reports whether the target has only a provisional offset for one of the source's.
func (g *followedGroup) hasProvisionalOffset(p partition) bool {
	_, onSource := g.source.Commits[p]
	have, onTarget := g.target.Commits[p]
	last := g.checkpoints[p]
	return onSource && onTarget && last.Provisional && last.wrote(have.Offset)
}

// writeProvisional gives provisional offsets to the groups of the last round that need some.
func (r *Runner) writeProvisional(ctx context.Context, progress map[partition]copier.Progress) error {
	groups := r.unwritten.groups
	r.unwritten = nil
	if len(groups) == 0 {
		return nil
	}

	copies := r.survey.in(Copy)
	starts := r.m.logStarts(ctx, copies)
	maps.DeleteFunc(starts, func(p partition, _ int64) bool {
		now, copied := progress[p]
		return !copied || now.Stopped != nil
	})

	followed, readErr := r.m.followGroups(ctx, copies, groups, starts)
	plan := offsetPlan{copies: copies}
	for _, g := range followed {
		actions := g.provisionalActions()
		if len(actions) > 0 {
			plan.groups = append(plan.groups, &groupPlan{g, actions})
		}
	}

	if err := r.m.writeOffsets(ctx, plan); err != nil {
		return err
	}
	return readErr
}

// logStarts returns the log starts of the copies' partitions that respond. One that is away may be what
// the offsets wait for, and the copier reports it.
func (m *Mirror) logStarts(ctx context.Context, copies []*Topic) map[partition]int64 {
	starts := map[partition]int64{}
	if len(copies) == 0 {
		return starts
	}

	ctx, cancel := context.WithTimeout(ctx, m.config.Timeout)
	defer cancel()

	for topic, listed := range ops.OffsetsOfTopics(ctx, m.target.Kgo(), ops.LogStart, namesOf(copies)...) {
		for index, start := range listed.Found {
			if start >= 0 {
				starts[partition{Topic: topic, Index: index}] = start
			}
		}
	}
	return starts
}

// groupsByOffsets separates the groups that have only the source's offsets in the copies from those
// with a provisional one.
func (m *Mirror) groupsByOffsets(copies []*Topic) (copied, provisional []string) {
	isProvisional := func(c checkpoint) bool { return c.Provisional }

	all := m.checkpoints(copies, map[string]*transfer.GroupOffsets{})
	for _, name := range sortedKeys(all) {
		if slices.ContainsFunc(slices.Collect(maps.Values(all[name])), isProvisional) {
			provisional = append(provisional, name)
		} else {
			copied = append(copied, name)
		}
	}
	return copied, provisional
}
