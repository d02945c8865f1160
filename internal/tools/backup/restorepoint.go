package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// choosePoint replaces the snapshot by the point of an unfinished restore, since a running cluster's
// archive and a relative time have moved on. Otherwise, for deleted topics, it takes the last point
// with them.
func (p *planner) choosePoint(ctx context.Context) error {
	if topic, begun := p.pointOfUnfinished(); begun > 0 {
		return p.returnToPoint(ctx, topic, begun)
	}
	if p.options.Exact {
		return nil
	}

	if err := p.goToPointOfDeleted(ctx); err != nil {
		return err
	}
	return p.checkWhole()
}

// goToPointOfDeleted replaces the snapshot by the last point with the selected topics, if they are deleted.
func (p *planner) goToPointOfDeleted(ctx context.Context) error {
	number, err := lastPointOfDeleted(p.snapshot, p.selection)
	if err != nil {
		return err
	}
	if number == 0 || number == p.snapshot.Number {
		return nil
	}

	point, err := p.snapshot.Other(ctx, number)
	if err != nil {
		return err
	}
	p.snapshot, err = point.Open(ctx)
	return err
}

// checkWhole rejects a point in which a selected topic was itself being restored. The part that had
// arrived would come back as if it were the whole topic.
func (p *planner) checkWhole() error {
	if p.options.AcceptUnfinished {
		return nil
	}

	for _, t := range p.snapshot.Topics {
		if !p.takes(t.Name) || !rules.IsBeingRestored(t.Settings) {
			continue
		}
		return transfer.Problemf("the point has only a part of %s, which was an unfinished restore at that time", t.Name).
			Advise(p.howToGetWhole(t) + "; or restore that part with --accept-unfinished, or leave it out with --exclude")
	}
	return nil
}

// howToGetWhole names the point from which an unfinished restore in the snapshot had begun.
func (p *planner) howToGetWhole(t archive.Topic) string {
	cluster, _, point := protocol.SplitImportSource(t.Settings[protocol.ImportSourceKey])
	number := archive.Ref{Object: point}.Round()

	for _, d := range p.snapshot.Deleted {
		if cluster == p.snapshot.Cluster && d.Topic == t.Name && d.Point >= number {
			// It was an undelete. The deletions are oldest first.
			return fmt.Sprintf("for the whole topic, use: --topics %s --at %s", d.Topic, d.Time.Format(time.RFC3339Nano))
		}
	}
	return "for the whole topic, use the backup or the --at with which that restore began"
}

// pointOfUnfinished returns the number of the point that the target's import keys name, or 0, and a
// topic with such a key.
func (p *planner) pointOfUnfinished() (topic string, number int64) {
	for _, name := range sortedKeys(p.target.Topics) {
		cluster, _, point := protocol.SplitImportSource(p.target.Topics[name].Values[protocol.ImportSourceKey])
		if cluster == p.snapshot.Cluster && point != "" && p.wouldWrite(name) {
			topic = name
			number = archive.Ref{Object: point}.Round()
		}
	}
	return topic, number
}

// wouldWrite reports whether the user's flags name a topic of the target.
func (p *planner) wouldWrite(name string) bool {
	if p.options.renames() {
		return p.options.renamesTo(name)
	}
	return p.selection.Selects(name)
}

// returnToPoint replaces the snapshot by the point from which an unfinished restore began.
func (p *planner) returnToPoint(ctx context.Context, topic string, number int64) error {
	if number == p.snapshot.Number {
		return nil
	}

	remedy := "repeat the command with which it began, which for the cluster's own archive is: millrace restore --topics " + topic +
		"; or delete the restore's topics, to begin anew"
	if number > p.snapshot.Number && !p.options.Exact {
		// The snapshot is the newest here, so this location has never had that point.
		return transfer.Problemf("topic %s is an unfinished restore of another backup or archive", topic).Advise(remedy)
	}

	point, err := p.snapshot.Other(ctx, number)
	if err != nil {
		return transfer.Problemf("the unfinished restore of topic %s began from another backup, or from a point that cannot be read: %w", topic, err).Advise(remedy)
	}
	if p.options.Exact {
		// The user has asked for another point.
		return transfer.Problemf("an unfinished restore began from the point of %s", point.Time.Format(time.RFC3339Nano)).
			Advise("repeat the command without --at, to go on with it; or delete its topics, to begin anew")
	}

	p.snapshot, err = point.Open(ctx)
	return err
}

// lastPointOfDeleted returns the last point with the selected topics, or 0 unless a pattern matches
// only deleted ones. A schedule comes from the point of its topic, whether or not it was deleted too.
func lastPointOfDeleted(s *archive.Snapshot, selection transfer.Selection) (int64, error) {
	var present []string
	for _, t := range s.Topics {
		if selection.Matches(t.Name) {
			present = append(present, t.Name)
		}
	}

	lastPoints := map[string]int64{}
	for _, d := range s.Deleted { // oldest first
		if selection.Matches(d.Topic) {
			lastPoints[d.Topic] = d.Point
		}
	}
	if len(lastPoints) == 0 || len(selection.Topics.Unused(present)) == 0 {
		return 0, nil
	}

	for _, name := range present {
		lastPoints[name] = s.Number
	}
	numbers := slices.Compact(slices.Sorted(maps.Values(lastPoints)))
	if len(numbers) > 1 {
		return 0, inDifferentPoints(lastPoints, numbers)
	}
	return numbers[0], nil
}

