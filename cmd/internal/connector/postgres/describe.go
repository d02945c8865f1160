package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector/captured"
)

// This file keeps the tables' descriptions up to date. description.go has the rules.

// Captures implements [connector.Capturer].
func (s *source) Captures() map[string]captured.Ref {
	tables := map[string]captured.Ref{}
	for _, name := range s.tables {
		tables[s.topicOf(name)] = captured.Ref{Connector: s.name, Table: name.String()}
	}
	return tables
}

// brokerTime is what the brokers' time was at some moment of this process.
type brokerTime struct{ was, at time.Time }

// tick returns a time that parts the records so far from all later ones.
//
// It goes by the brokers' time. A tick is stored without their check of timestamps, and one from a machine whose
// clock was a day ahead would make them refuse all records for that day.
func (c *capture) tick() captured.Clock {
	now := c.brokerTime.was.Add(time.Since(c.brokerTime.at))
	return c.progress.position.Clock.Tick(now)
}

// describePartition notes that a table's topic gets a change of one of its partitions.
func (c *capture) describePartition(t *table, oid uint32) {
	d := &t.state.Description
	_, isKnown := t.state.Definition.Parts[oid]

	if !isKnown && !slices.Contains(d.NewParts, oid) {
		d.NewParts = append(d.NewParts, oid)
		c.unstored[t] = true
	}
}

// describeColumns gives a table's description the columns of the catalog. It is called before the state is revised.
func (c *capture) describeColumns(ctx context.Context, t *table) error {
	present, err := c.newLayout(ctx, t, t.found.StreamedColumns(), nil)
	if err != nil {
		return err
	}

	d := &t.state.Description
	if d.LastNumber == 0 && t.state.Definition.OID != 0 {
		d.noteMismatch("was captured by an earlier release, which kept no account of TRUNCATE and migrations", time.Now())
	}

	d.compareParts(t.found, time.Now())
	d.compare(present.encoder.Columns(), t.found, time.Now())
	c.unstored[t] = true
	return nil
}

// describeLayout stores the columns of the next record, unless its table's last one had the same.
func (c *capture) describeLayout(ctx context.Context, l *layout) {
	t := l.table
	d := &t.state.Description
	if d.LastLayout == l.hash {
		return
	}

	stored := captured.Layout{Table: t.state.Name.String(), Since: c.tick(), Columns: l.encoder.Columns()}
	c.produce(ctx, storedRecord(c.positionTopic(), stored.Key(), stored))

	d.LastLayout = l.hash
	d.Uncompared = append(d.Uncompared, stored.Columns)
	c.unstored[t] = true
}

// describeAmbiguous notes a mismatch if the last record has a value that readers take for an unchanged one.
func (c *capture) describeAmbiguous(l *layout) {
	column := l.encoder.TakeAmbiguous()
	if column == "" {
		return
	}

	reason := fmt.Sprintf("has had the placeholder __debezium_unavailable_value as a value of %q, so first correct that row", column)
	l.table.state.Description.noteMismatch(reason, time.Now())
	c.unstored[l.table] = true
}

// describeSnapshots notes the start of those that have sent nothing yet. The stream has caught up, so no later
// record is from before the migration that a snapshot is to repair.
func (c *capture) describeSnapshots() {
	for _, t := range c.captured {
		if c.readsRows(t.state) && t.state.Cursor == nil {
			t.state.Description.beginSnapshot(c.tick())
			c.unstored[t] = true
		}
	}
}
