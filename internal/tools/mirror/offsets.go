package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// stopGrace is how long a stop waits for offsets that are being written.
const stopGrace = 5 * time.Second

// groupPlan is a group, with what is to become of its offsets.
type groupPlan struct {
	*followedGroup
	actions map[partition]action
}

// offsetPlan is the plans of the groups that read some copies.
type offsetPlan struct {
	copies []*Topic
	groups []*groupPlan // by name
}

// planOffsets decides for the source's groups, and for those that it has had. It writes nothing.
// With an error it returns the groups that it could read.
func (m *Mirror) planOffsets(ctx context.Context, copies []*Topic, source map[string]*transfer.GroupOffsets, ends map[partition]int64) (offsetPlan, error) {
	plan := offsetPlan{copies: copies}
	followed, failure := m.followGroups(ctx, copies, source, ends)

	for _, g := range followed {
		actions, err := m.confirmedActions(ctx, g)
		if err != nil {
			failure = cmp.Or(failure, err)
			continue
		}
		plan.groups = append(plan.groups, &groupPlan{g, actions})
	}
	return plan, failure
}

// followGroups reads what the target and the journal have of the source's groups, and of those that it
// has had. With an error it returns the groups that it could read.
func (m *Mirror) followGroups(ctx context.Context, copies []*Topic, source map[string]*transfer.GroupOffsets, ends map[partition]int64) (all []*followedGroup, _ error) {
	if err := m.journal.load(ctx); err != nil {
		return nil, err
	}

	source = maps.Clone(source)
	checkpoints := m.checkpoints(copies, source)

	histories := map[string]history{}
	var extra []partition
	for _, t := range copies {
		histories[t.Name] = m.journal.historyOf(t)
		extra = append(extra, t.extraPartitions()...)
	}
	ends = withExtraEnds(ends, extra)

	target, err := m.target.Counterparts(ctx, source)
	for _, name := range sortedKeys(target) {
		g := &followedGroup{name: name, target: target[name], checkpoints: map[partition]checkpoint{}, ends: ends, histories: histories, extra: extra}
		g.setSource(source[name])
		maps.Copy(g.checkpoints, checkpoints[name])
		all = append(all, g)
	}
	return all, err
}

// checkpoints returns those of the selected groups in the copies. It adds the groups that the source
// no longer has to source, without offsets.
func (m *Mirror) checkpoints(copies []*Topic, source map[string]*transfer.GroupOffsets) map[string]map[partition]checkpoint {
	ids := map[string]string{}
	for _, t := range copies {
		ids[t.Name] = t.targetID()
	}

	all := map[string]map[partition]checkpoint{}
	for key, e := range entriesUnder[offsetsEntry](m.journal, offsetsPrefix) {
		topic, group, _ := strings.Cut(key, "/")
		if e.TargetID != ids[topic] || !m.selection.SelectsGroup(group) {
			continue
		}

		if source[group] == nil {
			source[group] = &transfer.GroupOffsets{Share: e.Share}
		}
		if all[group] == nil {
			all[group] = map[partition]checkpoint{}
		}
		for index, c := range e.Checkpoints {
			all[group][partition{Topic: topic, Index: index}] = c
		}
	}
	return all
}

// confirmedActions reads the source again before it believes that an offset has fallen or is gone. The
// source's offsets may be older than the target's, and a list may have missed the group.
func (m *Mirror) confirmedActions(ctx context.Context, g *followedGroup) (map[partition]action, error) {
	actions := g.actions()
	doubtful := partitionsTo(actions, lower, remove, conflict)
	if planted.NoOffsetRewind {
		maps.DeleteFunc(actions, func(p partition, _ action) bool { return slices.Contains(doubtful, p) })
		return actions, nil
	}
	if len(doubtful) == 0 {
		return actions, nil
	}

	source, err := m.source.ReadGroup(ctx, g.name, g.source.Share)
	if err != nil {
		return nil, err
	}
	current := *g
	current.setSource(source)
	currentActions := current.actions()

	for _, p := range doubtful {
		if currentActions[p] != actions[p] {
			delete(actions, p)
		}
	}
	return actions, nil
}

func (g *groupPlan) inConflict() bool { return len(partitionsTo(g.actions, conflict)) > 0 }

// isGone reports whether only the journal names the group, and nothing is left to do for it.
func (g *groupPlan) isGone() bool {
	return len(g.source.Commits) == 0 && !g.source.Active && len(partitionsTo(g.actions, remove)) == 0
}

// states returns how the groups compare.
func (p offsetPlan) states() []transfer.Group {
	all := []transfer.Group{}
	for _, g := range p.groups {
		if !g.isGone() {
			all = append(all, g.compare(g.actions))
		}
	}
	return all
}

