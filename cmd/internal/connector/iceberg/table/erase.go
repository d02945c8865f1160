package table

import (
	"cmp"
	"context"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
	"github.com/millrace/millrace/internal/archive/store"
)

// This file removes the rows that orders have chosen. It replaces each data file that has one by a file with its other
// rows. erased.go follows the old files until they are deleted.

// erasure is the work on some orders. It is only in memory: after a restart the files are read again, and those that
// were replaced then lose nothing.
type erasure struct {
	orders Orders
	// last is the id of the last of the orders.
	last uint64
	// unchecked has the paths of the data files that may still have a chosen row. Merges leave them out.
	unchecked map[string]bool
	// unreadable has those of them that have failed in this round, with the reason.
	unreadable map[string]error
}

// liveFile is a data file of the current snapshot.
type liveFile struct {
	dataFile
	manifest string
}

// BeginErasure notes the files that some orders may reach, in place of an unfinished erasure. last is the id of the last
// order. Each order must end where a later term than its own begins, and no later commit may bring a chosen row.
func (t *Table) BeginErasure(ctx context.Context, orders Orders, last uint64) error {
	schema := t.Schema()
	files, err := t.liveFiles(ctx, func(file dataFile) bool { return orders.reach(file, schema) })
	if err != nil {
		return err
	}

	t.erasure = &erasure{orders: orders, last: last, unchecked: map[string]bool{}, unreadable: map[string]error{}}
	for _, file := range files {
		t.erasure.unchecked[file.Path] = true
	}
	return nil
}

// Erasing returns the last order of the erasure that has begun and not ended, or 0.
func (t *Table) Erasing() uint64 {
	if t.erasure == nil {
		return 0
	}
	return t.erasure.last
}

// awaitsErasure reports whether a data file may have a row that the present erasure has yet to remove.
func (t *Table) awaitsErasure(path string) bool { return t.erasure != nil && t.erasure.unchecked[path] }

// liveFiles returns the wanted data files of the current snapshot.
func (t *Table) liveFiles(ctx context.Context, isWanted func(dataFile) bool) (files []liveFile, _ error) {
	for _, manifest := range t.manifests {
		err := t.readManifest(ctx, manifest.ref(), func(entry manifestEntry) {
			if entry.Status != statusDeleted && isWanted(entry.File) {
				files = append(files, liveFile{entry.File, manifest.Path})
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

// Erase goes on with the erasure for about the given time, and for at least one file. It commits, so no draft may be open.
// position has the table's offsets, and loses the checksums of the erased records.
//
// A file that cannot be read holds up no other. Once all others are done, the error names it, and the next call tries again.
func (t *Table) Erase(ctx context.Context, position Position, within time.Duration) error {
	e := t.erasure
	files, err := t.liveFiles(ctx, func(file dataFile) bool { return e.unchecked[file.Path] && e.unreadable[file.Path] == nil })
	if err != nil {
		return err
	}

	draft := t.Begin()
	defer draft.Discard(ctx)
	draft.erases = true

	checked, err := draft.eraseFrom(ctx, files, e.orders.chooser(position), t.Now().Add(within))
	if err != nil {
		return err
	}

	isDone := len(checked) == len(e.unchecked)
	if isDone || len(draft.removed) > 0 {
		if err := draft.commitErasure(ctx, position, isDone); err != nil {
			return err
		}
	}

	for _, path := range checked {
		delete(e.unchecked, path)
	}

	switch {
	case isDone:
		t.erasure = nil
	case len(e.unreadable) == len(e.unchecked):
		defer clear(e.unreadable)
		return firstError(e.unreadable)
	}
	return nil
}

// eraseFrom replaces those of some files that have a chosen row, until a time. It returns the paths of the files that
// need no further look once the draft is committed.
func (d *Draft) eraseFrom(ctx context.Context, files []liveFile, chooses datafile.Chooser, until time.Time) (checked []string, _ error) {
	t := d.table

	for _, file := range files {
		rest, err := t.readWithout(ctx, file.dataFile, chooses)
		switch {
		case ctx.Err() != nil, store.IsOutage(err):
			return nil, cmp.Or(ctx.Err(), err)
		case err != nil:
			t.erasure.unreadable[file.Path] = err
			continue
		case rest != nil:
			if err := d.replaceFile(ctx, file, rest); err != nil {
				return nil, err
			}
		}

		checked = append(checked, file.Path)
		if !t.Now().Before(until) {
			break
		}
	}
	return checked, nil
}

// readWithout returns a Writer with the rows of a data file that are not chosen, or nil if none is chosen.
func (t *Table) readWithout(ctx context.Context, file dataFile, chooses datafile.Chooser) (*datafile.Writer, error) {
	data, err := t.readVerified(ctx, fileRef{file.Path, file.Size})
	if err != nil {
		return nil, err
	}

	rest, err := datafile.Without(ctx, data, chooses)
	if err != nil && ctx.Err() == nil {
		return nil, damaged(t.nameOf(file.Path), err)
	}
	return rest, err
}

// replaceFile removes a file of the table, and adds one with the rest of its rows.
func (d *Draft) replaceFile(ctx context.Context, file liveFile, rest *datafile.Writer) error {
	d.removed = append(d.removed, smallFile{path: file.Path, manifest: file.manifest, size: file.Size, rows: file.Rows})
	d.removedBadRows += badRowsOf([]dataFile{file.dataFile}, d.table.Schema())
	return d.Add(ctx, file.Partition.Day, rest)
}

// commitErasure commits the replaced files. isDone says that the table then has no row of the erasure.
func (d *Draft) commitErasure(ctx context.Context, position Position, isDone bool) error {
	t := d.table

	kind := overwriteRows
	switch {
	case len(d.removed) == 0:
		// The commit only notes that the orders are done.
		kind = appendRows
	case len(d.added) == 0:
		kind = deleteRows
	}

	done := summarize(kind, t.Totals(), d.added, d.removed)
	done.ErasedRows += done.RemovedRows - done.AddedRows
	done.BadRows += badRowsOf(d.added, t.Schema()) - d.removedBadRows
	if isDone {
		done.ErasedThrough = markOf(position.TopicID, t.erasure.last)
	}
	return d.commit(ctx, t.Schema(), position, done)
}

// Exclude takes the rows that some orders choose out of the draft's files, and out of those that it gets later. position
// is the one to commit, and loses the checksums of their records.
func (d *Draft) Exclude(ctx context.Context, orders Orders, position Position) error {
	if err := d.uploads.wait(); err != nil {
		return err
	}

	chooses := orders.chooser(position)
	stored := d.added
	d.added = nil

	for _, file := range stored {
		rest, err := d.table.readWithout(ctx, file, chooses)
		if err != nil {
			return err
		}
		if rest == nil {
			d.added = append(d.added, file)
			continue
		}

		if err := d.Add(ctx, file.Partition.Day, rest); err != nil {
			return err
		}
		if err := d.table.Store.Delete(ctx, d.table.nameOf(file.Path)); err != nil {
			return err
		}
	}

	d.excluded = chooses
	return nil
}

// finish returns the bytes of a file without the draft's excluded rows.
func (d *Draft) finish(ctx context.Context, file *datafile.Writer) ([]byte, datafile.Stats, error) {
	data, stats, err := file.Finish()
	if err != nil || d.excluded == nil {
		return data, stats, err
	}

	rest, err := datafile.Without(ctx, data, d.excluded)
	if rest == nil {
		return data, stats, err
	}
	return rest.Finish()
}
