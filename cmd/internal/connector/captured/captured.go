// Package captured has what a connector that captures a table stores about it, so that another connector can
// rebuild the table from its topic. The records themselves stay as their consumers know them.
//
// All rests on the records' timestamps, which come from a [Clock]. They order the records of a key across
// partitions, say which [Layout] a record has, and which records are obsolete.
package captured

import (
	"fmt"
	"time"
)

// Clock is a record's timestamp, in milliseconds since 1970. It follows the real time, but never goes back.
type Clock int64

// Stamp returns the timestamp of the next record.
func (c *Clock) Stamp(now time.Time) time.Time {
	*c = max(*c, ClockOf(now))
	return c.Time()
}

// Tick returns a time that is after all records so far, and not after any later one.
func (c *Clock) Tick(now time.Time) Clock {
	*c = max(*c+1, ClockOf(now))
	return *c
}

// ClockOf cuts a time to milliseconds.
func ClockOf(t time.Time) Clock { return Clock(t.UnixMilli()) }

// Time is the reverse of [ClockOf].
func (c Clock) Time() time.Time { return time.UnixMilli(int64(c)).UTC() }

// Ref names a captured table. The zero value is none.
type Ref struct{ Connector, Table string }

// The keys in the capturing connector's position topic. Their values are JSON.
const (
	// PositionKey has the [Clock] in the field "clock". It ends each transaction that has records.
	PositionKey = "position"
	// TablePrefix and a table's name have its [Description] in the field "description".
	TablePrefix = "table "
	// LayoutPrefix begins the key of each [Layout].
	LayoutPrefix = "layout "
)

// Layout has the columns of a table's records from a time on.
type Layout struct {
	Table   string   `json:"table"`
	Since   Clock    `json:"since"`
	Columns []Column `json:"columns"`
}

// Key returns that of its record.
func (l Layout) Key() string { return fmt.Sprintf("%s%d", LayoutPrefix, l.Since) }

// Description says how a table follows from its topic: it has the last record of each key, unless that is a
// tombstone or obsolete.
type Description struct {
	// Columns are those that the table has now.
	Columns []Column `json:"columns"`
	// ObsoleteBefore is the time of the last TRUNCATE, or the start of the last snapshot that has ended.
	ObsoleteBefore Clock `json:"obsolete_before,omitempty"`
	// NeedsSnapshot says that rows are still to be sent.
	NeedsSnapshot bool `json:"needs_snapshot,omitempty"`
	// Mismatch is the first that no snapshot has repaired.
	Mismatch Mismatch `json:"mismatch,omitzero"`
}

// Mismatch is a reason why a table may not follow from its topic. The zero value is none.
type Mismatch struct {
	NoticedAt Clock `json:"noticed_at"`
	// Reason follows the table's name in a sentence.
	Reason string `json:"reason"`
}

// Column is a field of a table's rows.
type Column struct {
	Name string `json:"name"`
	Type
	// Placeholder is the JSON that stands for a value which an update has not changed, if the type has one.
	Placeholder string `json:"placeholder,omitempty"`
}

// IsLike reports whether two columns have the same name, and values of the same form.
func (c Column) IsLike(other Column) bool {
	return c.Name == other.Name && c.Kind == other.Kind && c.Scale == other.Scale
}

// Type says what a field's JSON means.
type Type struct {
	Kind Kind `json:"kind"`
	// Precision and Scale are those of a Decimal.
	Precision int `json:"precision,omitempty"`
	Scale     int `json:"scale,omitempty"`
}

// Kind is a form of JSON values. A reader takes one that it does not know for JSON.
type Kind string

// The kinds. docs/postgres-types.md has their forms.
const (
	Boolean         Kind = "boolean"
	Long            Kind = "long"
	Double          Kind = "double"
	Decimal         Kind = "decimal"
	String          Kind = "string"
	Base64          Kind = "base64"
	Date            Kind = "date"
	TimeMillis      Kind = "time(3)"
	TimeMicros      Kind = "time(6)"
	TimestampMillis Kind = "timestamp(3)"
	TimestampMicros Kind = "timestamp(6)"
	TimestampTZ     Kind = "timestamptz"
	Interval        Kind = "interval"
	JSON            Kind = "json"
)

// MaxPrecision is the most digits that a Decimal has. Larger numbers are a String.
const MaxPrecision = 38
