package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/plural"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// planGroups fills in the groups' offsets and settings. It fails if a group cannot get its offsets.
func (p *planner) planGroups(ctx context.Context) error {
	switch lost := p.snapshot.LostGroups; {
	case p.options.renames():
		// No group has read the topic under its new name.
	case lost == nil:
		for _, saved := range p.snapshot.Groups {
			p.planOffsets(saved)
		}
	case p.options.AcceptLoss:
		p.addNote("the groups' offsets are lost: %v", lost)
	default:
		return transfer.AsError(lost).Advise("replace the object from another copy, or go on without the groups' offsets with --accept-data-loss")
	}

	if err := p.checkActiveGroups(ctx); err != nil {
		return err
	}
	return p.planGroupSettings(ctx)
}

// planOffsets adds a group's offsets in the restored partitions.
func (p *planner) planOffsets(saved archive.Group) {
	shortened := p.raised || !p.options.Since.IsZero()
	commits := map[partition]transfer.Commit{}
	var unread, ahead int64
	for _, o := range saved.Offsets {
		at := partition{Topic: o.Topic, Index: o.Partition}
		start, restored := p.plan.starts[at]
		if !restored {
			continue
		}

		if shortened && o.Offset < start {
			// A consumer would reset an offset below the start, by Kafka's default to the end.
			unread += start - o.Offset
			o.Offset = start
		}
		commits[at] = transfer.Commit{Offset: o.Offset, Metadata: string(o.Metadata)}
		ahead += max(p.plan.ends[at]-max(o.Offset, start), 0)
	}

	name := string(saved.Name)
	if len(commits) > 0 {
		p.plan.Groups = append(p.plan.Groups, name)
		p.plan.offsets[name] = &transfer.GroupOffsets{Share: saved.Share, Commits: commits}
	}
	if unread > 0 {
		p.addNote("the restore leaves out %d offsets that group %q has not read", unread, name)
	}
	if saved.Share && ahead > 0 {
		// The backup has only the start, which one waiting or redriven record can hold far back.
		p.addNote("queue %q goes on at its oldest unfinished record and delivers up to %s, also those that it had finished",
			name, plural.Count(ahead, "record"))
	}
}

// checkActiveGroups fails for a group whose members keep it from getting its offsets, or takes it out
// of the plan if the user has asked for that.
func (p *planner) checkActiveGroups(ctx context.Context) error {
	// With an error, these are the groups that could be read.
	groups, err := p.cluster.CompareGroups(ctx, p.plan.offsets, p.plan.ends)
	for _, g := range groups {
		if !g.MovedTooEarly() {
			continue
		}
		if !p.options.SkipActiveGroups {
			return groupInUse(g)
		}
		p.addNote("%s", p.plan.skipGroup(g.Name))
	}
	return err
}

func groupInUse(g transfer.Group) error {
	return transfer.Problemf("group %q has members on the target, so its offsets cannot be restored", g.Name).
		Advise("stop its consumers, and repeat the command; or go on without its offsets with --skip-active-groups")
}

// skipGroup takes a group's offsets out of the restore, and returns the note about that.
func (r *Restore) skipGroup(name string) string {
	commits := r.offsets[name].Commits
	var offsets []string
	for _, p := range transfer.SortedPartitions(commits) {
		offsets = append(offsets, fmt.Sprintf("%s at %d", p, commits[p].Offset))
	}

	delete(r.offsets, name)
	r.Groups = slices.DeleteFunc(r.Groups, func(other string) bool { return other == name })
	return fmt.Sprintf("group %q has members, and does not get its offsets (%s); once it is stopped, millrace group seek sets them",
		name, strings.Join(offsets, ", "))
}

// planGroupSettings fills in the settings that groups lack. They apply to all of a group's topics, so a
// group that reads others on the target stays as it is.
func (p *planner) planGroupSettings(ctx context.Context) error {
	saved := maps.Clone(p.snapshot.GroupSettings)
	restoresCluster := p.restoresCluster()
	maps.DeleteFunc(saved, func(name string, settings map[string]string) bool {
		isRestored := restoresCluster || p.plan.offsets[name] != nil
		return !isRestored || len(settings) == 0
	})
	if len(saved) == 0 {
		return nil
	}

	readingOthers, err := p.cluster.GroupsReading(ctx, p.otherTopics(), func(name string) bool { return saved[name] != nil })
	if err != nil {
		return err
	}
	// Settings outlast their group and its topics. Where the same cluster lacks one, somebody has removed it.
	removedOnPurpose := p.sameCluster() && p.isPartial()

	for _, name := range sortedKeys(saved) {
		existing, err := p.ownSettings(ctx, client.GroupResource(name))
		if err != nil {
			return err
		}

		staysAsItIs := removedOnPurpose || readingOthers[name] != nil
		added, refused := mergeGroupSettings(saved[name], existing, staysAsItIs)
		if len(added) > 0 {
			p.plan.groupSettings[name] = added
		}
		if len(refused) > 0 {
			p.addNote("group %q keeps its settings; the backup has %s", name, showPairs(refused))
		}
	}
	return nil
}

// mergeGroupSettings divides the saved settings that differ from a group's into those that it gets, and
// the others.
func mergeGroupSettings(saved, existing map[string]string, staysAsItIs bool) (added, refused map[string]string) {
	added = map[string]string{}
	refused = map[string]string{}
	for key, value := range saved {
		now, isSet := existing[key]
		switch {
		case isSet && now == value:
		case isSet, staysAsItIs:
			refused[key] = value
		default:
			added[key] = value
		}
	}
	return added, refused
}

// restoreGroups writes the groups' settings and offsets, and checks that the target has the offsets.
func (r *Restore) restoreGroups(ctx context.Context) error {
	for _, name := range sortedKeys(r.groupSettings) {
		if err := r.addSettings(ctx, client.GroupResource(name), r.groupSettings[name]); err != nil {
			return err
		}
	}
	if err := r.cluster.WriteOffsets(ctx, transfer.OffsetCopy{Groups: r.offsets, Ends: r.ends}); err != nil {
		return err
	}

	// With an error, these are the groups that could be read.
	groups, err := r.cluster.CompareGroups(ctx, r.offsets, r.ends)
	for _, g := range groups {
		switch {
		case g.MovedTooEarly() && r.options.SkipActiveGroups:
			r.note(r.skipGroup(g.Name))
		case g.IsBehind():
			// A member has joined since the plan.
			return groupInUse(g)
		case g.Ahead > 0:
			r.notef("group %q has run during the restore, and keeps its offsets, which are %d beyond the backup's; "+
				"if it began at the end, move it back with: millrace group seek", g.Name, g.Ahead)
		}
	}
	return err
}
