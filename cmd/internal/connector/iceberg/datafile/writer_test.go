package datafile_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
)

func of(kind columns.Kind) columns.Type { return columns.Type{Kind: kind} }

func decimal(precision, scale int) columns.Type {
	return columns.Type{Kind: columns.Decimal, Precision: precision, Scale: scale}
}

// schemaOf returns optional columns c1, c2 and so on, with those numbers as their ids.
func schemaOf(types ...columns.Type) *columns.Schema {
	schema := &columns.Schema{}
	for i, t := range types {
		schema.Fields = append(schema.Fields, columns.Field{ID: i + 1, Name: fmt.Sprint("c", i+1), Type: t})
	}
	return schema
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("the error is %v; want %q", err, text)
	}
}

func TestTypesFollowIcebergsSpecification(t *testing.T) {
	for want, column := range map[string]columns.Type{
		"INT32 DATE":        of(columns.Date),
		"BYTE_ARRAY STRING": of(columns.String),
		"BYTE_ARRAY ":       of(columns.Binary),

		"INT64 TIMESTAMP(isAdjustedToUTC=false,unit=MICROS)": of(columns.Timestamp),
		"INT64 TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)":  of(columns.TimestampTZ),

		"INT32 DECIMAL(9,2)":                 decimal(9, 2),
		"INT64 DECIMAL(10,0)":                decimal(10, 0),
		"INT64 DECIMAL(18,18)":               decimal(18, 18),
		"FIXED_LEN_BYTE_ARRAY DECIMAL(19,0)": decimal(19, 0),
	} {
		element := footerOf(t, build(t, schemaOf(column), nil).data).Schema[1]
		got := fmt.Sprintf("%s %s", element.Type.V, &element.LogicalType)
		if got != want || element.FieldID != 1 {
			t.Errorf("%s is %s with id %d; want %s with id 1", column, got, element.FieldID, want)
		}
	}
}

func TestLongDecimalsTakeTheFewestBytes(t *testing.T) {
	for precision := 19; precision <= 38; precision++ {
		for _, sign := range []string{"", "-"} {
			extreme, _ := new(big.Int).SetString(sign+strings.Repeat("9", precision), 10)
			stored := datafile.DecimalValue(decimal(precision, 0), extreme).Bytes
			if signed(stored).Cmp(extreme) != 0 || len(stored) != extreme.BitLen()/8+1 {
				t.Errorf("%d is stored as %x", extreme, stored)
			}
		}
	}
}

func TestOddNamesAreEscapedAndStayDistinct(t *testing.T) {
	schema := &columns.Schema{}
	for i, name := range []string{"a b", "A_x20b", "a.b", "1st", "größe"} {
		schema.Fields = append(schema.Fields, columns.Field{ID: i + 1, Name: name, Type: of(columns.Int)})
	}

	var got []string
	for _, element := range footerOf(t, build(t, schema, nil).data).Schema[1:] {
		got = append(got, element.Name)
	}
	if want := []string{"a_x20b_", "A_x20b", "a_x2Eb", "_1st", "größe"}; !slices.Equal(got, want) {
		t.Errorf("the names are %q; want %q", got, want)
	}
}

func TestNamesWithinListsAreNotEscaped(t *testing.T) {
	item := columns.Type{Kind: columns.Struct, Fields: []columns.Field{{ID: 3, Name: "a b", Type: of(columns.Int)}}}
	list := columns.Type{Kind: columns.List, Fields: []columns.Field{{ID: 2, Name: columns.ElementName, Type: item}}}

	footer := footerOf(t, build(t, schemaOf(list), nil, object{}).data)
	got := strings.Join(footer.RowGroups[0].Columns[0].MetaData.PathInSchema, "/")
	if want := "c1/list/element/a b"; got != want {
		t.Errorf("the path is %q; want %q", got, want)
	}
}

