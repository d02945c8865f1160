package datafile_test

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
)

// object is a value of a struct, by field id. A list or a map is a []object of its entries. Whatever
// their width, integers are int64, floats float64 and decimals *big.Int, so that a value is the same
// under every later schema.
type object map[int]any

// generator makes random schemas and rows.
type generator struct {
	*rand.Rand
	lastID int
}

func newGenerator(seed int) *generator {
	return &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) field(name string, t columns.Type) columns.Field {
	g.lastID++
	return columns.Field{ID: g.lastID, Name: name, Type: t, Required: g.IntN(4) == 0}
}

func (g *generator) member(depth int) columns.Field {
	field := g.field(pick(g, "f", "a b", "a.b", "a,b", "größe", "名", "1", "😀"), g.anyType(depth))
	field.Name += fmt.Sprint(field.ID)
	return field
}

func (g *generator) members(depth int) (fields []columns.Field) {
	for range 1 + g.IntN(2+depth) {
		fields = append(fields, g.member(depth))
	}
	return fields
}

func (g *generator) anyType(depth int) columns.Type {
	if depth == 0 || g.IntN(2) == 0 {
		return g.primitiveType()
	}

	t := columns.Type{Kind: pick(g, columns.Struct, columns.Struct, columns.List, columns.Map)}
	switch t.Kind {
	case columns.Struct:
		t.Fields = g.members(depth - 1)
	case columns.List:
		t.Fields = []columns.Field{g.field(columns.ElementName, g.anyType(depth-1))}
	case columns.Map:
		key := g.field(columns.KeyName, columns.Type{Kind: columns.Int})
		key.Required = true
		t.Fields = []columns.Field{key, g.field(columns.ValueName, g.anyType(depth-1))}
	}
	return t
}

func (g *generator) primitiveType() columns.Type {
	if g.IntN(6) == 0 {
		return columns.Type{Kind: columns.Decimal, Precision: 1 + g.IntN(38), Scale: g.IntN(2)}
	}
	return columns.Type{Kind: pick(g, columns.Boolean, columns.Int, columns.Long, columns.Float, columns.Double,
		columns.String, columns.Binary, columns.Date, columns.Timestamp, columns.TimestampTZ)}
}

// evolve adds and widens some fields at every depth.
func (g *generator) evolve(t columns.Type) columns.Type {
	t.Fields = slices.Clone(t.Fields)
	for i := range t.Fields {
		t.Fields[i].Type = g.evolve(t.Fields[i].Type)
	}
	if g.IntN(2) == 0 {
		return t
	}

	switch t.Kind {
	case columns.Int:
		t.Kind = columns.Long
	case columns.Float:
		t.Kind = columns.Double
	case columns.Decimal:
		t.Precision = min(38, t.Precision+g.IntN(15))
	case columns.Struct:
		added := g.member(2)
		added.Required = false
		t.Fields = slices.Insert(t.Fields, g.IntN(len(t.Fields)+1), added)
	}
	return t
}

func (g *generator) object(fields []columns.Field) object {
	o := object{}
	for _, field := range fields {
		if field.Required || g.IntN(4) > 0 {
			o[field.ID] = g.value(field.Type)
		}
	}
	return o
}

func (g *generator) value(t columns.Type) any {
	switch t.Kind {
	case columns.Struct:
		return g.object(t.Fields)
	case columns.List, columns.Map:
		return g.entries(t)
	case columns.Boolean:
		return g.IntN(2) == 0
	case columns.Int:
		return pick(g, 0, -1, math.MinInt32, math.MaxInt32, int64(g.Int32()))
	case columns.Long:
		return pick(g, 0, -1, math.MinInt64, math.MaxInt64, g.Int64())
	case columns.Float, columns.Double:
		special := pick(g, math.NaN(), math.Inf(1), math.Inf(-1), 1, -1)
		return pick(g, 0, math.Copysign(0, -1), float64(float32(g.NormFloat64())), special)
	case columns.String:
		return g.text("a", "z", "\x00", "\x7f", "é", "\ud7ff", "\uffff", "\U0010ffff")
	case columns.Binary:
		return g.text("\x00", "a", "\x80", "\xff")
	case columns.Decimal:
		digits := strings.Repeat(pick(g, "0", "1", "4", "9"), pick(g, t.Precision, 1+g.IntN(t.Precision)))
		number, _ := new(big.Int).SetString(pick(g, "", "-")+digits, 10)
		return number
	}
	return g.Int64N(60_000) - 30_000 // A date or a timestamp.
}

