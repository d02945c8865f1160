// Package datafiletest reads data files in tests. It uses parquet-go's reader, and none of the code
// with which package datafile reads.
package datafiletest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
)

// Rows returns the rows of a file, by column name. A value is nil, bool, int32, int64, float32,
// float64, string, []byte, []any or map[string]any. Dates, timestamps and decimals are as the file
// stores them, and the keys of a map are as fmt.Sprint gives them.
func Rows(t testing.TB, data []byte) []map[string]any {
	t.Helper()

	file, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		t.Fatalf("opening the data file: %v", err)
	}
	r := reader{t: t, file: file, elements: file.Metadata().Schema}
	root := r.readField(&field{})

	var rows []map[string]any
	for range file.NumRows() {
		rows = append(rows, r.members(root, 0))
	}
	for i, values := range r.columns {
		if len(values) > 0 {
			t.Fatalf("column %d has %d values after the last row", i, len(values))
		}
	}
	return rows
}

// reader assembles rows from columns.
type reader struct {
	t        testing.TB
	file     *parquet.File
	elements []format.SchemaElement // the part of the schema that is not yet read
	columns  [][]parquet.Value      // the values that are not yet in a row
}

// field is a node of the file's schema, with the columns from first to before end below it.
type field struct {
	name                   string
	logical                format.LogicalTypeValue
	definition, repetition int
	first, end             int
	children               []*field
}

// readField reads the next node of the schema, and the columns below it.
func (r *reader) readField(parent *field) *field {
	element := r.elements[0]
	r.elements = r.elements[1:]

	f := &field{
		name: element.Name, logical: element.LogicalType.Value,
		definition: parent.definition, repetition: parent.repetition, first: len(r.columns),
	}
	if original, found := r.file.Lookup(datafile.NameKey(int(element.FieldID))); found {
		f.name = original
	}
	if element.RepetitionType.V != format.Required {
		f.definition++
	}
	if element.RepetitionType.V == format.Repeated {
		f.repetition++
	}

	if element.Type.Valid {
		r.columns = append(r.columns, r.readColumn(f.first))
	}
	for range element.NumChildren.V {
		f.children = append(f.children, r.readField(f))
	}
	f.end = len(r.columns)
	return f
}

func (r *reader) readColumn(column int) (all []parquet.Value) {
	buffer := make([]parquet.Value, 128)
	for _, group := range r.file.RowGroups() {
		values := parquet.NewColumnChunkValueReader(group.ColumnChunks()[column])
		for {
			count, err := values.ReadValues(buffer)
			for _, value := range buffer[:count] {
				all = append(all, value.Clone())
			}
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				r.t.Fatalf("reading column %d: %v", column, err)
			}
		}
		values.Close()
	}
	return all
}

// take removes the next value of a column, which must have the given levels.
func (r *reader) take(column, repetition, definition int) parquet.Value {
	value := r.peek(column)
	if value.RepetitionLevel() != repetition || value.DefinitionLevel() != definition {
		r.t.Fatalf("column %d has %+v; want repetition %d and definition %d", column, value, repetition, definition)
	}
	r.columns[column] = r.columns[column][1:]
	return value
}

func (r *reader) peek(column int) parquet.Value {
	if len(r.columns[column]) == 0 {
		r.t.Fatalf("column %d ends before the last row", column)
	}
	return r.columns[column][0]
}

// takeAbsent removes a null from every column of a field, if the field is null or has no elements.
func (r *reader) takeAbsent(f *field, repetition int) (absent bool) {
	if r.peek(f.first).DefinitionLevel() >= f.definition {
		return false
	}
	for column := f.first; column < f.end; column++ {
		r.take(column, repetition, f.definition-1)
	}
	return true
}

func (r *reader) value(f *field, repetition int) any {
	if r.takeAbsent(f, repetition) {
		return nil
	}

	switch f.logical.(type) {
	case *format.ListType:
		list := []any{}
		for _, entry := range r.entries(f.children[0], repetition) {
			list = append(list, entry["element"])
		}
		return list

	case *format.MapType:
		pairs := map[string]any{}
		for _, entry := range r.entries(f.children[0], repetition) {
			pairs[fmt.Sprint(entry["key"])] = entry["value"]
		}
		return pairs

	case *format.StringType:
		return string(r.take(f.first, repetition, f.definition).ByteArray())
	}

	if len(f.children) > 0 {
		return r.members(f, repetition)
	}
	return primitive(r.take(f.first, repetition, f.definition))
}

func (r *reader) members(group *field, repetition int) map[string]any {
	members := make(map[string]any, len(group.children))
	for _, child := range group.children {
		members[child.name] = r.value(child, repetition)
	}
	return members
}

// entries reads the repeated group of a list or a map.
func (r *reader) entries(group *field, repetition int) []map[string]any {
	if r.takeAbsent(group, repetition) {
		return nil
	}

	entries := []map[string]any{r.members(group, repetition)}
	for len(r.columns[group.first]) > 0 && r.peek(group.first).RepetitionLevel() == group.repetition {
		entries = append(entries, r.members(group, group.repetition))
	}
	return entries
}

func primitive(value parquet.Value) any {
	switch value.Kind() {
	case parquet.Boolean:
		return value.Boolean()
	case parquet.Int32:
		return value.Int32()
	case parquet.Int64:
		return value.Int64()
	case parquet.Float:
		return value.Float()
	case parquet.Double:
		return value.Double()
	}
	return append([]byte{}, value.ByteArray()...)
}
