// Package columns describes the columns of an Iceberg table: their types, their field ids, and the JSON
// that the table's metadata has for them.
package columns

import (
	"fmt"
	"slices"
)

// Kind is a type's name in Iceberg's specification.
type Kind string

// The kinds that the connector writes.
const (
	Boolean     Kind = "boolean"
	Int         Kind = "int"
	Long        Kind = "long"
	Float       Kind = "float"
	Double      Kind = "double"
	Decimal     Kind = "decimal"
	String      Kind = "string"
	Binary      Kind = "binary"
	Date        Kind = "date"
	Timestamp   Kind = "timestamp"
	TimestampTZ Kind = "timestamptz"
	Struct      Kind = "struct"
	List        Kind = "list"
	Map         Kind = "map"
)

// The names of the fields within a list and a map.
const (
	ElementName = "element"
	KeyName     = "key"
	ValueName   = "value"
)

// TimestampName is the column whose UTC day partitions every table.
const TimestampName = "kafka_timestamp"

// The columns by which an erasure finds its rows, and the one that a bad row fills.
const (
	PartitionName = "kafka_partition"
	OffsetName    = "kafka_offset"
	RecordKeyName = "kafka_key"
	ErrorName     = "kafka_error"
)

// Type is the type of a field.
type Type struct {
	Kind Kind
	// Precision and Scale are those of a Decimal.
	Precision, Scale int
	// Fields are the members of a Struct, the element of a List, or the key and the value of a Map.
	Fields []Field
}

// Field is a column, or a part of one. Readers find it in a data file by its ID.
type Field struct {
	ID       int    `json:"id"`
	Name     string `json:"name"`
	Required bool   `json:"required"`
	Type     Type   `json:"type"`
	Doc      string `json:"doc,omitempty"`
}

// Schema is the columns of a table. It is never changed: evolution makes a new one, which has every field
// of the old.
type Schema struct {
	Fields []Field
}

// IsNested reports whether a type has fields.
func (t Type) IsNested() bool { return t.Kind == Struct || t.Kind == List || t.Kind == Map }

// String returns the type's name, without its fields.
func (t Type) String() string {
	if t.Kind == Decimal {
		return fmt.Sprintf("decimal(%d,%d)", t.Precision, t.Scale)
	}
	return string(t.Kind)
}

// Column returns the top-level field of a name.
func (s *Schema) Column(name string) (field Field, found bool) {
	index := slices.IndexFunc(s.Fields, func(f Field) bool { return f.Name == name })
	if index < 0 {
		return Field{}, false
	}
	return s.Fields[index], true
}

// LastID returns the highest field id.
func (s *Schema) LastID() int { return lastID(s.Fields) }

func lastID(fields []Field) (last int) {
	for _, field := range fields {
		last = max(last, field.ID, lastID(field.Type.Fields))
	}
	return last
}

// Equal reports whether two schemas have the same fields in the same order.
func (s *Schema) Equal(other *Schema) bool {
	return slices.EqualFunc(s.Fields, other.Fields, equalFields)
}

func equalFields(a, b Field) bool {
	if a.ID != b.ID || a.Name != b.Name || a.Required != b.Required || a.Doc != b.Doc {
		return false
	}
	return a.Type.String() == b.Type.String() && slices.EqualFunc(a.Type.Fields, b.Type.Fields, equalFields)
}