// conflicts returns the problems of the groups whose offsets the operator must choose.
func (p offsetPlan) conflicts() (all []*transfer.Error) {
	var doubtful []string
	for _, g := range p.groups {
		if !g.inConflict() {
			continue
		}

		at := partitionsTo(g.actions, conflict)[0]
		if g.mayBeRewound(at) {
			doubtful = append(doubtful, strconv.Quote(g.name))
			continue
		}

		problem := transfer.Problemf("group %q has run on the target, and was rewound on one side: in %s it is at %d on the source, and at %d on the target",
			g.name, at, g.source.Commits[at].Offset, g.target.Commits[at].Offset)
		all = append(all, problem.Advise("choose which offsets count with: millrace mirror resolve --groups NAME --offsets source, or --offsets target"))
	}

	if len(doubtful) > 0 {
		// After the journal's deletion these may be all groups, so they share one problem.
		problem := transfer.Problemf("these groups have lower offsets on the target, and %s does not tell whether they were rewound there: %s",
			transfer.JournalTopic, transfer.Some(doubtful))
		all = append(all, problem.Advise("millrace mirror status lists them; let those that nobody has rewound follow with: "+
			"millrace mirror resolve --groups PATTERN,... --offsets source; keep the others with --offsets target"))
	}
	return all
}

// record adds the entries that give a group these checkpoints.
func (p offsetPlan) record(changes edits, g *groupPlan, checkpoints map[partition]checkpoint) {
	byTopic := map[string]map[int32]checkpoint{}
	for at := range g.checkpoints {
		changes[offsetsPrefix+at.Topic+"/"+g.name] = nil
	}
	for at, c := range checkpoints {
		if byTopic[at.Topic] == nil {
			byTopic[at.Topic] = map[int32]checkpoint{}
		}
		byTopic[at.Topic][at.Index] = c
	}

	for _, t := range p.copies {
		if inTopic := byTopic[t.Name]; inTopic != nil {
			changes[offsetsPrefix+t.Name+"/"+g.name] = offsetsEntry{TargetID: t.targetID(), Share: g.source.Share, Checkpoints: inTopic}
		}
	}
}

// writeOffsets carries a plan out, except for the groups that have a conflict, or members on the
// target. One group's failure does not keep the others from their offsets.
func (m *Mirror) writeOffsets(ctx context.Context, plan offsetPlan) (failure error) {
	groups := slices.DeleteFunc(slices.Clone(plan.groups), (*groupPlan).inConflict)

	before := edits{}
	for _, g := range groups {
		plan.record(before, g, g.checkpointsBefore(g.actions))
	}
	if err := m.journal.store(ctx, before); err != nil {
		return err
	}

	// Until the journal has the outcome, a rewind on the target cannot be told from a write that was lost,
	// and the next mirror would undo it. So a stop lets the round end.
	ctx, release := timeutil.WithGrace(ctx, stopGrace)
	defer release()

	var mu sync.Mutex
	after := edits{}
	transfer.ForEach(groups, func(g *groupPlan) {
		written, err := m.writeGroup(ctx, g)

		mu.Lock()
		defer mu.Unlock()
		failure = cmp.Or(failure, err)
		if written {
			plan.record(after, g, g.checkpointsAfter(g.actions))
		}
	})

	err := m.journal.store(ctx, after)
	return cmp.Or(failure, err)
}

// writeGroup reports whether it has carried out all of a group's actions. A new group first gets its settings.
func (m *Mirror) writeGroup(ctx context.Context, g *groupPlan) (written bool, _ error) {
	if g.target.Active {
		return false, nil
	}

	if gone := partitionsTo(g.actions, remove); len(gone) > 0 {
		if err := m.target.DeleteCommits(ctx, g.name, g.source.Share, gone); err != nil {
			return false, err
		}
		m.notef("group %q: deleted its offsets in %s, as the source has", g.name, transfer.Some(partitionNames(gone)))

		if err := m.followDeletion(ctx, g); err != nil {
			m.notef("group %q stays on the target without offsets: %v; remove it with: millrace group delete", g.name, err)
		}
	}

	commits := map[partition]transfer.Commit{}
	for _, p := range partitionsTo(g.actions, raise, lower) {
		commits[p] = g.wanted(p)
	}
	for _, p := range partitionsTo(g.actions, provisional) {
		// The source's metadata belongs to the source's offset.
		commits[p] = transfer.Commit{Offset: g.wanted(p).Offset}
	}
	if len(commits) == 0 {
		return true, nil
	}

	if len(g.target.Commits) == 0 {
		if err := m.copyGroupSettings(ctx, g.name, g.source.Share); err != nil {
			m.notef("the settings of group %q were not copied: %v; promote tries again", g.name, err)
		}
	}
	return m.target.WriteCommits(ctx, g.name, g.source.Share, commits)
}

func partitionNames(partitions []partition) (names []string) {
	for _, p := range partitions {
		names = append(names, p.String())
	}
	return names
}
