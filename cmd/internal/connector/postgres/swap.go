package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
)

// This file is about a partitioned table whose name another table has taken. The stream goes on calling it
// by that name, and shows nothing of the swap. So its changes are sent up to the end that the log had when
// the swap was noticed, which includes all from before the swap.

const swappedWarning = "has replaced a partitioned table, and PostgreSQL does not tell when; if that was written to " +
	"afterwards while still published, the topic can have those changes too, up to %s (LSN %d)"

// hasSwappedTable reports whether a partitioned table that the last round has changed has lost its name to
// another. It costs far less than a comparison of the catalog.
func (c *capture) hasSwappedTable(ctx context.Context) (bool, error) {
	var changed []pgdb.Table
	for t := range c.round.changedPartitioned {
		changed = append(changed, t.found)
	}

	if len(changed) == 0 {
		return false, nil
	}
	return c.db.IsAnyReplaced(ctx, changed)
}

// noteSwap ends the changes of the partitioned table that a table has replaced, if any, and warns of them.
// It is called before the table's state is revised.
func (c *capture) noteSwap(ctx context.Context, t *table) error {
	former := t.state.Definition
	if former.OID == t.found.OID || !former.isPartitioned() {
		return nil
	}

	end, err := c.db.LogEnd(ctx)
	if err != nil {
		return err
	}

	if t.state.SwappedOut == nil {
		t.state.SwappedOut = map[uint32]pgdb.LSN{}
	}
	t.state.SwappedOut[former.OID] = end

	noticedAt := time.Now().UTC().Format(time.RFC3339)
	c.warn(t, tableSwapped, fmt.Sprintf(swappedWarning, noticedAt, end))
	return nil
}

// relationOfChange returns the relation of a change in the stream's present transaction.
func (c *capture) relationOfChange(oid uint32) *relation {
	r := c.relations[oid]
	if r.sentBefore != 0 && c.progress.current.Commit.LSN >= r.sentBefore {
		return &relation{message: r.message}
	}
	return r
}

// forgetSwaps drops what noteSwap has stored, once the stream is past the last comparison of the catalog.
func (c *capture) forgetSwaps() {
	for _, t := range c.captured {
		if t.state.SwappedOut != nil {
			t.state.SwappedOut = nil
			c.unstored[t] = true
		}
	}
}
