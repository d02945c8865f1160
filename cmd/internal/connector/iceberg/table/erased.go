package table

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/archive/store"
)

// This file tells how far erasures have come. Each snapshot has a mark, which names the last order whose rows it lacks.
// The rows stay in the snapshots before the one that has removed them, until those expire and a sweep has followed.

// markOf returns the mark for an order of a topic.
func markOf(topicID string, order uint64) string {
	return topicID + "/" + strconv.FormatUint(order, 10)
}

// orderOf returns the order in a mark, or 0 if the mark is empty or about another topic.
func orderOf(mark, topicID string) uint64 {
	digits, isOfTopic := strings.CutPrefix(mark, topicID+"/")
	order, err := strconv.ParseUint(digits, 10, 64)
	if !isOfTopic || err != nil {
		return 0
	}
	return order
}

// retainedErasures describes the snapshots that still have erased rows.
type retainedErasures struct {
	// cleanMark names the last order of which no retained snapshot has a row.
	cleanMark string
	// first and last are the times of the snapshots that have removed such rows. They are zero if there are none.
	first, last time.Time
}

func (m *metadata) retainedErasures() retainedErasures {
	retained := retainedErasures{cleanMark: m.totals().ErasedThrough}
	if m.totals().ErasedRows == 0 {
		return retained
	}

	for i := len(m.Snapshots) - 1; i > 0; i-- {
		before, after := &m.Snapshots[i-1], &m.Snapshots[i]
		if after.Summary.ErasedRows == before.Summary.ErasedRows {
			continue
		}

		retained.cleanMark = before.Summary.ErasedThrough
		retained.first = time.UnixMilli(after.Timestamp)
		if retained.last.IsZero() {
			retained.last = retained.first
		}
	}
	return retained
}

// Erased is how far a table has come with the orders of a topic.
type Erased struct {
	// Done is the last order of which the current snapshot has no row, and Clean the last of which no file has one.
	// Either is 0 for none.
	Done, Clean uint64
	// ExpiresAt is when the last snapshot with erased rows expires. It is zero if none is retained.
	ExpiresAt time.Time
	// NeedsUpkeep says that [Table.DeleteErased] has work now.
	NeedsUpkeep bool
}

// Erased returns how far the table has come with the orders of a topic. It does no I/O.
func (t *Table) Erased(topicID string) Erased {
	retained := t.metadata.retainedErasures()

	erased := Erased{Done: orderOf(t.Totals().ErasedThrough, topicID), Clean: orderOf(t.sweptMark, topicID)}
	erased.NeedsUpkeep = t.hasExpired(retained) || retained.cleanMark != t.sweptMark
	if !retained.last.IsZero() {
		erased.ExpiresAt = retained.last.Add(t.Retention)
	}
	return erased
}

// hasExpired reports whether a commit would now drop a snapshot that has erased rows.
func (t *Table) hasExpired(retained retainedErasures) bool {
	return !retained.first.IsZero() && retained.first.UnixMilli() < t.Now().Add(-t.Retention).UnixMilli()
}

// DeleteErased deletes the files with erased rows whose time is over. It may commit, so no draft may be open.
func (t *Table) DeleteErased(ctx context.Context) error {
	if t.hasExpired(t.metadata.retainedErasures()) {
		// Only a commit drops snapshots, and an idle table has no other.
		draft := t.Begin()
		defer draft.Discard(ctx)

		if err := draft.Commit(ctx, Append{Schema: t.Schema(), Position: t.position}); err != nil {
			return err
		}
	}

	mark := t.metadata.retainedErasures().cleanMark
	if mark == t.sweptMark {
		return nil
	}

	if err := t.deleteAllUnused(ctx); err != nil {
		return err
	}
	t.sweptMark = mark
	return nil
}

// deleteAllUnused fails unless the location is left with only what the retained snapshots use.
func (t *Table) deleteAllUnused(ctx context.Context) error {
	if err := t.DeleteExpired(ctx); err != nil {
		return err
	}

	// A killed writer may have left whole files with the rows, and partial ones.
	if err := t.Sweep(ctx); err != nil {
		return err
	}

	for _, dir := range []string{dataDir, manifestDir, metadataDir} {
		if err := store.RemovePartial(ctx, t.Store, dir); err != nil {
			return err
		}
	}
	return t.checkNoForeignData(ctx)
}

// checkNoForeignData fails if another program has left a data file, as one does whose rewrite the catalog has refused.
func (t *Table) checkNoForeignData(ctx context.Context) error {
	return t.Store.ListPages(ctx, dataDir, func(page []store.Entry) error {
		for _, entry := range page {
			name := dataDir + entry.Name
			if _, isOwn := writtenFor(t.metadata.UUID, name); !isOwn && !isHidden(entry.Name) {
				return fmt.Errorf("another program has left %.100q, which may have the rows and which the table does not use; remove it", name)
			}
		}
		return nil
	})
}
