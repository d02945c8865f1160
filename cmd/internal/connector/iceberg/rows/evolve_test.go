package rows

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/internal/schema/schemaformat"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

func TestFieldsMatchColumnsByName(t *testing.T) {
	r := newRig(t)
	r.wantRow(r.avro(`a "int"`, `b "int"`).encode(`{"a":1,"b":2}`), "a=1 b=2")
	r.wantRow(r.avro(`c "int"`, `a "int"`).encode(`{"a":1,"c":3}`), "a=1 c=3")
	r.wantRow(r.proto(`message M { int32 b = 1; }`).encode(`{"b":2}`), "b=2")
	r.wantColumns("a: int", "b: int", "c: int")
}

func TestWidenedColumnsTakeNarrowerValues(t *testing.T) {
	const value, want = `{"a":-1,"b":[1.5],"c":-2.5}`, "a=-1 b=[1.5] c=-2.50"
	r := newRig(t)
	narrow := r.avro(`a "int"`, "b "+avroArray(`"float"`), "c "+avroDecimal(4, 2))
	wide := r.avro(`a "long"`, "b "+avroArray(`"double"`), "c "+avroDecimal(30, 2))

	for _, p := range []producer{narrow, wide, narrow} {
		r.wantRow(p.encode(value), want)
	}
	r.wantColumns("a: long", "b: list<double>", "c: decimal(30,2)")
}

func TestChangedTypeFindsItsColumnAgain(t *testing.T) {
	r := newRig(t)
	r.wantRow(r.avro(`qty "int"`).encode(`{"qty":1}`), "qty=1")
	r.wantRow(r.avro(`qty "string"`).encode(`{"qty":"a"}`), "qty_string=a")
	r.wantOneWarning("new column qty_string")

	both := r.avro(`qty_string "string"`, `qty "string"`)
	for range 2 {
		r.restart()
		r.wantRow(both.encode(`{"qty":"a","qty_string":"b"}`), "qty_string=a qty_string_string=b")
	}
	r.wantColumns("qty: int", `qty_string: string (from the field "qty")`, `qty_string_string: string (from the field "qty_string")`)
}

func TestChangesThatAddAColumn(t *testing.T) {
	items := func(field string) string { return "x " + avroMap(avroArray(avroRecord("Item", field))) }

	for _, c := range []struct{ before, after, json, want string }{
		{`X "int"`, `x "int"`, `1`, "x_int=1"},
		{`x "int"`, `x "double"`, `1`, "x_double=1"},
		{"x " + avroDecimal(9, 2), "x " + avroDecimal(9, 3), `1`, "x_decimal=1.000"},
		{"x " + avroArray(`"int"`), "x " + avroArray(`"string"`), `["a"]`, "x_list_string=[a]"},
		{items(`n "int"`), items(`n "string"`), `{"k":[{"n":"a"},{"n":"b"}]}`, "x=[k:[{n_string=a} {n_string=b}]]"},
	} {
		r := newRig(t)
		r.avro(c.before)
		r.start(nil, r.options)
		r.wantRow(r.avro(c.after).encode(`{"x":`+c.json+`}`), c.want)
		r.wantOneWarning("new column")
	}
}

func TestMapKeyNeverWidens(t *testing.T) {
	r := newRig(t)
	r.wantRow(r.proto(`message M { map<int32, bool> x = 1; }`).raw(firstMessage), "x=[]")
	r.wantRow(r.proto(`message M { map<int64, bool> x = 1; }`).raw(firstMessage), "x_map_boolean=[]")
}

func TestEditedColumnsEvolve(t *testing.T) {
	r := newJSONRig(t, "a long", "b decimal(4,2)", "c long")
	r.start(r.Schema(), declare(t, "b decimal(12,2)", "a string"))
	r.wantColumns("a: long", "b: decimal(12,2)", "c: long", `a_string: string (from the field "a")`)
	r.wantPartial(`{"a":"x","b":1,"c":2}`, "b=1.00 a_string=x")
}