func TestBounds(t *testing.T) {
	const none = "no bound"
	show := func(bound []byte) string {
		if bound == nil {
			return none
		}
		return string(bound)
	}
	fourteen := strings.Repeat("é", 14)

	for name, test := range map[string]struct {
		column       columns.Type
		values       []any
		lower, upper string
	}{
		"only nulls":         {of(columns.Int), []any{nil}, none, none},
		"negative int":       {of(columns.Int), []any{int64(1), int64(-1)}, "\xff\xff\xff\xff", "\x01\x00\x00\x00"},
		"zero":               {of(columns.Float), []any{0.0}, "\x00\x00\x00\x80", "\x00\x00\x00\x00"},
		"NaN":                {of(columns.Double), []any{1.0, math.NaN()}, none, none},
		"short decimal":      {decimal(9, 0), []any{big.NewInt(128), big.NewInt(-128)}, "\x80", "\x00\x80"},
		"long decimal":       {decimal(38, 0), []any{big.NewInt(0), big.NewInt(-129)}, "\xff\x7f", "\x00"},
		"empty string":       {of(columns.String), []any{"a", ""}, "", "a"},
		"16 characters":      {of(columns.String), []any{fourteen + "ab"}, fourteen + "ab", fourteen + "ab"},
		"17 characters":      {of(columns.String), []any{fourteen + "abz"}, fourteen + "ab", fourteen + "ac"},
		"before a surrogate": {of(columns.String), []any{fourteen + "a\ud7ffz"}, fourteen + "a\ud7ff", fourteen + "b"},
		"invalid UTF-8":      {of(columns.String), []any{"a", "\xff"}, none, none},
		"highest bytes":      {of(columns.Binary), []any{strings.Repeat("\xff", 17)}, none, none},
	} {
		var rows []object
		for _, value := range test.values {
			rows = append(rows, object{1: value})
		}

		stats := build(t, schemaOf(test.column), nil, rows...).stats.Columns[0]
		if show(stats.Lower) != test.lower || show(stats.Upper) != test.upper {
			t.Errorf("%s: the bounds are %q and %q; want %q and %q", name, show(stats.Lower), show(stats.Upper), test.lower, test.upper)
		}
	}
}

func TestOnlyFloatsCountNaNs(t *testing.T) {
	schema := schemaOf(of(columns.Float), of(columns.Double), of(columns.Long))
	f := build(t, schema, nil, object{1: math.NaN(), 2: 1.0}, object{1: math.NaN()})

	for i, want := range []int64{2, 0, -1} {
		if got := f.stats.Columns[i].NaNs; got != want {
			t.Errorf("column %d has %d NaNs; want %d", i, got, want)
		}
	}
}

func TestFooterHasEmptyBoundsButNoLongOnes(t *testing.T) {
	schema := schemaOf(of(columns.String), of(columns.String))
	f := build(t, schema, nil, object{1: "", 2: strings.Repeat("x", 1<<20)}, object{1: "a"})

	stats := footerOf(t, f.data).RowGroups[0].Columns[0].MetaData.Statistics
	if diff := cmp.Diff([][]byte{{}, {'a'}}, [][]byte{stats.MinValue, stats.MaxValue}); diff != "" {
		t.Error(diff)
	}
	if len(f.data) > 1000 {
		t.Errorf("the file has %d bytes", len(f.data))
	}
}

func TestWideTablesKeepTheStatsOfKafkaColumns(t *testing.T) {
	schema := schemaOf(slices.Repeat([]columns.Type{of(columns.String)}, 300)...)
	schema.Fields[298].Name = "kafka_value"
	schema.Fields[299].Name = "kafka_error"

	stats := build(t, schema, nil, object{299: "raw", 300: "bad"}).stats.Columns
	if len(stats) != 102 {
		t.Fatalf("Stats has %d columns; want 102", len(stats))
	}
	if value := stats[100]; value.ID != 299 || value.Lower != nil {
		t.Errorf("kafka_value has %+v; want no bounds", value)
	}
	if fault := stats[101]; fault.ID != 300 || string(fault.Lower) != "bad" {
		t.Errorf("kafka_error has %+v; want bounds", fault)
	}
}

