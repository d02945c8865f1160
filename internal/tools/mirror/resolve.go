package mirror

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// ResolveOffsets ends the conflicts of the selected groups, and returns their names. With the source
// as the winner it writes the source's offsets, also where the target's were chosen earlier. With the
// target, the mirror leaves those alone from now on.
func (m *Mirror) ResolveOffsets(ctx context.Context, winner transfer.Side) ([]string, error) {
	plan, err := m.planPresentOffsets(ctx)
	if err != nil {
		return nil, err
	}

	plan.groups = slices.DeleteFunc(plan.groups, func(g *groupPlan) bool {
		undoesChoice := winner == transfer.Source && len(g.keptPartitions()) > 0
		return !g.inConflict() && !undoesChoice
	})
	if len(plan.groups) == 0 {
		return nil, transfer.Problemf("none of these groups has a conflict").Advise("millrace mirror status lists the groups")
	}

	var names []string
	for _, g := range plan.groups {
		names = append(names, g.name)
	}
	if winner == transfer.Source {
		return names, m.takeSourceOffsets(ctx, plan)
	}
	return names, m.keepTargetOffsets(ctx, plan)
}

// planPresentOffsets plans the source's offsets as far as the copies go now.
func (m *Mirror) planPresentOffsets(ctx context.Context) (offsetPlan, error) {
	s, err := m.firstSurvey(ctx)
	if err != nil {
		return offsetPlan{}, err
	}

	copies := s.in(Copy)
	groups, err := m.sourceGroups(ctx, copies)
	if err != nil {
		return offsetPlan{}, err
	}
	ends, err := m.target.Offsets(ctx, ops.HighWatermark, partitionsOf(copies, (*Topic).shared)...)
	if err != nil {
		return offsetPlan{}, err
	}
	return m.planOffsets(ctx, copies, groups, ends)
}

func (m *Mirror) takeSourceOffsets(ctx context.Context, plan offsetPlan) error {
	for _, g := range plan.groups {
		if g.target.Active {
			return transfer.Problemf("group %q has members on the target, so its offsets cannot be written", g.name).
				Advise("stop its consumers on the target, and repeat the command")
		}
		for _, p := range g.partitions() {
			if _, onSource := g.source.Commits[p]; onSource {
				g.actions[p] = lower
			}
		}
	}
	return m.writeOffsets(ctx, plan)
}

func (m *Mirror) keepTargetOffsets(ctx context.Context, plan offsetPlan) error {
	changes := edits{}
	for _, g := range plan.groups {
		kept := map[partition]checkpoint{}
		for _, p := range g.partitions() {
			kept[p] = checkpoint{Source: g.source.Commits[p].Offset, Target: noOffset, Kept: true}
		}
		plan.record(changes, g, kept)
	}
	return m.storeChoice(ctx, changes)
}

// AcceptGaps ends the reports of the selected copies' gaps, and returns those.
func (m *Mirror) AcceptGaps(ctx context.Context) ([]Gap, error) {
	s, err := m.firstSurvey(ctx)
	if err != nil {
		return nil, err
	}
	open, err := m.findGaps(ctx, s)
	if err != nil {
		return nil, err
	}
	if len(open) == 0 {
		return nil, transfer.Problemf("none of these topics has a gap").Advise("millrace mirror status lists the gaps")
	}

	changes := edits{}
	for _, e := range open {
		e.Accepted = true
		changes[e.key()] = e
	}
	return gapsOf(open), m.storeChoice(ctx, changes)
}

// storeChoice fails unless the next command will find the operator's choice.
func (m *Mirror) storeChoice(ctx context.Context, changes edits) error {
	if err := m.journal.store(ctx, changes); err != nil {
		return err
	}
	return m.journal.whyUnavailable()
}
