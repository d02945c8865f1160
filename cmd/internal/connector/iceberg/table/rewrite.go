package table

import (
	"context"
	"slices"
)

// This file writes the manifests of a new snapshot.

const (
	// A commit merges the manifests under smallManifestBytes rather than list maxSmallManifests of them.
	smallManifestBytes = 1 << 20
	maxSmallManifests  = 20
)

// manifestPlan says what a commit does with each manifest of the snapshot before it.
type manifestPlan struct {
	// kept are listed as they are.
	kept []manifestFile
	// merged go into one manifest with the added files.
	merged []manifestFile
	// rewritten lose files, and are too large to be merged.
	rewritten []manifestFile
}

// outdatedManifests returns the paths of the manifests that the draft cannot list as they are.
func (d *Draft) outdatedManifests() map[string]bool {
	paths := map[string]bool{}
	for _, file := range d.removed {
		paths[file.manifest] = true
	}

	if d.erases && len(d.removed) > 0 {
		// The entry of a file that a merge has deleted may have an erased value as a bound.
		for _, m := range d.table.manifests {
			paths[m.Path] = paths[m.Path] || m.DeletedFiles > 0
		}
	}
	return paths
}

func planManifests(current []manifestFile, losesFiles map[string]bool) (plan manifestPlan) {
	small := 1 // that of the added files
	for _, m := range current {
		if m.Size < smallManifestBytes {
			small++
		}
	}

	for _, m := range current {
		isSmall := m.Size < smallManifestBytes

		switch {
		case m.AddedFiles+m.ExistingFiles == 0:
			// It only tells what the snapshot before has deleted.
		case isSmall && (losesFiles[m.Path] || small >= maxSmallManifests):
			plan.merged = append(plan.merged, m)
		case losesFiles[m.Path]:
			plan.rewritten = append(plan.rewritten, m)
		default:
			plan.kept = append(plan.kept, m)
		}
	}
	return plan
}

// writeManifests stores the manifests and the list of next's current snapshot, and notes the list in it.
func (d *Draft) writeManifests(ctx context.Context, next *metadata) ([]manifestFile, error) {
	plan := planManifests(d.table.manifests, d.outdatedManifests())
	manifests := plan.kept

	for _, old := range plan.rewritten {
		written, err := d.writeManifest(ctx, next, []manifestFile{old}, nil)
		if err != nil {
			return nil, err
		}
		manifests = append(manifests, written)
	}

	// A commit has no file if the topic had only aborted records, or a gap.
	if len(plan.merged) > 0 || len(d.added) > 0 {
		written, err := d.writeManifest(ctx, next, plan.merged, d.added)
		if err != nil {
			return nil, err
		}
		manifests = append(manifests, written)
	}

	current := next.current()
	list, err := encodeManifestList(current, manifests)
	if err != nil {
		return nil, err
	}

	current.Summary.ListBytes = int64(len(list))
	current.ManifestList, err = d.put(ctx, listKind, list)
	return manifests, err
}

// writeManifest stores a manifest with the files of earlier ones, and with new files.
func (d *Draft) writeManifest(ctx context.Context, next *metadata, earlier []manifestFile, added []dataFile) (manifestFile, error) {
	current := next.current()

	var entries []manifestEntry
	for _, manifest := range earlier {
		err := d.table.readManifest(ctx, manifest.ref(), func(entry manifestEntry) {
			if entry.Status != statusDeleted {
				entries = append(entries, d.carryOver(entry, current))
			}
		})
		if err != nil {
			return manifestFile{}, err
		}
	}

	for _, file := range added {
		entries = append(entries, manifestEntry{
			Status:             statusAdded,
			SnapshotID:         current.ID,
			SequenceNumber:     current.SequenceNumber,
			FileSequenceNumber: current.SequenceNumber,
			File:               file,
		})
	}

	data, err := encodeManifest(next, entries)
	if err != nil {
		return manifestFile{}, err
	}

	path, err := d.put(ctx, manifestKind, data)
	return describeManifest(path, len(data), current, entries), err
}

// carryOver returns the entry of a file that the table has, for a manifest of a later snapshot.
func (d *Draft) carryOver(entry manifestEntry, later *snapshot) manifestEntry {
	if !slices.ContainsFunc(d.removed, func(file smallFile) bool { return file.path == entry.File.Path }) {
		entry.Status = statusExisting
		return entry
	}

	entry.Status = statusDeleted
	entry.SnapshotID = later.ID

	if d.erases {
		// The bounds may be erased values, and this entry outlives the file.
		entry.File.LowerBounds = nil
		entry.File.UpperBounds = nil
	}
	return entry
}
