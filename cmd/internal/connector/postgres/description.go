package postgres

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector/captured"
	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
)

// description is what other connectors read about a table, with all that it takes to keep that true.
// Its methods do no I/O.
type description struct {
	captured.Description

	// SnapshotBegan is 0 unless a snapshot of all rows is under way. LaterMismatch is the first since then,
	// which that snapshot may not repair.
	SnapshotBegan captured.Clock    `json:"snapshot_began,omitempty"`
	LaterMismatch captured.Mismatch `json:"later_mismatch,omitzero"`

	// LastLayout is the hash of the last record's columns.
	LastLayout string `json:"last_layout,omitempty"`
	// Uncompared has the columns of the layouts since the catalog was last compared.
	Uncompared [][]captured.Column `json:"uncompared,omitempty"`
	// NewParts are the partitions that only the stream has shown since then.
	NewParts []uint32 `json:"new_parts,omitempty"`
	// Dropped names the columns that the catalog has lost since the last snapshot began.
	Dropped []string `json:"dropped,omitempty"`
	// LastNumber is [pgdb.Table.LastNumber] at the last comparison, and 0 before the first.
	LastNumber int `json:"last_number,omitempty"`
}

func (d *description) noteMismatch(reason string, now time.Time) {
	found := captured.Mismatch{NoticedAt: captured.ClockOf(now), Reason: reason}
	d.Mismatch = cmp.Or(d.Mismatch, found)
	d.LaterMismatch = cmp.Or(d.LaterMismatch, found)
}

// beginSnapshot notes that each row will get a record from a time on. What earlier records had then no longer matters.
func (d *description) beginSnapshot(at captured.Clock) {
	d.SnapshotBegan = at
	d.LaterMismatch = captured.Mismatch{}
	d.Dropped = nil
	d.Uncompared = nil

	// The next record's columns must be compared, even if the last one had the same.
	d.LastLayout = ""
}

// endSnapshot makes the records from before the snapshot obsolete.
func (d *description) endSnapshot() {
	if d.SnapshotBegan == 0 {
		// It has skipped the rows, or its beginning was not stored.
		return
	}

	d.ObsoleteBefore = max(d.ObsoleteBefore, d.SnapshotBegan)
	d.Mismatch = d.LaterMismatch
	d.SnapshotBegan = 0
}

// needsComparison reports whether compare has work even though the catalog is unchanged.
func (d *description) needsComparison() bool {
	return d.LastNumber == 0 || len(d.Uncompared) > 0 || len(d.NewParts) > 0
}

// compareParts notes a mismatch if a partition has come and gone between two comparisons.
func (d *description) compareParts(t pgdb.Table, now time.Time) {
	for _, oid := range d.NewParts {
		if !slices.ContainsFunc(t.Parts, func(part pgdb.Part) bool { return part.OID == oid }) {
			d.noteMismatch(droppedPartitionNote, now)
		}
	}
	d.NewParts = nil
}

// compare takes the catalog's columns. It notes a mismatch unless the records so far have each value under the
// name that its column has now.
func (d *description) compare(present []captured.Column, t pgdb.Table, now time.Time) {
	// This goes by the names that were dropped before this comparison.
	isKept := !d.mayHaveReusedName(present, t)

	for _, column := range d.Columns {
		if !hasColumn(present, column.Name) {
			d.Dropped = append(d.Dropped, column.Name)
		}
	}
	for _, earlier := range append(d.Uncompared, d.Columns) {
		isKept = isKept && d.hasOnlyGrown(earlier, present)
	}

	if !isKept {
		d.noteMismatch("has columns that were renamed, replaced, given another type or no longer excluded", now)
	}
	d.Columns = present
	d.Uncompared = nil
	d.LastNumber = t.LastNumber
}

// mayHaveReusedName reports whether a column may have the name of a dropped one, whose values records still have.
func (d *description) mayHaveReusedName(present []captured.Column, t pgdb.Table) bool {
	if d.LastNumber == 0 {
		return false
	}

	added := 0
	for _, column := range t.Columns {
		if column.Number > d.LastNumber {
			added++
		}
	}
	if added > 0 && added < t.LastNumber-d.LastNumber {
		// Another column has come and gone between two comparisons, as when a migration is rolled back and repeated.
		return true
	}

	return slices.ContainsFunc(d.Dropped, func(name string) bool { return hasColumn(present, name) })
}

// hasOnlyGrown reports whether the present columns begin with the earlier ones, but for those known to be dropped.
func (d *description) hasOnlyGrown(earlier, present []captured.Column) bool {
	isDropped := func(c captured.Column) bool { return slices.Contains(d.Dropped, c.Name) }
	kept := slices.DeleteFunc(slices.Clone(earlier), isDropped)

	return len(kept) <= len(present) && slices.EqualFunc(kept, present[:len(kept)], captured.Column.IsLike)
}

func hasColumn(columns []captured.Column, name string) bool {
	return slices.ContainsFunc(columns, func(c captured.Column) bool { return c.Name == name })
}
