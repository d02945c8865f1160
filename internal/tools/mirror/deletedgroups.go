package mirror

import (
	"context"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/tools/transfer"
)

// followDeletion deletes a group that has just lost offsets on the target, unless it has others on
// either side. Only a group that has never run on the target loses offsets, so nothing is left of it.
func (m *Mirror) followDeletion(ctx context.Context, g *groupPlan) error {
	if len(g.source.Commits) > 0 || g.source.Active {
		return nil
	}

	// It may read topics that this mirror does not copy.
	for _, side := range []*transfer.Cluster{m.source, m.target} {
		now, err := side.ReadGroup(ctx, g.name, g.source.Share)
		if err != nil {
			return err
		}
		if len(now.Commits) > 0 {
			return nil
		}
	}
	return m.target.DeleteGroup(ctx, g.name)
}

// noteTargetOnlyGroups names the groups that read the copies on the target, and are not among those
// compared with the source. They are no difference, since they may be the target's own.
func (m *Mirror) noteTargetOnlyGroups(ctx context.Context, copies []*Topic, compared []transfer.Group) {
	isTargetOnly := func(name string) bool {
		isCompared := slices.ContainsFunc(compared, func(g transfer.Group) bool { return g.Name == name })
		return m.selection.SelectsGroup(name) && !isCompared
	}
	groups, err := m.target.GroupsReading(ctx, namesOf(copies), isTargetOnly)
	if err != nil {
		m.notef("the target may have groups that the source lacks: %v", err)
	}

	var names []string
	for _, name := range sortedKeys(groups) {
		names = append(names, strconv.Quote(name))
	}
	if len(names) > 0 {
		m.notef("these groups read the copies only on the target: %s; if the source has deleted one, remove it with: millrace group delete", transfer.Some(names))
	}
}
