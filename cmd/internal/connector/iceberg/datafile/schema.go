package datafile

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
)

// NameKey returns the key under which a footer has the name of a field, if Parquet's schema has an
// escaped one.
func NameKey(fieldID int) string { return "millrace.name." + strconv.Itoa(fieldID) }

// layout is a table's schema in Parquet's terms.
type layout struct {
	elements      []format.SchemaElement // the tree, depth first
	originalNames []format.KeyValue      // by NameKey
	leaves        []leaf
}

func newLayout(schema *columns.Schema) (l layout, err error) {
	root := format.SchemaElement{Name: "table", NumChildren: thrift.New(int32(len(schema.Fields)))}
	l.elements = append(l.elements, root)
	l.addFields(schema.Fields)

	l.leaves, err = findLeaves(l.elements)
	return l, err
}

// addFields adds the members of a struct outside lists and maps, under escaped names that differ in
// more than case.
func (l *layout) addFields(fields []columns.Field) {
	taken := make(map[string]bool, len(fields))
	for _, field := range fields {
		taken[strings.ToLower(field.Name)] = true
	}

	for _, field := range fields {
		name := escapeName(field.Name)
		if name != field.Name {
			// Beside "a b" there may be a field that is really called "a_x20b".
			for taken[strings.ToLower(name)] {
				name += "_"
			}
			taken[strings.ToLower(name)] = true
			l.originalNames = append(l.originalNames, format.KeyValue{Key: NameKey(field.ID), Value: field.Name})
		}

		l.addElement(name, field)
		if field.Type.Kind == columns.Struct {
			l.addFields(field.Type.Fields)
		} else {
			l.addRepeatedFields(field.Type.Fields)
		}
	}
}

// addRepeatedFields adds what lies within a list or a map. These names are not escaped: in a list of
// lists PyIceberg matches a struct's members by name, and would read nulls.
func (l *layout) addRepeatedFields(fields []columns.Field) {
	for _, field := range fields {
		l.addElement(field.Name, field)
		l.addRepeatedFields(field.Type.Fields)
	}
}

// addElement adds a field without the fields below it.
func (l *layout) addElement(name string, field columns.Field) {
	element := elementOf(field.Type)
	element.Name = name
	element.FieldID = int32(field.ID)
	element.RepetitionType = thrift.New(format.Optional)
	if field.Required {
		element.RepetitionType = thrift.New(format.Required)
	}
	l.elements = append(l.elements, element)

	switch field.Type.Kind {
	case columns.List:
		l.elements = append(l.elements, repeatedGroup("list", 1))
	case columns.Map:
		l.elements = append(l.elements, repeatedGroup("key_value", 2))
	}
}

func repeatedGroup(name string, children int32) format.SchemaElement {
	return format.SchemaElement{Name: name, RepetitionType: thrift.New(format.Repeated), NumChildren: thrift.New(children)}
}

// escapeName spells a name as Iceberg's own libraries do in Parquet files: "a.b" is "a_x2Eb".
// Readers find a field by its id, but some then take a dot in its name for a path.
func escapeName(name string) string {
	var escaped strings.Builder
	for i, r := range name {
		switch {
		case unicode.IsDigit(r) && i == 0:
			fmt.Fprintf(&escaped, "_%c", r)
		case unicode.IsDigit(r) || unicode.IsLetter(r) || r == '_':
			escaped.WriteRune(r)
		default:
			fmt.Fprintf(&escaped, "_x%X", r)
		}
	}
	return escaped.String()
}

var physicalTypes = map[columns.Kind]format.Type{
	columns.Boolean:     format.Boolean,
	columns.Int:         format.Int32,
	columns.Long:        format.Int64,
	columns.Float:       format.Float,
	columns.Double:      format.Double,
	columns.String:      format.ByteArray,
	columns.Binary:      format.ByteArray,
	columns.Date:        format.Int32,
	columns.Timestamp:   format.Int64,
	columns.TimestampTZ: format.Int64,
}

// elementOf returns Parquet's form of a type, with both the new and the old kind of annotation.
func elementOf(t columns.Type) (element format.SchemaElement) {
	annotate := func(logical format.LogicalTypeValue, converted deprecated.ConvertedType) {
		element.LogicalType.Value = logical
		element.ConvertedType = thrift.New(converted)
	}
	if physical, found := physicalTypes[t.Kind]; found {
		element.Type = thrift.New(physical)
	}

	switch t.Kind {
	case columns.String:
		annotate(&format.StringType{}, deprecated.UTF8)

	case columns.Date:
		annotate(&format.DateType{}, deprecated.Date)

	case columns.Timestamp, columns.TimestampTZ:
		unit := format.TimeUnit{Value: &format.MicroSeconds{}}
		annotate(&format.TimestampType{IsAdjustedToUTC: t.Kind == columns.TimestampTZ, Unit: unit}, deprecated.TimestampMicros)

	case columns.Decimal:
		annotate(&format.DecimalType{Precision: int32(t.Precision), Scale: int32(t.Scale)}, deprecated.Decimal)
		element.Precision = thrift.New(int32(t.Precision))
		element.Scale = thrift.New(int32(t.Scale))
		element.Type = thrift.New(decimalType(t.Precision))
		if element.Type.V == format.FixedLenByteArray {
			element.TypeLength = thrift.New(int32(decimalBytes(t.Precision)))
		}

	case columns.Struct:
		element.NumChildren = thrift.New(int32(len(t.Fields)))

	case columns.List:
		annotate(&format.ListType{}, deprecated.List)
		element.NumChildren = thrift.New(int32(1))

	case columns.Map:
		annotate(&format.MapType{}, deprecated.Map)
		element.NumChildren = thrift.New(int32(1))
	}
	return element
}
