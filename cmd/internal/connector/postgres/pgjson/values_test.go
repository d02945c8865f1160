package pgjson

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgtype"
)

// expectation is a line of testdata/values.jsonl, which make test-postgres writes. Its JSON is what
// Debezium wrote, except in the places that the line lists under "differs".
type expectation struct {
	Type     string
	OID      uint32 // zero unless the type is built in
	Modifier int32
	Text     string
	JSON     struct{ Value, Key, Unchanged json.RawMessage }
}

func readExpectations(t testing.TB) []expectation {
	lines, err := os.ReadFile("testdata/values.jsonl")
	if err != nil {
		t.Fatal(err)
	}

	var all []expectation
	for line := range bytes.Lines(lines) {
		var e expectation
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatal(err)
		}
		all = append(all, e)
	}
	return all
}

// fakeCatalog knows the types of the expectations.
type fakeCatalog struct {
	names []string // by OID, from firstVariableOID on
}

func (c *fakeCatalog) newOID(name string) uint32 {
	c.names = append(c.names, name)
	return uint32(firstVariableOID + len(c.names) - 1)
}

func (c *fakeCatalog) describeType(_ context.Context, oid uint32) (typeInfo, error) {
	name := c.names[oid-firstVariableOID]
	if element, isArray := strings.CutSuffix(name, "[]"); isArray {
		array := typeInfo{element: c.newOID(element), delimiter: ','}
		if element == "geometry" || element == "geography" {
			array.delimiter = ':'
		}
		return array, nil
	}

	domains := map[string]typeInfo{
		"quantity": {base: pgtype.Int4OID, baseModifier: -1},
		"stock":    {base: c.newOID("quantity"), baseModifier: -1},
		"price":    {base: pgtype.NumericOID, baseModifier: -1},
		"moment":   {base: pgtype.TimestampOID, baseModifier: 3},
		"flag":     {base: pgtype.BitOID, baseModifier: 1},
		"scores":   {base: pgtype.Int4ArrayOID, baseModifier: -1},
	}
	if domain, isDomain := domains[name]; isDomain {
		return domain, nil
	}
	return typeInfo{extensionType: name}, nil
}

func (*fakeCatalog) moneyScale(context.Context) (int, error) {
	return 2, nil
}

// table returns a table whose key and only column, v, has the expectation's type.
func (e expectation) table(t testing.TB) *Table {
	types := &fakeCatalog{}
	column := Column{Name: "v", TypeOID: e.OID, Modifier: e.Modifier}
	if e.OID == 0 {
		column.TypeOID = types.newOID(e.Type)
	}

	table, err := newTable(t.Context(), types, TableSpec{Columns: []Column{column}, Key: []int{0}})
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func textRow(texts ...string) Row {
	var row Row
	for _, text := range texts {
		row = append(row, Value{Kind: Text, Text: []byte(text)})
	}
	return row
}

func TestValuesEqualDebeziums(t *testing.T) {
	for _, e := range readExpectations(t) {
		check := func(place string, got, want []byte) {
			if want != nil && string(got) != `{"v":`+string(want)+"}" {
				t.Errorf("%s %q, %s: got %s, want %s", e.Type, e.Text, place, got, want)
			}
		}

		table := e.table(t)
		check("value", table.AppendRow(nil, textRow(e.Text)), e.JSON.Value)
		check("key", table.AppendKey(nil, textRow(e.Text)), e.JSON.Key)
		check("unchanged", table.AppendRow(nil, Row{{Kind: Unchanged}}), e.JSON.Unchanged)
		check("null", table.AppendRow(nil, Row{{Kind: Null}}), []byte("null"))
	}
}

func TestDifferentValuesHaveDifferentKeys(t *testing.T) {
	values := append(readExpectations(t),
		expectation{Type: "scores[]", Text: `{"{{1}}"}`},
		expectation{Type: "scores[]", Text: `{{"{1}"}}`},
		expectation{Type: "interval[]", OID: pgtype.IntervalArrayOID, Text: "{P1M}"},
		expectation{Type: "interval[]", OID: pgtype.IntervalArrayOID, Text: "{P30DT10H30M}"},
		expectation{Type: "text", OID: pgtype.TextOID, Text: "\xe9"},
		expectation{Type: "text", OID: pgtype.TextOID, Text: "\xe8"},
		expectation{Type: "text", OID: pgtype.TextOID, Text: "é"},

		// This is the microsecond whose number stands for infinity.
		expectation{Type: "timestamp", OID: pgtype.TimestampOID, Modifier: -1, Text: "294247-01-10 04:00:54.775807"},
	)

	textOfKey := map[string]string{}
	for _, e := range values {
		key := e.Type + " " + string(e.table(t).AppendKey(nil, textRow(e.Text)))
		if other, taken := textOfKey[key]; taken {
			t.Errorf("%q and %q have the same key: %s", other, e.Text, key)
		}
		textOfKey[key] = e.Text
	}
}

func TestMoneyInOtherLocales(t *testing.T) {
	for _, test := range []struct {
		scale      int
		text, want string
	}{
		{2, "-1.234,50 €", `"-1234.50"`},
		{2, "(0,05 $)", `"-0.05"`},
		{0, "￥-1,234", `"-1234"`},
		{3, "د.ك. 1,234.500", `"1234.500"`},
	} {
		got := appendValue(nil, moneyEncoder(test.scale), []byte(test.text))
		if string(got) != test.want {
			t.Errorf("%s: got %s, want %s", test.text, got, test.want)
		}
	}
}

func TestByteaOfSeveralPieces(t *testing.T) {
	got := appendValue(nil, encodeBytea, []byte(`\x`+strings.Repeat("00ff10", 1000)+"00"))
	want := `"` + strings.Repeat("AP8Q", 1000) + `AA=="`
	if string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCommonTypesDoNotAllocate(t *testing.T) {
	common := strings.Fields(`bool int4 int8 float8 numeric money text jsonb uuid bytea mood vector
		date time timetz timestamp timestamptz interval int4[] uuid[] varchar(40)[] timestamptz[]`)
	buffer := make([]byte, 0, 4096)

	for _, e := range readExpectations(t) {
		if !slices.Contains(common, e.Type) {
			continue
		}

		table := e.table(t)
		row := textRow(e.Text)
		allocations := testing.AllocsPerRun(10, func() {
			table.AppendKey(buffer, row)
			table.AppendEvent(buffer, Event{Op: Create, After: row})
		})
		if allocations > 0 {
			t.Errorf("%s %q: %v allocations", e.Type, e.Text, allocations)
		}
	}
}

// FuzzValue checks that any text of any type gives valid JSON other than null.
func FuzzValue(f *testing.F) {
	var tables []*Table
	for i, e := range readExpectations(f) {
		tables = append(tables, e.table(f))
		f.Add(uint16(i), e.Text)
	}

	f.Fuzz(func(t *testing.T, index uint16, text string) {
		table := tables[int(index)%len(tables)]
		row := textRow(text)

		for _, got := range [][]byte{table.AppendRow(nil, row), table.AppendKey(nil, row)} {
			if !json.Valid(got) || !utf8.Valid(got) || string(got) == `{"v":null}` {
				t.Errorf("%q became %s", text, got)
			}
		}
		if string(row[0].Text) != text {
			t.Errorf("the row changed from %q to %q", text, row[0].Text)
		}
	})
}
