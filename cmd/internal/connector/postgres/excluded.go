package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgjson"
	"github.com/millrace/millrace/internal/timeutil"
)

// The stream knows columns only by name, and an excluded one may have been renamed. So a table with excluded
// columns sends only those that the catalog shows to be others.

var errNotVisible = errors.New("a transaction has been streamed, and is not visible yet; it may wait for a synchronous standby")

// checkExcluded fails unless each excluded name is that of a column outside the key.
func checkExcluded(t pgdb.Table) error {
	for _, name := range t.Excluded {
		if !slices.ContainsFunc(t.Columns, func(c pgdb.Column) bool { return c.Name == name }) {
			return fmt.Errorf("%s has no column %q; correct its name in exclude_columns, or remove it there if it was dropped", t.Name, name)
		}
		if slices.Contains(t.KeyNames(), name) {
			return fmt.Errorf("the column %q is in the key of %s, which each record has; remove it from exclude_columns", name, t.Name)
		}
	}
	return nil
}

// checkNotRenamed fails if an excluded column would be sent under a new name.
func checkNotRenamed(was definition, t pgdb.Table) error {
	for _, c := range t.Columns {
		former := was.Excluded[c.Number]
		if was.OID == t.OID && t.Sends(c) && slices.Contains(t.Excluded, former) {
			return fmt.Errorf("the excluded column %q of %s is now called %q; add that to exclude_columns", former, t.Name, c.Name)
		}
	}
	return nil
}

// sentColumns returns the indexes of a relation's columns that its records have.
func (c *capture) sentColumns(ctx context.Context, r *relation) (sent []int, err error) {
	t := r.table
	excluded := c.excluded[t.state.Name]

	var allowed map[string]int
	if len(excluded) > 0 {
		allowed, err = c.allowedColumns(ctx, t)
		if err != nil {
			return nil, err
		}
	}

	for i, column := range r.message.Columns {
		switch {
		case len(excluded) == 0, allowed[column.Name] != 0:
			sent = append(sent, i)
		case !slices.Contains(excluded, column.Name):
			c.warn(t, otherColumns, fmt.Sprintf("has changes without its former column %q, which may have been an excluded one", column.Name)+suggestBackfill)
		}
	}
	return sent, nil
}

// allowedColumns returns the numbers of a table's columns that are not excluded, by their present names.
func (c *capture) allowedColumns(ctx context.Context, t *table) (map[string]int, error) {
	if err := c.awaitOwnTransaction(ctx); err != nil {
		return nil, err
	}

	found, err := c.db.Tables(ctx, t.state.Name)
	if err != nil {
		return nil, err
	}

	present := found[0]
	problem := cmp.Or(checkKind(c.db.Server, present), checkNotRenamed(t.state.Definition, present), checkExcluded(present))
	return definitionOf(present).Sent, problem
}

// awaitOwnTransaction waits until queries see the transaction that the stream is in.
func (c *capture) awaitOwnTransaction(ctx context.Context) error {
	giveUpAt := time.Now().Add(c.tuning.snapshotPause)
	for time.Now().Before(giveUpAt) {
		visibility, err := c.db.Visibility(ctx)
		if err != nil || visibility.HasEnded(c.transaction.id) {
			return err
		}
		timeutil.Sleep(ctx, visibilityInterval)
	}
	return connector.Transient(errNotVisible)
}

// keepColumns reduces a row, which may be nil, to some of its columns.
func keepColumns(row pgjson.Row, sent []int) pgjson.Row {
	if row == nil || len(row) == len(sent) {
		return row
	}

	for to, from := range sent {
		row[to] = row[from]
	}
	return row[:len(sent)]
}