func (g *generator) entries(t columns.Type) []object {
	entries := make([]object, g.IntN(4))
	for i := range entries {
		entries[i] = g.object(t.Fields)
		if t.Kind == columns.Map {
			entries[i][t.Fields[0].ID] = int64(i)
		}
	}
	return entries
}

// text returns a string whose length is often near one at which bounds are cut.
func (g *generator) text(alphabet ...string) string {
	start := strings.Repeat(pick(g, alphabet...), pick(g, 0, 1, 15, 16, 64))
	return start + strings.Repeat(pick(g, alphabet...), g.IntN(3))
}

// physical returns a primitive value as a column of the type stores it.
func physical(t columns.Type, value any) datafile.Value {
	switch t.Kind {
	case columns.Int, columns.Date:
		return datafile.Int32Value(int32(value.(int64)))
	case columns.Float:
		return datafile.FloatValue(float32(value.(float64)))
	case columns.Decimal:
		return datafile.DecimalValue(t, value.(*big.Int))
	case columns.Boolean:
		return datafile.BooleanValue(value.(bool))
	case columns.Double:
		return datafile.DoubleValue(value.(float64))
	case columns.String, columns.Binary:
		return datafile.ByteArrayValue(fmt.Appendf(nil, "%s", value))
	}
	return datafile.Int64Value(value.(int64))
}

// levels is the place of a value in its row. depth counts the lists and maps above it.
type levels struct{ repetition, definition, depth int }

// shred returns an object as a row for a Writer.
func shred(schema *columns.Schema, o object) (row datafile.Row) {
	shredFields(&row, schema.Fields, o, levels{}, 0)
	slices.SortStableFunc(row, func(a, b datafile.Cell) int { return int(a.Column - b.Column) })
	return row
}

// shredFields adds the values of fields that start at a column, and returns the column after them.
func shredFields(row *datafile.Row, fields []columns.Field, o object, parent levels, column int) int {
	for _, field := range fields {
		at := parent
		if o[field.ID] != nil && !field.Required {
			at.definition++
		}
		column = shredValue(row, field.Type, o[field.ID], at, column)
	}
	return column
}

func shredValue(row *datafile.Row, t columns.Type, value any, at levels, column int) (next int) {
	if !t.IsNested() {
		stored := datafile.NullValue()
		if value != nil {
			stored = physical(t, value)
		}
		*row = append(*row, stored.At(at.repetition, at.definition, column))
		return column + 1
	}

	entries, _ := value.([]object)
	if len(entries) == 0 {
		// This is a struct, or else every column below gets a null.
		members, _ := value.(object)
		return shredFields(row, t.Fields, members, at, column)
	}

	at.definition++
	at.depth++
	for _, entry := range entries {
		next = shredFields(row, t.Fields, entry, at, column)
		at.repetition = at.depth
	}
	return next
}

// asRead returns a value as datafiletest.Rows should give it.
func asRead(t columns.Type, value any) any {
	if value == nil {
		return nil
	}

	switch t.Kind {
	case columns.Struct:
		members := map[string]any{}
		for _, field := range t.Fields {
			members[field.Name] = asRead(field.Type, value.(object)[field.ID])
		}
		return members
	case columns.List:
		list := []any{}
		for _, entry := range value.([]object) {
			list = append(list, asRead(t.Fields[0].Type, entry[t.Fields[0].ID]))
		}
		return list
	case columns.Map:
		pairs := map[string]any{}
		for key, entry := range value.([]object) {
			pairs[fmt.Sprint(key)] = asRead(t.Fields[1].Type, entry[t.Fields[1].ID])
		}
		return pairs
	case columns.String, columns.Boolean, columns.Double:
		return value
	}

	stored := physical(t, value)
	switch stored.Type {
	case format.Int32:
		return int32(stored.Bits)
	case format.Int64:
		return int64(stored.Bits)
	case format.Float:
		return float32(value.(float64))
	}
	return append([]byte{}, stored.Bytes...)
}
