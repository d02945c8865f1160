package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// askAboutTiering finds out whether the target has an archive, if the point has tiered topics.
func (p *planner) askAboutTiering(ctx context.Context) error {
	setsTiering := func(t archive.Topic) bool { return t.Settings[protocol.TieredKey] != "" }
	if !slices.ContainsFunc(p.snapshot.Topics, setsTiering) {
		return nil
	}

	return p.cluster.Do(ctx, "ask for the archive", func(ctx context.Context) error {
		_, err := ops.ArchiveStatus(ops.Optional(ctx), p.cluster.Kgo())
		p.canTier = !errors.Is(err, ops.ErrNoArchive)

		// If the user may not ask, the creation of the topics tells.
		if !p.canTier || errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return nil
		}
		return err
	})
}

// topicChoice is what planTopics has found among the backup's topics.
type topicChoice struct {
	planned  []string        // their names in the backup
	owners   map[string]bool // the selected topics, where a schedule counts as its topic
	existing []string        // names on the target that are taken, and not by an unfinished restore
}

// planTopics fills in the topics. It fails unless the target would take all of them.
func (p *planner) planTopics(ctx context.Context) error {
	if err := p.findSkipped(ctx); err != nil {
		return err
	}

	choice := topicChoice{owners: map[string]bool{}}
	for _, saved := range p.snapshot.Topics {
		if !p.takes(saved.Name) {
			continue
		}
		if err := p.planTopic(ctx, saved, &choice); err != nil {
			return err
		}
	}

	p.noteLastRecords(ctx, choice.planned)
	p.noteLacking(choice.planned)
	p.noteUnusedExcludes()
	p.noteEffectOfSince()
	p.noteErasures()
	if slices.ContainsFunc(p.plan.Topics, func(t *RestoredTopic) bool { return t.State == TopicBegun }) {
		p.addNote("if an earlier run had --accept-data-loss, its gaps are not listed again; millrace archive verify --full shows them")
	}

	if fault := p.checkChoice(choice); fault != nil {
		return fault
	}
	if len(choice.existing) > 0 {
		return p.explainExisting(ctx, choice)
	}

	if err := p.planLayouts(ctx); err != nil {
		return err
	}
	return p.plan.createTopics(ctx, true)
}

// takes reports whether a topic of the backup is selected.
func (p *planner) takes(name string) bool {
	if p.selection.Selects(name) {
		return true
	}

	// A backup has another topic with two underscores only if the user has named it then.
	owner, _ := protocol.ScheduleTarget(name)
	excluded := p.selection.Exclude.Match(name) || p.selection.Exclude.Match(owner)
	return !p.namesTopics() && !excluded
}

// planTopic adds a selected topic to the plan, and to the choice.
func (p *planner) planTopic(ctx context.Context, saved archive.Topic, choice *topicChoice) error {
	owner, _ := protocol.ScheduleTarget(saved.Name)
	choice.owners[owner] = true
	if p.leavesSchedule(saved) {
		p.addNote("the schedule of %s still exists, and goes on as it is; what it delivered after the backup's time is not delivered again", owner)
		return nil
	}

	t, err := p.restoredTopic(ctx, saved)
	if err != nil {
		return err
	}
	p.planPartitions(t)
	p.plan.Topics = append(p.plan.Topics, t)
	choice.planned = append(choice.planned, saved.Name)

	switch there := p.target.Topics[t.Name]; {
	case there == nil:
		return nil
	case there.Fault != nil:
		return there.Fault
	case !rules.IsBeingRestored(there.Values):
		choice.existing = append(choice.existing, t.Name)
		return nil
	default:
		return p.resume(ctx, t, there)
	}
}

// leavesSchedule reports whether a schedule comes only with its topic, and the target still has that
// very schedule.
func (p *planner) leavesSchedule(saved archive.Topic) bool {
	if p.options.renames() || p.selection.Matches(saved.Name) {
		return false
	}
	live := p.target.Topics[saved.Name]
	return isSchedule(live) && saved.HasID(live.ID)
}

