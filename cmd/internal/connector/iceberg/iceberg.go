// Package iceberg is the connector that keeps a topic as an Iceberg table, with one row for each committed
// record.
//
// Package source reads the records, rows converts them, datafile writes Parquet, and table commits. This
// package joins them: open.go finds the table, batch.go collects the rows of a commit, and writer.go does what
// schedule.go says. erase.go follows the topic's erasures. docs/internals/tables.md has the rules.
//
// Package columns has a table's schema, follow makes the view of a captured table, and catalog serves the
// tables over HTTP.
package iceberg

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/captured"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/rows"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

// Type returns the type iceberg.
func Type() connector.Type {
	return connector.Type{
		Name:     connectorstatus.IcebergType,
		Keys:     keys(),
		Counters: counters(),
		Gauges:   gauges(),
		Figures:  connectorstatus.TableFigures(),
		Read:     func(entry connector.Entry) connector.Connector { return &iceberg{config: readConfig(entry)} },
	}
}

// iceberg is a connector, with what it must remember from one call of Run to the next.
type iceberg struct {
	config
	// captured is the table of the topic, if the entry can follow one.
	captured captured.Ref

	// store is nil until it has been opened.
	store      store.Store
	isWritable bool
	// hasFailed says that an attempt has ended with an error, which the next may meet only at its commit.
	hasFailed bool
	// formerCleanThrough is the last order of a former topic for which no attempt needs to look at the files again.
	formerCleanThrough uint64
}

// Identity implements [connector.Connector].
func (c *iceberg) Identity() string { return c.topic + " " + c.canonicalLocation }

// Resource implements [connector.Owner].
func (c *iceberg) Resource() connector.Resource {
	return connector.Resource{Resource: connectorstatus.Table(c.canonicalLocation)}
}

// findTable fails if the connector has had a table that this copy cannot open, as without its mount.
func (c *iceberg) findTable(ctx context.Context, env *connector.Env) error {
	_, err := c.openTable(ctx, env)
	return err
}

// Topics implements [connector.TopicUser].
func (c *iceberg) Topics() connectorstatus.Topics {
	return connectorstatus.Topics{Reads: c.topic}
}

// Rights implements [connector.Connector].
func (c *iceberg) Rights() []connector.Right {
	rights := append(connector.ElectionRights(c.name), connector.OnTopic(c.topic, kmsg.ACLOperationRead))
	if c.isCaptured() {
		rights = append(rights, connector.OnTopic(connectorstatus.PositionTopic(c.captured.Connector), kmsg.ACLOperationRead))
	}
	return rights
}

// Check implements [connector.Connector].
func (c *iceberg) Check(ctx context.Context, env *connector.Env) []error {
	cluster, err := env.Connect(ctx)
	if err != nil {
		return []error{classify(err)}
	}
	defer cluster.Close()

	found, err := c.inspect(ctx, env, cluster)
	isTopicMissing := errors.As(err, new(source.MissingTopicError))
	switch {
	case isTopicMissing && c.isCaptured():
		// The other connector creates it.
	case isTopicMissing:
		// A file is often checked before it is applied.
		env.Warn(missingTopicWarning, err.Error())
	case err != nil:
		return []error{classify(err)}
	}

	if found.follower != nil && found.table == nil {
		env.Show("columns", []string{"those of " + c.captured.Table + ", and the kafka_ ones"})
	} else {
		env.Show("columns", rows.Describe(found.converter.Schema()))
	}

	forReaders := c.forReaders(found.table)
	if c.isRemote() && !strings.HasPrefix(c.location, forReaders) {
		// The cloud's readers have another scheme, or the URL has an escape such as %20, which they do not decode.
		env.Advise(fmt.Sprintf("readers must open the table as %q", forReaders))
	}
	if advice := store.AdviceForReaders(ctx, c.store); advice != "" {
		env.Advise(advice)
	}
	if c.format == formatJSON && len(c.columns) == 0 && found.follower == nil {
		env.Advise("without the key columns, each value is stored only as bytes, in kafka_value")
	}
	return nil
}

// Run implements [connector.Connector].
func (c *iceberg) Run(ctx context.Context, env *connector.Env) error {
	findTable := func(ctx context.Context) error { return c.findTable(ctx, env) }
	err := connector.WhileElected(ctx, env, findTable, func(ctx context.Context) error { return c.write(ctx, env) })
	if ctx.Err() != nil {
		return nil
	}

	c.hasFailed = true
	return classify(err)
}

// write is the work of the elected copy.
func (c *iceberg) write(ctx context.Context, env *connector.Env) error {
	cluster, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	defer cluster.Close()

	found, err := c.openForWriting(ctx, env, cluster)
	if err != nil {
		return err
	}

	w := newWriter(env, found, c.commitInterval)
	w.isKnownToWork = !c.hasFailed
	return w.run(ctx, cluster)
}

// classify marks the errors that pass by waiting.
func classify(err error) error {
	isOutage := store.IsOutage(err) || connector.IsClusterOutage(err) || errors.Is(err, rows.ErrRegistryUnavailable)
	isMissing := errors.As(err, new(source.MissingTopicError)) || errors.As(err, new(source.MissingPartitionError))

	if isOutage || isMissing || errors.Is(err, table.ErrSuperseded) {
		return connector.Transient(err)
	}
	return err
}