func TestNamesThatReadersRefuseAreChanged(t *testing.T) {
	r := newRig(t)
	p := r.register(schemaformat.JSON, `{"properties":{"":{},"_file":{},"a.b":{},"a_b":{},"kafka.key":{},"n\u0000":{}}}`)
	for range 2 {
		r.wantRow(p.raw(`{"":1,"_file":2,"a.b":3,"a_b":4,"kafka.key":5,"n\u0000":6}`),
			"unnamed=1 _file_string=2 a_b_string=3 a_b=4 _kafka_key=5 n_=6")
		r.restart()
	}
}

func TestSchemasThatMakeBadRecords(t *testing.T) {
	r := newRig(t)
	r.wantBad(r.avro(`KAFKA_x "int"`).raw("\x00"), "reserved")
	r.wantBad(r.avro("x "+avroRecord("X", `a "int"`, `A "int"`)).raw("\x00\x00"), "only in case")
	r.wantBad(r.avro(strings.Repeat("a", 256)+` "int"`).raw("\x00"), "longer than 255")

	r.store(recordOf(r.avro(intFields("f", 1000)...).raw(strings.Repeat("\x00", 1000))))
	r.wantBad(r.avro(`more "int"`).raw("\x00"), "more than 1,000 columns")
	r.wantRow(r.avro(`f7 "long"`).raw("\x00"), "f7=0")
}

// randomFields returns fields whose names and types often clash with those of earlier calls.
func randomFields(random *rand.Rand, depth int) (fields []typed.Field) {
	names := []string{"a", "a_string", "a_string_2", "a.string", "a_long", "kafka", "", "_pos"}
	for _, i := range random.Perm(len(names))[:1+random.IntN(3)] {
		name := names[i]
		if random.IntN(4) == 0 {
			name = strings.ToUpper(name)
		}
		fields = append(fields, typed.Field{Name: name, Type: randomType(random, depth)})
	}
	return fields
}

func randomType(random *rand.Rand, depth int) *typed.Type {
	if depth == 0 || random.IntN(2) == 0 {
		t := &typed.Type{Kind: typed.Kind(random.IntN(int(typed.Struct)))}
		if t.Kind == typed.Decimal {
			t.Precision = 2 + random.IntN(36)
			t.Scale = random.IntN(3)
		}
		return t
	}

	switch random.IntN(3) {
	case 0:
		return typed.ListOf(randomType(random, depth-1))
	case 1:
		return typed.MapOf(&typed.Type{Kind: typed.String}, randomType(random, depth-1))
	}
	return &typed.Type{Kind: typed.Struct, Fields: randomFields(random, depth-1)}
}

func TestEvolutionIsPureAndStable(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		schema := &columns.Schema{Fields: kafkaFields()}

		var versions [][]typed.Field
		var sources []map[int]int
		for range 20 {
			fields := randomFields(random, 3)
			before, _ := json.Marshal(schema)
			evolved, err := evolve(schema, fields)
			must(t, err)
			if after, _ := json.Marshal(schema); string(after) != string(before) {
				t.Fatalf("seed %d: evolve has changed its argument", seed)
			}

			schema = evolved.schema
			versions = append(versions, fields)
			sources = append(sources, evolved.sources)
		}
		wantDistinct(t, schema.Fields, "", map[any]bool{})

		for i, fields := range versions {
			again, err := evolve(schema, fields)
			must(t, err)
			if again.schema != schema || !maps.Equal(again.sources, sources[i]) {
				t.Fatalf("seed %d: version %d has moved to other columns", seed, i)
			}
		}
	}
}

// wantDistinct expects that no two columns have one id or one path.
func wantDistinct(t *testing.T, fields []columns.Field, prefix string, seen map[any]bool) {
	for _, field := range fields {
		path := prefix + strings.ToLower(field.Name)
		if seen[path] || seen[field.ID] {
			t.Fatalf("the path %s or the id %d occurs twice", path, field.ID)
		}
		seen[path] = true
		seen[field.ID] = true
		wantDistinct(t, field.Type.Fields, path+".", seen)
	}
}