// restoredTopic returns a topic of the backup with the name and the settings that it is to have.
func (p *planner) restoredTopic(ctx context.Context, saved archive.Topic) (*RestoredTopic, error) {
	t := &RestoredTopic{
		Name:       cmp.Or(p.options.As, saved.Name),
		State:      TopicNew,
		Partitions: int32(len(saved.Partitions)),
		CopyOf:     rules.RestoreSource(p.plan.Point.Cluster, saved.ID, p.plan.Point.ID()),
		original:   &transfer.Listed{Values: saved.Settings, Own: map[string]bool{}},
		saved:      saved,
		erasures:   erasuresFor(saved, cmp.Or(p.options.As, saved.Name), p.snapshot.Time, p.orders),
	}
	t.CopyOf += t.erasures.suffix()
	t.Records, t.Bytes = saved.Size()
	for key := range saved.Settings {
		wasInherited := saved.HasLayout() && !slices.Contains(saved.Own, key)
		t.original.Own[key] = !wasInherited || !transfer.WaitsForReaders(key)
	}

	overrides := map[string]string{}
	if tiered := saved.Settings[protocol.TieredKey]; tiered != "" && p.canTier {
		overrides[protocol.TieredKey] = tiered
	}
	maps.Copy(overrides, p.options.Settings)

	targetRetention := p.defaultRetention.For(ctx, t.Name, t.original, p.target.Topics[t.Name])
	t.CopySettings = transfer.ChooseSettings(t.original, overrides, targetRetention)
	delete(t.Skipped, protocol.ImportSourceKey) // a standby's topic comes back as an ordinary one

	if t.isSchedule() {
		p.planSchedule(t, saved.Name)
	}
	return t, nil
}

// planSchedule pauses a schedule, and renames it with its topic.
func (p *planner) planSchedule(t *RestoredTopic, savedName string) {
	savedOwner, _ := protocol.ScheduleTarget(savedName)
	if p.options.renames() && p.selection.Matches(savedOwner) {
		t.Name = protocol.SchedulePrefix + p.options.As
	}

	t.Settings[protocol.SchedulePausedKey] = "true"
	delete(t.Skipped, protocol.SchedulePausedKey)

	owner, _ := protocol.ScheduleTarget(t.Name)
	p.addNote("the schedule of %s is left paused, since it would repeat all deliveries after the backup's time; "+
		"to go on, run: millrace schedule enable %[1]s", owner)
}

// findSkipped finds what Since skips in the selected topics. Each partition takes requests to the store.
func (p *planner) findSkipped(ctx context.Context) error {
	if p.options.Since.IsZero() {
		return nil
	}

	p.skipped = map[string][]archive.Extent{}
	var jobs []job
	for _, saved := range p.snapshot.Topics {
		settings := transfer.Listed{Values: saved.Settings}
		if !p.takes(saved.Name) || settings.HasPolicy("compact") {
			continue
		}

		skipped := make([]archive.Extent, len(saved.Partitions))
		p.skipped[saved.Name] = skipped
		for i, log := range saved.Partitions {
			jobs = append(jobs, func(ctx context.Context) (err error) {
				skipped[i], err = p.plan.Point.Before(ctx, log, p.options.Since)
				return err
			})
		}
	}
	return runAll(ctx, archive.ParallelPartitions, jobs)
}

// planPartitions sets the starts and ends of a topic's partitions, and takes off what Since skips.
func (p *planner) planPartitions(t *RestoredTopic) {
	skipped, skipsOlder := p.skipped[t.saved.Name]
	for i, log := range t.saved.Partitions {
		start := log.Start
		if skipsOlder {
			older := skipped[i]
			start = older.End
			t.Records -= older.Records
			t.Bytes -= older.Bytes
		}

		at := partition{Topic: t.Name, Index: int32(i)}
		p.plan.starts[at] = start
		p.plan.ends[at] = log.End
		t.Lag += log.End - start
	}
}

