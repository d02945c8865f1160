package connectorstatus

import (
	"cmp"
	"fmt"
	"strings"
)

// A stored report of a PostgreSQL or an Iceberg connector may have no resource and no figures, and that of a
// stopped connector stays for good. So readers know those of these two types. Another type has no place here.

// PostgresType is the type of the connectors that have a position topic and a slot.
const PostgresType = "postgres"

// SlotName returns the name of a connector's replication slot in PostgreSQL, and of its publication.
func SlotName(connector string) string { return "millrace_" + strings.ReplaceAll(connector, "-", "_") }

// RetainedBytes is the gauge of the WAL that PostgreSQL keeps for a connector's slot.
const RetainedBytes = "slot_retained_bytes"

// IcebergType is the type of the connectors that write a table, which has their position.
const IcebergType = "iceberg"

// The gauges of a connector's table.
const (
	TableRows    = "table_rows"
	TableFiles   = "table_files"
	TableBadRows = "table_bad_rows"
)

// MuchWAL is the value of [RetainedBytes] from which on that is a problem.
const MuchWAL int64 = 5e9

// Slot returns the resource of a PostgreSQL connector.
func Slot(connector string) Resource {
	slot := SlotName(connector)
	return Resource{
		Kind: "slot",
		Name: slot,
		Cost: "retains all new WAL",
		Cleanup: []string{
			fmt.Sprintf("SELECT pg_drop_replication_slot('%s');", slot),
			fmt.Sprintf("DROP PUBLICATION IF EXISTS %s;", slot),
		},
	}
}

// Unreported returns the likely resource of a connector of which only the position topic is left.
func Unreported(connector string) Resource { return Slot(connector) }

// SlotFigures returns the figures of a PostgreSQL connector.
func SlotFigures() []Figure {
	const cause = "it is behind, or a transaction has long been open in the database"
	return []Figure{{Gauge: RetainedBytes, Label: "WAL kept", IsBytes: true, Limit: MuchWAL, Cause: cause}}
}

// Table returns the resource of an Iceberg connector.
func Table(location string) Resource {
	return Resource{Kind: "table", Name: location, HoldsPosition: true}
}

// TableFigures returns the figures of an Iceberg connector.
func TableFigures() []Figure {
	return []Figure{
		{Gauge: TableRows, Label: "Rows"},
		{Gauge: TableBadRows, Label: "Bad rows", Hint: "select them with: kafka_error IS NOT NULL"},
		{Gauge: TableFiles, Label: "Data files"},
	}
}

// upgrade adds the resource and the figures to a report that lacks them.
func (r *Report) upgrade() {
	switch r.Type {
	case PostgresType:
		r.Resource = Slot(r.Connector)
		r.Figures = SlotFigures()
	case IcebergType:
		r.Resource = Table(cmp.Or(r.Resource.Name, r.PositionIn))
		r.Figures = TableFigures()
	}
}
