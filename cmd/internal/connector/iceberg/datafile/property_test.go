package datafile_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"flag"
	"fmt"
	"math"
	"math/big"
	"slices"
	"testing"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile/datafiletest"
)

var seeds = flag.Int("seeds", 60, "the number of random schemas")

// file is a finished data file, and the rows that it should have.
type file struct {
	schema *columns.Schema
	rows   []object
	data   []byte
	stats  datafile.Stats
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// build merges the earlier files into a new one, and then adds rows.
func build(t testing.TB, schema *columns.Schema, earlier []file, rows ...object) file {
	t.Helper()
	return buildWith(t, datafile.NewWriter(schema), schema, earlier, rows)
}

func buildWith(t testing.TB, w *datafile.Writer, schema *columns.Schema, earlier []file, rows []object) file {
	t.Helper()

	var all []object
	for _, f := range earlier {
		must(t, w.AppendFile(t.Context(), f.data))
		all = append(all, f.rows...)
	}
	for _, row := range rows {
		must(t, w.Write(shred(schema, row)))
	}

	estimate := w.Size()
	data, stats, err := w.Finish()
	must(t, err)
	if estimate < int64(len(data)) {
		t.Errorf("Size was %d for a file of %d bytes", estimate, len(data))
	}
	return file{schema: schema, rows: append(all, rows...), data: data, stats: stats}
}

func footerOf(t testing.TB, data []byte) *format.FileMetaData {
	t.Helper()
	opened, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)))
	must(t, err)
	return opened.Metadata()
}

// randomFiles returns files of an evolving schema, each of which includes those before it.
func randomFiles(t testing.TB, seed int) (files []file) {
	g := newGenerator(seed)
	root := columns.Type{Kind: columns.Struct, Fields: g.members(4)}

	for range 3 {
		rows := make([]object, pick(g, 1, 2, 5, 40))
		for i := range rows {
			rows[i] = g.object(root.Fields)
		}

		schema := &columns.Schema{Fields: root.Fields}
		w := datafile.NewWriter(schema)
		w.SetPageBytes(pick(g, 30, 300, 100_000))
		files = append(files, buildWith(t, w, schema, files, rows))
		root = g.evolve(root)
	}
	return files
}

func TestRandomSchemasKeepTheirRowsWithinTheirBounds(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			for _, f := range randomFiles(t, seed) {
				checkRows(t, f)
				checkStatistics(t, f)
			}
		})
	}
}

func checkRows(t *testing.T, f file) {
	t.Helper()

	read := datafiletest.Rows(t, f.data)
	if len(read) != len(f.rows) || f.stats.Rows != int64(len(f.rows)) {
		t.Fatalf("read %d rows, and Stats has %d; want %d", len(read), f.stats.Rows, len(f.rows))
	}

	// In print NaN equals NaN, and -0 differs from 0.
	root := columns.Type{Kind: columns.Struct, Fields: f.schema.Fields}
	for i, row := range f.rows {
		got := fmt.Sprintf("%#v", read[i])
		want := fmt.Sprintf("%#v", asRead(root, row))
		if got != want {
			t.Fatalf("row %d is\n%s\nwant\n%s", i, got, want)
		}
	}
}

// flatColumn is a column outside lists and maps.
type flatColumn struct {
	columns.Type
	values []any // without the nulls
}

func collectFlat(byID map[int]flatColumn, fields []columns.Field, rows []object) {
	for _, field := range fields {
		var values []any
		var structs []object
		for _, row := range rows {
			switch value := row[field.ID].(type) {
			case nil:
			case object:
				structs = append(structs, value)
			default:
				values = append(values, value)
			}
		}

		if field.Type.Kind == columns.Struct {
			collectFlat(byID, field.Type.Fields, structs)
		} else if !field.Type.IsNested() {
			byID[field.ID] = flatColumn{Type: field.Type, values: values}
		}
	}
}

// checkStatistics holds Stats and the footer of a file of one row group against its rows.
func checkStatistics(t *testing.T, f file) {
	flat := map[int]flatColumn{}
	collectFlat(flat, f.schema.Fields, f.rows)
	if want := min(len(flat), 100); len(f.stats.Columns) != want {
		t.Fatalf("Stats has %d columns; want %d", len(f.stats.Columns), want)
	}

	for _, stats := range f.stats.Columns {
		column := flat[stats.ID]
		if stats.Values != f.stats.Rows || stats.Values-stats.Nulls != int64(len(column.values)) {
			t.Errorf("%+v; want %d of %d values not null", stats, len(column.values), f.stats.Rows)
		}
		column.checkBounds(t, stats.Lower, stats.Upper)
	}

	footer := footerOf(t, f.data)
	leaves := slices.DeleteFunc(footer.Schema, func(e format.SchemaElement) bool { return !e.Type.Valid })
	for i, leaf := range leaves {
		stats := footer.RowGroups[0].Columns[i].MetaData.Statistics
		column, isFlat := flat[int(leaf.FieldID)]
		if isFlat && f.stats.Rows-stats.NullCount != int64(len(column.values)) {
			t.Errorf("%s has %+v; want %d of %d values not null", leaf.Name, stats, len(column.values), f.stats.Rows)
		}

		if column.Kind == columns.Decimal && leaf.Type.V != format.FixedLenByteArray {
			// The footer has short decimals in little-endian order.
			slices.Reverse(stats.MinValue)
			slices.Reverse(stats.MaxValue)
		}
		column.checkBounds(t, stats.MinValue, stats.MaxValue)
	}
}

func (c flatColumn) checkBounds(t *testing.T, lower, upper []byte) {
	t.Helper()
	if lower == nil && upper == nil {
		return
	}

	if len(c.values) == 0 {
		t.Fatalf("bounds %x and %x for only nulls, or within a list", lower, upper)
	}
	if c.Kind == columns.String && !(utf8.Valid(lower) && utf8.Valid(upper)) {
		t.Fatalf("bounds %q and %q are not UTF-8", lower, upper)
	}
	for _, value := range c.values {
		if compareToBound(value, lower) < 0 || compareToBound(value, upper) > 0 {
			t.Fatalf("the %s %#v is outside the bounds %x and %x", c.Type, value, lower, upper)
		}
	}
}

// compareToBound orders a value and a bound in Iceberg's form. A NaN is below every bound.
func compareToBound(value any, bound []byte) int {
	switch value := value.(type) {
	case string:
		return cmp.Compare(value, string(bound))
	case *big.Int:
		return value.Cmp(signed(bound))
	case int64:
		reversed := slices.Clone(bound)
		slices.Reverse(reversed)
		return big.NewInt(value).Cmp(signed(reversed))
	case float64:
		limit := float64(math.Float32frombits(binary.LittleEndian.Uint32(bound)))
		if len(bound) == 8 {
			limit = math.Float64frombits(binary.LittleEndian.Uint64(bound))
		}
		bySign := cmp.Compare(math.Copysign(1, value), math.Copysign(1, limit))
		return cmp.Or(cmp.Compare(value, limit), bySign)
	}
	return bytes.Compare(parquet.ValueOf(value).Bytes(), bound)
}

// signed reads big-endian two's complement.
func signed(data []byte) *big.Int {
	number := big.NewInt(int64(int8(data[0])))
	for _, b := range data[1:] {
		number.Lsh(number, 8)
		number.Add(number, big.NewInt(int64(b)))
	}
	return number
}
