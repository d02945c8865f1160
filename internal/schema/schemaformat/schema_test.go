package schemaformat

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const order = `{"id":9007199254740993,"customer":"Ada Lovelace","state":"PAID","total":12.50,` +
	`"at":"2024-05-06T07:08:09.123Z","lines":[{"sku":"A-1","count":2},{"sku":"B-2","count":1}],` +
	`"labels":{"via":"web"},"parent":null}`

var allTypes = []Type{Avro, Protobuf, JSON}

func avroText(text string) Source { return Source{Type: Avro, Text: text} }
func jsonText(text string) Source { return Source{Type: JSON, Text: text} }
func proto2(text string) Source   { return Source{Type: Protobuf, Text: text} }
func proto3(text string) Source   { return proto2(`syntax = "proto3";` + text) }
func message(body string) Source  { return proto3("message M {" + body + "}") }

func record(fields string) Source {
	return avroText(`{"type":"record","name":"R","fields":[` + fields + `]}`)
}

func with(src Source, name string, ref Source) Source {
	src.References = append(src.References, Reference{Name: name, Text: ref.Text})
	return src
}

// series joins n copies of text, in which @ stands for the copy's number and ~ for the next.
func series(n int, text, separator string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = strings.ReplaceAll(strings.ReplaceAll(text, "@", fmt.Sprint(i)), "~",
			fmt.Sprint(i+1))
	}
	return strings.Join(parts, separator)
}

func nest(n int, before, middle, after string) string {
	return strings.Repeat(before, n) + middle + strings.Repeat(after, n)
}

func readFile(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	wantError(t, err, "")
	return string(text)
}

func sample(t testing.TB, typ Type) Source {
	name := map[Type]string{Avro: "order.avsc", Protobuf: "order.proto", JSON: "order.json"}[typ]
	return Source{Type: typ, Text: readFile(t, name)}
}

func mustParse(t testing.TB, src Source) *Schema {
	t.Helper()
	s, err := Parse(src)
	wantError(t, err, "")
	return s
}

// wantError requires an error that contains want, or none if want is empty.
func wantError(t testing.TB, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Fatalf("error = %.600v, want %q", err, want)
	}
}

// wantSame requires that text parses to the same schema as src.
func wantSame(t *testing.T, src Source, text string) {
	t.Helper()
	s := mustParse(t, src)
	src.Text, src.Lax = text, true
	again := mustParse(t, src)
	if again.Fingerprint() != s.Fingerprint() || !slices.Equal(again.Messages(), s.Messages()) {
		t.Fatalf("%s\nbecame\n%s", s.Text(), again.Text())
	}
	if reasons := Compare(again, s, false); len(reasons) > 0 {
		t.Fatalf("the schema cannot read its own data: %q", reasons)
	}
}

// Registries store fingerprints, so a failure here calls for a fix in the code, not in the file.
func TestFingerprintsAreFrozen(t *testing.T) {
	for _, typ := range allTypes {
		line := fmt.Sprintf("%s %x", typ, mustParse(t, sample(t, typ)).Fingerprint())
		if !strings.Contains(readFile(t, "fingerprints.golden"), line) {
			t.Errorf("the fingerprint changed to %s", line)
		}
	}
}

