// Package pgjson turns PostgreSQL's text values into the JSON that Debezium writes with Kafka
// Connect's JsonConverter, without schemas and with decimal.handling.mode=string.
//
//	table, err := pgjson.NewTable(ctx, conn, spec)
//	key := table.AppendKey(nil, row)
//	value := table.AppendEvent(nil, pgjson.Event{Op: pgjson.Create, After: row})
//
// Rows come from pgoutput or from a query in text format, on a connection with [SessionSettings].
//
// Encoding cannot fail: a value that has no form in Debezium's JSON becomes a string with
// PostgreSQL's text. docs/postgres-types.md lists the forms, and make test-postgres compares them
// with Debezium's.
package pgjson

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/millrace/millrace/cmd/internal/connector/captured"
)

// SessionSettings returns the settings under which PostgreSQL writes the text that this package
// reads.
//
// lc_monetary is not among them, because it is more than a format: it decides whether a stored 1234
// is 12.34 dollars or 1234 yen.
func SessionSettings() map[string]string {
	return map[string]string{
		"client_encoding":    "UTF8",
		"DateStyle":          "ISO, MDY",
		"TimeZone":           "UTC",
		"IntervalStyle":      "iso_8601",
		"bytea_output":       "hex",
		"extra_float_digits": "3",

		// These two decide how regclass and similar types spell a name.
		"search_path":           "pg_catalog",
		"quote_all_identifiers": "off",
	}
}

// Column describes a column as pg_attribute and pgoutput do.
type Column struct {
	Name     string
	TypeOID  uint32
	Modifier int32 // atttypmod, which is -1 if the type has none
}

// Kind says what a Value holds.
type Kind uint8

const (
	// Null is SQL's NULL.
	Null Kind = iota
	// Text is a value in PostgreSQL's text format.
	Text
	// Unchanged is a TOAST value that the stream left out.
	Unchanged
)

// Value is one column of a row.
type Value struct {
	Kind Kind
	Text []byte
}

// Row has one Value for each column of its table.
type Row []Value

// TableSpec describes a table.
type TableSpec struct {
	Connector, Database, Schema, Name string

	Columns []Column
	Key     []int // indexes of Columns, in the primary key's order
}

// Table encodes the rows of one table. It is not safe for concurrent use.
type Table struct {
	rowFields []field
	keyFields []field
	source    sourceNames
	columns   []captured.Column

	// ambiguous names the last column whose real value was equal to its placeholder.
	ambiguous string
}

// field is a member of the JSON object for a row or a key.
type field struct {
	column      int
	quotedName  string
	encode      encoder
	unavailable placeholder
}

// NewTable chooses the JSON form of each column. It uses conn for types that are not built in, and
// for the scale of money. A type that has been dropped is treated as text.
func NewTable(ctx context.Context, conn *pgx.Conn, spec TableSpec) (*Table, error) {
	return newTable(ctx, databaseCatalog{conn}, spec)
}

func newTable(ctx context.Context, types catalog, spec TableSpec) (*Table, error) {
	table := &Table{source: quoteSourceNames(spec)}

	var formats []format
	for i, column := range spec.Columns {
		format, err := resolveFormat(ctx, types, column.TypeOID, column.Modifier)
		if err != nil {
			return nil, fmt.Errorf("look up the type of column %s of %s.%s: %w", column.Name, spec.Schema, spec.Name, err)
		}

		formats = append(formats, format)
		table.columns = append(table.columns, format.describe(column.Name))
		table.rowFields = append(table.rowFields, field{
			column:      i,
			quotedName:  quote(column.Name),
			encode:      format.value,
			unavailable: format.unavailable,
		})
	}

	for _, column := range spec.Key {
		if column < 0 || column >= len(spec.Columns) {
			return nil, fmt.Errorf("the key of %s.%s has the column index %d, but the table has %d columns",
				spec.Schema, spec.Name, column, len(spec.Columns))
		}

		keyField := table.rowFields[column]
		keyField.encode = formats[column].key
		table.keyFields = append(table.keyFields, keyField)
	}

	return table, nil
}

// AppendKey appends the row's primary key as a JSON object. Different primary keys give different
// objects, provided that the caller has filled in key columns that were Unchanged.
func (t *Table) AppendKey(dst []byte, row Row) []byte {
	return t.appendObject(dst, t.keyFields, row)
}

// AppendRow appends the row as a JSON object, or null if the row is nil.
func (t *Table) AppendRow(dst []byte, row Row) []byte {
	if row == nil {
		return append(dst, "null"...)
	}
	return t.appendObject(dst, t.rowFields, row)
}

// TakeAmbiguous names a column that has had its placeholder as a real value since the last call, if one has.
func (t *Table) TakeAmbiguous() string {
	name := t.ambiguous
	t.ambiguous = ""
	return name
}

func (t *Table) appendObject(dst []byte, fields []field, row Row) []byte {
	dst = append(dst, '{')
	for i := range fields {
		field := &fields[i]
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, field.quotedName...)
		dst = append(dst, ':')

		switch value := row[field.column]; value.Kind {
		case Text:
			start := len(dst)
			dst = appendValue(dst, field.encode, value.Text)
			if string(dst[start:]) == string(field.unavailable) {
				t.ambiguous = t.columns[field.column].Name
			}
		case Unchanged:
			dst = append(dst, field.unavailable...)
		default:
			dst = append(dst, "null"...)
		}
	}
	return append(dst, '}')
}
