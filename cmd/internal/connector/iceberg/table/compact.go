package table

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
	"github.com/millrace/millrace/internal/archive/store"
)

// Compact merges small files until no day has ten of one size class. It commits, so no draft may be open.
// A file that it cannot read is left out until the next sweep, and named in the error.
func (t *Table) Compact(ctx context.Context) error {
	for {
		files, err := t.findSmallFiles(ctx)
		if err != nil {
			return err
		}

		merges := planMerges(files)
		if len(merges) == 0 {
			return firstError(t.unreadable)
		}

		if err := t.replace(ctx, merges); err != nil {
			return err
		}
	}
}

// firstError returns the error of the first of some files, or nil if there are none.
func firstError(byPath map[string]error) error {
	if len(byPath) == 0 {
		return nil
	}
	return byPath[slices.Min(slices.Collect(maps.Keys(byPath)))]
}

// findSmallFiles returns the files that can be merged. It reads each manifest only once.
func (t *Table) findSmallFiles(ctx context.Context) (all []smallFile, err error) {
	byManifest := map[string][]smallFile{}
	for _, manifest := range t.manifests {
		files, isKnown := t.smallFiles[manifest.Path]
		if !isKnown {
			files, err = t.readSmallFiles(ctx, manifest)
			if err != nil {
				return nil, err
			}
		}

		byManifest[manifest.Path] = files
		all = append(all, files...)
	}

	t.smallFiles = byManifest
	isLeftOut := func(file smallFile) bool { return t.unreadable[file.path] != nil || t.awaitsErasure(file.path) }
	return slices.DeleteFunc(all, isLeftOut), nil
}

func (t *Table) readSmallFiles(ctx context.Context, manifest manifestFile) (files []smallFile, err error) {
	err = t.readManifest(ctx, manifest.ref(), func(entry manifestEntry) {
		_, isSmall := sizeClass(entry.File.Size)
		if !isSmall || entry.Status == statusDeleted {
			return
		}

		files = append(files, smallFile{
			path:           entry.File.Path,
			manifest:       manifest.Path,
			day:            entry.File.Partition.Day,
			size:           entry.File.Size,
			rows:           entry.File.Rows,
			sequenceNumber: entry.SequenceNumber,
		})
	})
	return files, err
}

// replace commits a snapshot in which each merge's output stands for its inputs.
func (t *Table) replace(ctx context.Context, merges [][]smallFile) error {
	draft := t.Begin()
	defer draft.Discard(ctx)

	for _, inputs := range merges {
		if err := draft.merge(ctx, inputs); err != nil {
			return err
		}
	}
	if draft.Files() == 0 {
		// Each merge had an unreadable input.
		return nil
	}

	done := summarize(replaceFiles, t.Totals(), draft.added, draft.removed)
	if done.AddedRows != done.RemovedRows {
		return fmt.Errorf("a bug in Millrace: files of %d rows were merged into %d; the table keeps them as they are", done.RemovedRows, done.AddedRows)
	}
	return draft.commit(ctx, t.Schema(), t.position, done)
}

// merge adds one file with the rows of several, and removes those. If one is unreadable, it only notes that.
func (d *Draft) merge(ctx context.Context, inputs []smallFile) error {
	t := d.table
	output := datafile.NewWriter(t.Schema())

	for _, input := range inputs {
		err := t.copyRows(ctx, output, input)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil {
			continue
		}

		// It may be damaged, forbidden or in cold storage. The day's other files can still be merged.
		t.unreadable[input.path] = err
		if store.IsOutage(err) {
			return err
		}
		return nil
	}

	d.removed = append(d.removed, inputs...)
	return d.Add(ctx, inputs[0].day, output)
}

func (t *Table) copyRows(ctx context.Context, output *datafile.Writer, input smallFile) error {
	data, err := t.readVerified(ctx, fileRef{input.path, input.size})
	if err != nil {
		return err
	}

	if err := output.AppendFile(ctx, data); err != nil {
		return damaged(t.nameOf(input.path), err)
	}
	return nil
}