// resume plans to go on with a topic that an earlier run has created. It takes the starts from the
// target, where that run's Since or the retention may have raised them.
func (p *planner) resume(ctx context.Context, t *RestoredTopic, there *transfer.Listed) error {
	if fault := p.checkSameAsBefore(t, there); fault != nil {
		return fault.Advise("repeat the command as it was; or delete the topic, to begin anew")
	}
	t.State = TopicBegun

	starts, err := p.cluster.Offsets(ctx, ops.LogStart, partitionsOfTopic(t.Name, t.Partitions)...)
	if err != nil {
		return err
	}
	for _, at := range transfer.SortedPartitions(starts) {
		missing := transfer.Span{Start: p.plan.starts[at], End: starts[at]}
		if missing.End > missing.Start {
			p.addNote("%s lacks %s, which its retention or an earlier run's --since has removed", at, missing)
			p.plan.starts[at] = missing.End
			p.raised = true
		}
	}
	return nil
}

// checkSameAsBefore rejects a topic's plan that differs from what an earlier run has created.
func (p *planner) checkSameAsBefore(t *RestoredTopic, there *transfer.Listed) *transfer.Error {
	begun := there.Values[protocol.ImportSourceKey]
	if withoutErasures(begun) != withoutErasures(t.CopyOf) {
		return transfer.Problemf("topic %s is an unfinished restore of another backup or topic", t.Name)
	}
	if begun != t.CopyOf {
		return transfer.Problemf("an earlier run has begun topic %s with other erasures, and may have restored records that are erased now", t.Name)
	}
	if changes := t.CopySettings.Compare(t.original, there); len(changes) > 0 {
		return transfer.Problemf("an earlier run has created topic %s: %s", t.Name, changes[0])
	}
	if p.options.Replicas > 0 && p.options.Replicas != there.Replicas {
		return transfer.Problemf("an earlier run has created topic %s with -r %d", t.Name, there.Replicas)
	}
	return nil
}

func (p *planner) noteUnusedExcludes() {
	var names []string
	for _, t := range p.snapshot.Topics {
		names = append(names, t.Name)
	}

	for _, text := range p.selection.Exclude.Unused(names) {
		p.addNote("--exclude %q matches no topic of the backup", text)
	}
}

// noteEffectOfSince names the topics of which Since skips nothing by rule, and those of which it skips all.
func (p *planner) noteEffectOfSince() {
	if p.options.Since.IsZero() {
		return
	}

	var whole, empty []string
	for _, t := range p.plan.Topics {
		savedRecords, _ := t.saved.Size()
		switch {
		case t.original.HasPolicy("compact"):
			whole = append(whole, t.Name)
		case t.Lag == 0 && savedRecords > 0:
			empty = append(empty, t.Name)
		}
	}

	if len(whole) > 0 {
		p.addNote("--since does not apply to these compacted topics: %s", transfer.Some(whole))
	}
	if len(empty) > 0 {
		p.addNote("--since skips all records of these topics, which are restored empty: %s", transfer.Some(empty))
	}
}

// checkChoice rejects a selection that the user cannot have meant.
func (p *planner) checkChoice(c topicChoice) *transfer.Error {
	if fault := p.checkSelection("the backup", c.planned); fault != nil {
		unused := p.selection.Topics.Unused(c.planned)
		isMeant := transfer.NewSelection(unused, nil, nil).Topics.Match
		if reasons := p.whyLeftOut(isMeant); len(reasons) > 0 {
			return transfer.Problemf("%s", reasons[0]).Advise("take another backup, or an earlier point with --at; millrace archive list shows them")
		}
		return fault.Advise("millrace archive list shows its topics")
	}

	if p.options.renames() && len(c.owners) > 1 {
		return transfer.Problemf("--as names one topic, and --topics matches %s", transfer.Some(sortedKeys(c.owners))).Advise("restore them one by one")
	}
	return nil
}
