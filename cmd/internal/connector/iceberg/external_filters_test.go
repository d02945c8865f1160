//go:build external && unix

package iceberg_test

import (
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testing/testlake"
)

// longPrefix is longer than what a bound keeps of a value.
var longPrefix = strings.Repeat("é", 100)

// filteredFields each have four samples in ascending order.
var filteredFields = []field{
	{"a_boolean", `"boolean"`, "boolean", []sample{{false, "false"}, {false, "false"}, {true, "true"}, {true, "true"}}},
	{"a_int", `"int"`, "int", integers(math.MinInt32, 1, 256, math.MaxInt32)},
	{"a_long", `"long"`, "long", integers(math.MinInt64, 1, 256, math.MaxInt64)},
	{"a_float", `"float"`, "float", []sample{{-2.5, "-2.5"}, {-1.5, "-1.5"}, {0.0, "0.0"}, {1.5, "1.5"}}},
	{"a_double", `"double"`, "double", []sample{{math.Inf(-1), "-Infinity"}, {0.0, "0.0"}, {0.1, "0.1"}, {math.Inf(1), "Infinity"}}},
	{"decimal9", avroDecimal(9, 2), "decimal(9,2)", decimals("-1.29", "1.27", "1.28", "9999999.99")},
	{"decimal18", avroDecimal(18, 0), "decimal(18,0)", decimals("-"+nines(18), "0", "255", nines(18))},
	{"decimal38", avroDecimal(38, 0), "decimal(38,0)", decimals("-"+nines(38), "1", "128", nines(38))},
	{"a_string", `"string"`, "string", texts("", longPrefix+"a", longPrefix+"b", strings.Repeat("\U0010ffff", 100))},
	{"planes", `"string"`, "string", texts("z", strings.Repeat("\ud7ff", 100), "\uffff", "😀")},
	{"a_binary", `"bytes"`, "binary", binaries("", longPrefix+"\x00", longPrefix+"\x80", strings.Repeat("\xff", 300))},
	{"a_date", avroLogical("int", "date"), "date", []sample{
		{-719162, "0001-01-01"}, {0, "1970-01-01"}, {1, "1970-01-02"}, {2932896, "9999-12-31"},
	}},
	{"zoned", avroLogical("long", "timestamp-micros"), "timestamptz", []sample{
		{-1, "1969-12-31T23:59:59.999999Z"}, {0, "1970-01-01T00:00:00Z"},
		{1, "1970-01-01T00:00:00.000001Z"}, {253402300799000000, "9999-12-31T23:59:59Z"},
	}},
	{"unzoned", avroLogical("long", "local-timestamp-micros"), "timestamp", []sample{
		{-1, "1969-12-31T23:59:59.999999"}, {0, "1970-01-01T00:00:00"},
		{1, "1970-01-01T00:00:00.000001"}, {253402300799000000, "9999-12-31T23:59:59"},
	}},

	{"to_long", `"long"`, "long", integers(-5, math.MaxInt32, 1<<31, 1<<40)},
	{"to_double", `"double"`, "double", []sample{{-1.5, "-1.5"}, {float32(0.1), "0.10000000149011612"}, {0.2, "0.2"}, {1e100, "1e+100"}}},
	{"to_decimal30", avroDecimal(30, 2), "decimal(30,2)", decimals("-999.99", "1.28", "1000.00", nines(28)+".00")},
}

// narrowSchemas are the types that some of filteredFields have for their first two samples.
var narrowSchemas = map[string]string{"to_long": `"int"`, "to_double": `"float"`, "to_decimal30": avroDecimal(5, 2)}

// filters shows that no bound or count hides a row. The first file has the lower two samples, the second
// the upper two with a wider schema, and the third only nulls. So each sample is a bound.
func filters(s *scenario) {
	var lower, upper []field
	for _, f := range filteredFields {
		upper = append(upper, field{f.name, f.schema, f.columnType, f.samples[2:]})
		if narrow, widens := narrowSchemas[f.name]; widens {
			f.schema = narrow
		}
		lower = append(lower, field{f.name, f.schema, f.columnType, f.samples[:2]})
	}

	added := field{"added", `"long"`, "long", integers(1, 2)}
	withNaN := field{"with_nan", `"double"`, "double", []sample{{math.NaN(), "NaN"}, {1.5, "1.5"}}}
	point := field{"point", avroRecord("Point", `x "long"`), "struct<x: long>", []sample{{object{"x": -1}, "{x: -1}"}, {object{"x": 1}, "{x: 1}"}}}
	lower = append(lower, withNaN, point)
	upper = append(upper, added)

	send := func(fields []field) {
		encode := s.subject.avro(avroRecord("Event", declare("%s %s", fields)...))
		s.sendSamples(fields, func(value object) []byte { return encode(value) })
	}
	send(lower)
	s.startCopy("format: registry")
	s.awaitCommit()
	send(upper)
	s.awaitCommit()
	s.send(nil, nil)

	expect := func() {
		s.expectTable()
		for _, f := range filteredFields {
			s.expectFilters(f)
		}
		s.expectFilters(added)

		s.expectFilter(testlake.Filter{Column: "with_nan", Type: "double", Operator: "=", Value: "NaN"}, "with_nan", "NaN")
		s.expectFilter(testlake.Filter{Column: "with_nan", Type: "double", Operator: "=", Value: "1.5"}, "with_nan", "1.5")
		s.expectFilter(testlake.Filter{Column: "point.x", Type: "long", Operator: "=", Value: "-1"}, "point", "{x: -1}")
		s.expectFilter(testlake.Filter{Column: "point.x", Operator: "is null"}, "point", "")
	}
	expect()

	// So many queries take long, and the store makes no difference to bounds.
	if isLong() && s.s3 == nil {
		s.t.Log("compact")
		s.compact()
		expect()
	}
}

// expectFilters looks for each sample of a column, for each half of them, and for nulls. The samples
// are in ascending order.
func (s *scenario) expectFilters(f field) {
	s.t.Helper()
	var values []string
	for _, sample := range f.samples {
		values = append(values, sample.text)
	}

	expect := func(operator, value string, matches ...string) {
		s.t.Helper()
		s.expectFilter(testlake.Filter{Column: f.name, Type: f.columnType, Operator: operator, Value: value}, f.name, matches...)
	}

	for _, value := range values {
		expect("=", value, value)
	}

	// These two just reach into the other half.
	middle := len(values) / 2
	expect("<=", values[middle], values[:middle+1]...)
	expect(">=", values[middle-1], values[middle-1:]...)

	expect("is null", "", "")
}

// expectFilter requires that a filter selects the rows in which a column has one of some texts. The
// empty text stands for null.
func (s *scenario) expectFilter(filter testlake.Filter, column string, matches ...string) {
	s.t.Helper()
	query := testlake.Query{Filter: filter, Columns: []string{"kafka_partition", "kafka_offset"}}

	want := map[place]testlake.Row{}
	for p, row := range s.wantRows {
		if slices.Contains(matches, row[column]) {
			want[p] = testlake.Row{"kafka_partition": row["kafka_partition"], "kafka_offset": row["kafka_offset"]}
		}
	}

	for _, reader := range s.readers {
		if !cannotFilter(reader, filter) {
			s.expectQuery(reader, query, want)
		}
	}
}