func TestFormsOfOneSchema(t *testing.T) {
	money := proto3(`package m; message Money { int64 cents = 1; }`)
	user := proto3(`import public "m.proto"; message M { m.Money a = 1; }`)
	for name, src := range map[string]Source{
		"Avro":     sample(t, Avro),
		"Protobuf": sample(t, Protobuf),
		"JSON":     sample(t, JSON),
		"proto2": proto2(`message M { required float a = 1 [default = 1.10]; extensions 9 to max;
			optional bytes b = 3 [default = "\001\""]; optional group G = 2 { optional int32 c = 1; } }
			extend M { optional int32 z = 10; } service S { rpc A(M) returns (M) {} }`),
		"edition": proto2(`edition = "2023"; message M {
			M m = 1 [features.message_encoding = DELIMITED];
			int32 a = 2 [features.field_presence = LEGACY_REQUIRED]; }`),
		"many messages": proto3(series(40, "message M@ {"+series(20, "int32 f@ = ~;", "")+"}", "")),
		"built in": proto3(`import "google/type/money.proto"; import "confluent/type/decimal.proto";
			message M { google.type.Money a = 1; confluent.type.Decimal b = 2; }`),
		"import":            with(user, "m.proto", money),
		"import descriptor": with(user, "m.proto", proto2(mustParse(t, money).Serialized())),
		"Avro reference":    with(avroText(`["null","shop.Order"]`), "shop.Order", sample(t, Avro)),
		"JSON reference":    with(jsonText(`{"$ref":"../o.json"}`), "../o.json", sample(t, JSON)),
		"JSON reference under an id": with(jsonText(`{"$id":"x://y/z/a.json",
			"items":{"$ref":"o.json#/definitions/line"}}`), "o.json", sample(t, JSON)),
		"JSON draft": jsonText(`{"$ref":"http://json-schema.org/draft-07/schema#"}`),
	} {
		t.Run(name, func(t *testing.T) {
			s := mustParse(t, src)
			wantSame(t, src, s.Text())
			wantSame(t, src, s.Serialized())
			wantSame(t, src, "\uFEFF"+strings.ReplaceAll(src.Text, "\n", "\r\n"))
		})
	}
}

func TestNormalization(t *testing.T) {
	const a, b = `import "google/type/date.proto";`, `import "google/type/color.proto";`
	for name, tc := range map[string]struct {
		a, b Source
		same bool
	}{
		"key order": {jsonText(`{"a":1,"b":2}`), jsonText(`{ "b":2, "\u0061":1 }`), true},
		"numbers":   {jsonText(`{"minimum":1}`), jsonText(`{"minimum":1.0}`), false},
		"type":      {jsonText(`{"type":"null","a":1}`), avroText(`{"type":"null","a":1}`), false},
		"primitive": {avroText(`["int"]`), avroText(`[{"type":"int"}]`), true},
		"doc":       {avroText(`"int"`), avroText(`{"type":"int","doc":"x"}`), false},
		"full name": {avroText(`{"type":"fixed","size":1,"name":"a.F"}`),
			avroText(`{"type":"fixed","size":1,"name":"F","namespace":"a"}`), true},
		"imports":           {proto3(a + b), proto3(b + a + "// {"), true},
		"default JSON name": {message(`M a_b = 1;`), message(`.M a_b = 1 [json_name="aB"];`), true},
		"other JSON name":   {message(`M a_b = 1;`), message(`M a_b = 1 [json_name="c"];`), false},
		"messages": {proto3("message A {} message B {}"),
			proto3("message B {} message A {}"), false},
		"map entries": {message("map<int32,M> a = 1; message N {}"),
			message("message N {} map<int32,M> a = 1;"), true},
		"explicit map entry": {message("map<int32,M> a = 1;"), message(`repeated .M.AEntry a = 1;
			message AEntry { option map_entry = true; int32 key = 1; M value = 2; }`), true},
	} {
		t.Run(name, func(t *testing.T) {
			same := mustParse(t, tc.a).Fingerprint() == mustParse(t, tc.b).Fingerprint()
			if same != tc.same {
				t.Errorf("same fingerprint = %v", same)
			}
		})
	}
}