func TestWrongRowFailsTheFile(t *testing.T) {
	good := datafile.DecimalValue(decimal(20, 0), big.NewInt(1)).At(0, 1, 0)
	for want, row := range map[string]datafile.Row{
		"no value":                 {},
		"after its last column":    {good, good.At(0, 1, 1)},
		"wrong repetition level 0": {good, good},
		"wrong repetition level 1": {good, good.At(1, 1, 0)},
		"wrong definition level 0": {good.At(0, 0, 0)},
		"wrong definition level 1": {datafile.NullValue().At(0, 1, 0)},
		"is INT32":                 {datafile.Int32Value(1).At(0, 1, 0)},
		"1 bytes; want 9":          {datafile.FixedLenByteArrayValue([]byte{1}).At(0, 1, 0)},
	} {
		w := datafile.NewWriter(schemaOf(decimal(20, 0)))
		wantError(t, w.Write(row), want)

		_, _, err := w.Finish()
		wantError(t, err, want)
	}
}

func TestMergeRefusesWhatEvolutionCannotDo(t *testing.T) {
	required := schemaOf(of(columns.Int), of(columns.Int))
	required.Fields[1].Required = true

	for _, test := range []struct {
		from, to *columns.Schema
		want     string
	}{
		{schemaOf(of(columns.Long)), schemaOf(of(columns.Int)), "another type"},
		{schemaOf(of(columns.Int)), schemaOf(of(columns.Float)), "another type"},
		{schemaOf(of(columns.Date)), schemaOf(of(columns.Timestamp)), "another type"},
		{schemaOf(decimal(5, 1)), schemaOf(decimal(6, 2)), "another type"},
		{schemaOf(of(columns.Int), of(columns.Int)), required, "another type"},
		{schemaOf(of(columns.Int)), required, "lacks the required column c2"},
		{required, schemaOf(of(columns.Int)), "c2, which the table lacks"},
	} {
		err := datafile.NewWriter(test.to).AppendFile(t.Context(), build(t, test.from, nil).data)
		wantError(t, err, test.want)
	}
}

func TestMergeNoticesEveryWrongBitAndTruncation(t *testing.T) {
	f := build(t, schemaOf(of(columns.String), of(columns.Boolean)), nil, object{1: "text", 2: true}, object{})
	merge := func(data []byte) error { return datafile.NewWriter(f.schema).AppendFile(t.Context(), data) }

	for i := range f.data {
		wantError(t, merge(f.data[:i]), "damaged")
		for bit := range 8 {
			damaged := slices.Clone(f.data)
			damaged[i] ^= 1 << bit
			wantError(t, merge(damaged), "damaged")
		}
	}

	// A page that went wrong before the file was finished passes the file's checksum.
	endOfPage := f.stats.SplitOffsets[0] + f.stats.Columns[0].Size
	f.data[endOfPage-1]++
	datafile.RepairChecksum(f.data)
	wantError(t, merge(f.data), "a page does not match its checksum")
}

func TestCancelledMergeFailsTheFile(t *testing.T) {
	f := build(t, schemaOf(of(columns.Int)), nil, object{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	w := datafile.NewWriter(f.schema)
	wantError(t, w.AppendFile(ctx, f.data), "canceled")
	if _, _, err := w.Finish(); !errors.Is(err, context.Canceled) {
		t.Errorf("Finish returned %v", err)
	}
}

func TestMergedTinyFilesEqualOneWrittenAtOnce(t *testing.T) {
	schema := schemaOf(of(columns.Long), of(columns.Boolean))
	var tiny []file
	for i := range 100 {
		tiny = append(tiny, build(t, schema, nil, object{1: int64(i), 2: i%3 == 0}))
	}

	merged := build(t, schema, tiny)
	if atOnce := build(t, schema, nil, merged.rows...); !slices.Equal(merged.data, atOnce.data) {
		t.Errorf("the merged file has %d bytes, and differs from the other of %d", len(merged.data), len(atOnce.data))
	}
}