// inDifferentPoints returns the error for topics that need a restore for each of several points.
func inDifferentPoints(lastPoints map[string]int64, numbers []int64) error {
	byPoint := map[int64][]string{}
	for _, name := range sortedKeys(lastPoints) {
		byPoint[lastPoints[name]] = append(byPoint[lastPoints[name]], name)
	}

	var flags []string
	for _, number := range numbers {
		flags = append(flags, "--topics "+strings.Join(byPoint[number], ","))
	}
	return transfer.Problemf("the newest records of %s are in different points, since some were deleted", transfer.Some(sortedKeys(lastPoints))).
		Advise("repeat the command with each of: " + transfer.Some(flags) + "; or choose one point for all with --at")
}

// maxListed is how many lagging partitions, and how many deleted topics, get a note each.
const maxListed = 10

// noteLacking says where the point has less of the named topics than its time suggests.
func (p *planner) noteLacking(names []string) {
	lagging := p.noteIncompleteTopics(names)
	if !p.options.renames() {
		p.noteAgeOfOffsets(lagging > 0)
	}
	p.noteDeletedTopics(names)
	p.plan.Notes = append(p.plan.Notes, p.whyLeftOut(p.takes)...)
}

// omissionReasons completes the sentence that a topic is not in the backup.
var omissionReasons = map[archive.Omission]string{
	archive.NotArchived:      protocol.BackupKey + "=false",
	archive.NotSelected:      "its --exclude, or a name that begins with two underscores",
	archive.DeletedMeanwhile: "a deletion while it ran",
}

// whyLeftOut returns a line for each reason for which the point lacks some of the selected topics.
func (p *planner) whyLeftOut(selects func(string) bool) (lines []string) {
	byReason := map[string][]string{}
	for _, name := range sortedKeys(p.snapshot.LeftOut) {
		if !selects(name) {
			continue
		}
		// A later release may have more reasons.
		omission := p.snapshot.LeftOut[name]
		reason := cmp.Or(omissionReasons[omission], string(omission))
		byReason[reason] = append(byReason[reason], name)
	}

	for _, reason := range sortedKeys(byReason) {
		lines = append(lines, fmt.Sprintf("%s: not in the backup, because of %s", transfer.Some(byReason[reason]), reason))
	}
	return lines
}

// noteIncompleteTopics returns how many partitions of the named topics lag in the point.
func (p *planner) noteIncompleteTopics(names []string) (lagging int) {
	for _, t := range p.snapshot.Topics {
		if !slices.Contains(names, t.Name) {
			continue
		}
		if rules.IsBeingRestored(t.Settings) {
			p.addNote("%s was itself an unfinished restore at that time", t.Name)
		}

		for i, log := range t.Partitions {
			text := whatItLacks(log)
			if text == "" {
				continue
			}
			lagging++
			if lagging <= maxListed {
				p.addNote("%s-%d %s", t.Name, i, text)
			}
		}
	}

	if lagging > maxListed {
		p.addNote("%d more partitions lag", lagging-maxListed)
	}
	return lagging
}

// whatItLacks says what a partition's lag means for its restore, or returns "".
func whatItLacks(log archive.Partition) string {
	if log.Lag < 0 || !log.NeedsCopy {
		return log.Lagging()
	}
	return fmt.Sprintf("is restored up to offset %d, and may lack newer records: the brokers had yet to upload it anew, "+
		"as they do after archive adopt or a forced recovery; millrace archive list shows whether there is a later point", log.End)
}

// noteAgeOfOffsets says if the groups' offsets are much older than the point, or missing.
func (p *planner) noteAgeOfOffsets(partitionsLag bool) {
	const negligible = 10 * time.Second
	offsetsTime := p.snapshot.Complete

	switch {
	case offsetsTime.IsZero() && partitionsLag:
		p.addNote("the point has no offsets of groups yet; a group that it names reads from the start")
	case !offsetsTime.IsZero() && p.snapshot.Time.Sub(offsetsTime) > negligible:
		p.addNote("the groups' offsets are of %s, so later work is done again", offsetsTime.Format(time.RFC3339))
	}
}

// noteDeletedTopics names the latest deletions of topics that are selected.
func (p *planner) noteDeletedTopics(restored []string) {
	var deleted []archive.Deleted
	for _, d := range p.snapshot.Deleted {
		if p.selection.Selects(d.Topic) {
			deleted = append(deleted, d)
		}
	}

	latest := deleted[max(len(deleted)-maxListed, 0):]
	for _, d := range latest {
		flags := fmt.Sprintf("--topics %s --at %s", d.Topic, d.Time.Format(time.RFC3339Nano))
		switch {
		case slices.Contains(restored, d.Topic):
			// It was undeleted, or created anew. A point does not tell which.
			p.addNote("%s is restored as it was at the backup's time; for its state before the deletion, use: %s", d.Topic, flags)
		case p.snapshot.LeftOut[d.Topic] == archive.NotArchived:
			p.addNote("an earlier point has %s; for that one: %s", d.Topic, flags)
		default:
			p.addNote("an earlier topic %s was deleted, and is not restored; for that one: %s", d.Topic, flags)
		}
	}
}