func TestParseErrors(t *testing.T) {
	long := strings.Repeat("a", 3000)
	large := []Reference{{Text: strings.Repeat("1", MaxSchemaBytes)}}
	doubling := `[{"type":"record","name":"R0","fields":[]},` + series(40, `{"type":"record",
		"name":"R~","fields":[{"name":"a","type":"R@","default":{}},
		{"name":"b","type":"R@","default":{}}]}`, ",") + "]"
	for _, tc := range []struct {
		src   Source
		want  string
		laxOK bool
	}{
		{Source{Type: "XML"}, "use AVRO", false},
		{proto2(" "), "empty", false},
		{jsonText("\xff"), "UTF-8", false},
		{avroText("{\n  x"), "line 2, column 3", false},
		{jsonText("{}\n  x"), "line 2, column 3", false},
		{message("\n  Nope a = 1;"), "line 2, column 3", false},
		{message("\n  = 1;"), "line 2, column 3", false},
		{proto2("nonsense"), "expected Protobuf source", false},
		{record(`{"name":"a","type":"Nope"}`), `field "a": unknown type "Nope"`, false},
		{avroText(`["int","int"]`), "twice", false},
		{avroText(`[[]]`), "contains a union", false},
		{avroText(`{"type":"fixed","name":"F","size":-1}`), "size", false},
		{record(`{"name":"a-b","type":"int"}`), "invalid field name", true},
		{record(`{"name":"a","type":"int","default":null}`), "remove the default", true},
		{record(`{"name":"a","type":"R","default":{}}`), "deeper than 100", true},
		{avroText(doubling), "elements", true},
		{jsonText(`{"type":"text"}`), "/type", true},
		{jsonText(`{` + draft2020 + `"items":{"minimum":"1"}}`), "/items/minimum", true},
		{jsonText(`{"pattern":"("}`), "missing closing", true},
		{jsonText(`{"minimum":1e9999999}`), "exponent", false},
		{jsonText(large[0].Text + "1"), "1 MiB", false},
		{Source{Type: JSON, Text: "{}", References: slices.Repeat(large, 4)}, "4 MiB", false},
		{Source{Type: JSON, Text: "{}", References: slices.Repeat(large, 101)}, "100 ref", false},
		{jsonText(nest(100, `{"items":`, "true", "}")), "", true},
		{jsonText(nest(101, `{"items":`, "true", "}")), "deeper than 100", false},
		{avroText(nest(101, `{"type":"array","items":`, `"int"`, "}")), "deeper than 100", false},
		{proto3(nest(101, "message M { /* } */", "", "}")), "deeper than 100", false},
		{proto3("option (a)" + strings.Repeat(".a", 101) + " = 1;"), "deeper than 100", false},
		{proto3("message " + long + " {}"), "1,024 bytes", false},
		{avroText(`{"type":"enum","name":"E","namespace":"` + long + `"}`), "1,024 bytes", false},
		{jsonText(`{"properties":{"` + long + `":[` + series(500, "{}", ",") + `]}}`), "complex",
			false},
		{jsonText(`{"allOf":[` + series(1200, `{"$ref":"#/x/@"}`, ",") + `]}`), "complex", false},
		{jsonText(nest(99, "[", series(11_000, "1", ","), "]")), "complex", false},
		{jsonText(`{"allOf":[` + series(10_000, "{}", ",") + `]}`), "10,000", false},
		{message(series(1001, "map<int32,M> f@ = ~;", "")), "1,000 maps", false},
		{proto3(series(10_001, "message M@ {}", "")), "10,000", false},
		{with(jsonText(`{"$ref":"a/b"}`), "a/b", jsonText(`{"$ref":"a/b"}`)), "failing loading", true},
		{jsonText(`{"type":"string","type":"null"}`), `column 18: the key "type" appears twice`, true},
	} {
		t.Run(tc.want, func(t *testing.T) {
			_, err := Parse(tc.src)
			wantError(t, err, tc.want)
			tc.src.Lax = true
			if _, err := Parse(tc.src); (err == nil) != tc.laxOK {
				t.Errorf("with Lax: error = %v", err)
			}
		})
	}
}

func TestSchemaOpensNothing(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the parser sent a request")
	}))
	defer server.Close()
	dir := t.TempDir()
	t.Chdir(dir)
	wantError(t, os.WriteFile("a.json", []byte("{}"), 0o600), "")
	wantError(t, os.WriteFile("a.proto", []byte(message("").Text), 0o600), "")
	dir = filepath.ToSlash(dir) + "/"
	for _, base := range []string{"", dir, "file://" + dir, server.URL + "/"} {
		for _, src := range []Source{
			jsonText(`{"$ref":"` + base + `a.json"}`),
			jsonText(`{"$id":"` + base + `b.json","items":{"$ref":"a.json"}}`),
			proto3(`import "` + base + `a.proto";`),
		} {
			_, err := Parse(src)
			wantError(t, err, "add a reference")
		}
		mustParse(t, jsonText(`{"$schema":"`+base+`a.json"}`))
		mustParse(t, Source{Type: JSON, Text: `{"$ref":"` + base + `a.json"}`, Lax: true})
	}
}
