package table

import (
	"context"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
)

// discardWithin bounds the deletion of a draft's files, which a sweep would do later.
const discardWithin = 3 * time.Second

// Draft collects the files of the table's next version. No other version may add them, or rows would double.
// After an error, all that is left to do with it is Discard.
type Draft struct {
	table *Table
	// base is the version that the draft builds on.
	base int64

	added   []dataFile
	removed []smallFile
	// written has the names of all its files.
	written []string
	uploads uploads // of data files
	outcome outcome

	// erases says that the removed files have erased rows. removedBadRows counts all their bad rows.
	erases         bool
	removedBadRows int64
	// excluded is nil unless the added files are to lack some of the rows that they were given.
	excluded datafile.Chooser
}

// Append says what the files of a draft hold.
type Append struct {
	// Schema has the fields of all the files, and of the table.
	Schema *columns.Schema
	// Position is the table's, moved past the rows and the gaps.
	Position Position
	Gaps     []Gap
	BadRows  int64
}

// Begin returns a draft without files.
func (t *Table) Begin() *Draft { return &Draft{table: t, base: t.version} }

// Files returns how many data files were added.
func (d *Draft) Files() int { return len(d.added) }

// IsCommitted reports whether the table is known to have the draft's files, also if the hint then failed.
func (d *Draft) IsCommitted() bool { return d.outcome == published }

// Add finishes a file whose rows are all of one day, and begins to store it. The commit waits for that.
func (d *Draft) Add(ctx context.Context, day int32, file *datafile.Writer) error {
	data, stats, err := d.finish(ctx, file)
	if err != nil || stats.Rows == 0 {
		return err
	}

	name, err := d.newName(ctx, dataKind, data)
	if err != nil {
		return err
	}

	d.added = append(d.added, describeFile(d.table.pathOf(name), day, len(data), stats))
	return d.uploads.start(ctx, d.table.Store, name, data)
}

// put stores a file of the draft, and returns its path.
func (d *Draft) put(ctx context.Context, kind fileKind, data []byte) (string, error) {
	name, err := d.newName(ctx, kind, data)
	if err != nil {
		return "", err
	}
	return d.table.pathOf(name), d.table.Store.Put(ctx, name, data)
}

// newName returns the name for a further file of the draft.
func (d *Draft) newName(ctx context.Context, kind fileKind, data []byte) (string, error) {
	t := d.table

	if len(d.written) == 0 {
		// A location that somebody has emptied or unmounted must stay empty.
		if _, err := t.confirmNewest(ctx, d.base); err != nil {
			return "", err
		}
	}

	name := kind.newName(t.metadata.UUID, d.base+1, data)
	d.written = append(d.written, name)
	return name, nil
}

// Commit appends the draft's rows. After an error it may have done so all the same: the caller opens the
// table again, and goes by its position.
func (d *Draft) Commit(ctx context.Context, a Append) error {
	if d.excluded != nil {
		// The caller has also counted rows that the files lack.
		a.BadRows = badRowsOf(d.added, a.Schema)
	}

	done := summarize(appendRows, d.table.Totals(), d.added, nil)
	done.BadRows += a.BadRows

	for _, gap := range a.Gaps {
		done.SkippedOffsets += gap.To - gap.From
	}
	if a.BadRows > 0 {
		done.LastBadRowAt = d.table.Now().UnixMilli()
	}
	if len(a.Gaps) > 0 {
		done.Gaps = asJSON(a.Gaps)
		done.LastGapAt = d.table.Now().UnixMilli()
	}

	return d.commit(ctx, a.Schema, a.Position, done)
}

// commit writes the manifests, then the version, then the hint.
func (d *Draft) commit(ctx context.Context, schema *columns.Schema, position Position, done summary) error {
	if err := d.uploads.wait(); err != nil {
		return err
	}

	t := d.table
	now := t.Now()
	next := t.metadata.successor(d.base+1, schema, position, done, now)

	manifests, writeErr := d.writeManifests(ctx, next)

	// A version must not follow one that was deleted. And if another writer has gone on, then that explains
	// a manifest that is missing.
	if _, err := t.confirmNewest(ctx, d.base); err != nil {
		return err
	}
	if writeErr != nil {
		return writeErr
	}

	expired := next.retainSince(now.Add(-t.Retention))
	next.SnapshotLog = logOf(next.Snapshots)

	var err error
	d.outcome, err = t.publish(ctx, d.base+1, next)
	if err != nil {
		return err
	}

	t.manifests = manifests
	t.position = position.Clone()
	t.expired = append(t.expired, expired...)
	return t.writeHint(ctx)
}

// Discard deletes the draft's files, unless a version may have them. A sweep could do that only after the next
// commit, and until then each failed attempt would take more space.
func (d *Draft) Discard(ctx context.Context) {
	d.uploads.abort()
	if d.outcome != unpublished {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardWithin)
	defer cancel()

	_ = d.table.deleteFiles(ctx, d.written)
}
