package schemaformat

import (
	"strings"
	"testing"
)

// change holds a part of the reason for each direction, or "" where the schemas are compatible.
type change struct{ before, after, backward, forward string }

func checkChanges(t *testing.T, source func(string) Source, lenient bool, changes []change) {
	t.Helper()
	for _, c := range changes {
		before, after := mustParse(t, source(c.before)), mustParse(t, source(c.after))
		wantReason(t, after, before, lenient, c.backward)
		wantReason(t, before, after, lenient, c.forward)
		wantReason(t, after, after, lenient, "")
	}
}

func wantReason(t *testing.T, reader, writer *Schema, lenient bool, want string) {
	t.Helper()
	reasons := Compare(reader, writer, lenient)
	all := strings.Join(reasons, "\n")
	if (all == "") != (want == "") || !strings.Contains(all, want) {
		t.Errorf("%.200s reading %.200s: got %q, want %q", reader.Text(), writer.Text(), all, want)
	}
	for _, reason := range reasons {
		for _, part := range []string{"the reader's schema", "the writer's schema", "; "} {
			if !strings.Contains(reason, part) {
				t.Errorf("%q lacks %q", reason, part)
			}
		}
	}
}

func TestCompareAvro(t *testing.T) {
	checkChanges(t, record, false, []change{
		{``, `{"name":"a","type":"int"}`, `field "a" of R has no default`, ""},
		{``, `{"name":"a","type":["null","R"]}`, "no default", ""},
		{``, `{"name":"a","type":["null","R"],"default":null}`, "", ""},
		{`{"name":"a","type":"int"}`, `{"name":"b","aliases":["a"],"type":"int"}`, "", `"a"`},
	})
	const enum, decimal = `{"type":"enum","symbols":`, `{"type":"bytes","logicalType":"decimal",`
	checkChanges(t, avroText, false, []change{
		{`"int"`, `["null","long"]`, "", "cannot read the null"},
		{enum + `["A"],"name":"E"}`, enum + `["A","B"],"name":"x.E"}`, "", `symbol "B"`},
		{enum + `["A"],"name":"E"}`, enum + `["A"],"name":"F","aliases":["E"]}`, "", "alias"},
		{decimal + `"precision":4}`, decimal + `"precision":4,"scale":1}`, "scale", "scale"},
		{decimal + `"precision":4}`, decimal + `"precision":5}`, "", "precision"},
	})
}

func TestCompareProtobuf(t *testing.T) {
	checkChanges(t, message, false, []change{
		{"int32 a = 1;", "optional uint64 b = 1; M c = 2;", "", ""},
		{"int32 a = 1;", "E a = 1; enum E { Z = 0; }", "", ""},
		{"int32 a = 1;", "sint32 a = 1;", `field "a" (number 1) of M`, "sint32"},
		{"fixed32 a = 1;", "sfixed32 a = 1;", "", ""},
		{"fixed32 a = 1;", "float a = 1;", "float", "float"},
		{"string a = 1;", "repeated bytes a = 1;", "", ""},
		{"bytes a = 1;", "M a = 1;", "message M", "message M"},
		{"int32 a = 1;", "repeated int32 a = 1;", "", "repeated"},
		{"optional int32 a = 1;", "repeated int32 a = 1;", "repeated", "repeated"},
		{"map<int32,M> a = 1;", "map<int64,M> b = 1;", "", ""},
		{"map<int32,M> a = 1;", "map<int32,bool> a = 1;", "bool", "bool"},
		{"", "message N {}", "", "message M.N"},
		{"M a = 1; message N {}", "N a = 1; message N {}", "M.N", "M.N"},
		{"M a = 1;", "oneof o { M a = 1; M b = 2; }", "", ""},
		{"M a = 1; M b = 2;", "oneof o { M a = 1; M b = 2; }", "shares oneof", ""},
		{"oneof o { M a = 1; }", "oneof o { M a = 1; M b = 2; }", "", "members"},
		{"oneof o { M a = 1; } M b = 2;", "oneof o { M a = 1; M b = 2; }", "shares", "members"},
	})
	checkChanges(t, proto2, false, []change{
		{"package a;", "package b;", "package", "package"},
		{"message A {} message B {}", "message B {} message A {}", "", ""},
		{"message A {}", "message A { required bool a = 1; }", "required", "required"},
	})
	checkChanges(t, func(body string) Source {
		return with(proto3(`import "m"; message A { M m = 1; }`), "m", message(body))
	}, false, []change{{"bool a = 1;", "string a = 1;", "of M", "of M"}})
}

func TestCompareJSON(t *testing.T) {
	const (
		text, number = `{"type":"string"}`, `{"type":"number"}`
		a, numericA  = `"properties":{"a":` + text + `}`, `"properties":{"a":` + number + `}`
		b            = `"properties":{"b":` + text + `}`
		closed       = `"additionalProperties":false`
		partial      = `"additionalProperties":` + text
		patterned    = `"patternProperties":{"^a":` + text + `},` + closed
		either       = `,"oneOf":[{"required":["a"]},{"required":["b"]}]`
	)
	object := func(body string) Source { return jsonText("{" + body + "}") }
	always := []change{
		{`"type":"integer"`, `"type":"number"`, "", "type number"},
		{`"type":"string"`, `"type":["string","null"]`, "", "type null"},
		{`"type":["string","number"]`, `"oneOf":[` + number + "," + text + `]`, "", ""},
		{`"oneOf":[{"const":1},{"const":2}]`, `"enum":[1.0,2,3]`, "", "no branch"},
		{`"const":"a"`, `"enum":["a","b"]`, "", `value "b"`},
		{`"enum":["a"]`, `"type":"string","format":"date"`, "", "enum"},
		{`"maximum":1`, `"maximum":2`, "", "maximum"},
		{`"exclusiveMinimum":1`, `"minimum":1`, "", "exclusiveMinimum"},
		{`"multipleOf":4`, `"multipleOf":2`, "", "multipleOf"},
		{`"minLength":2`, `"minLength":1`, "", "minLength"},
		{`"pattern":"(?!a)"`, ``, "", "pattern"},
		{`"uniqueItems":true`, ``, "", "uniqueItems"},
		{`"contains":` + text, ``, "", "contains"},
		{``, `"if":` + text + `,"then":{"minLength":1}`, `"if"`, ""},
		{`"not":` + number, `"not":{"type":"integer"}`, "", `"not"`},
		{`"items":[` + text + `]`, draft2020 + `"prefixItems":[` + text + `,` + text + `]`, "items",
			""},
		{`"dependencies":{"a":["b"]}`, `"dependencies":{"a":["b","c"]}`, "dependencies/a", ""},
		{`"allOf":[{"minimum":1},{"maximum":2}]`, `"minimum":1`, "", "maximum"},
		{a, numericA, "#/properties/a", "#/properties/a"},
		{a + either, numericA + either, "#/properties/a", "#/properties/a"},
		{a, a + `,"required":["a"]`, `"a" is required`, ""},
		{``, `"properties":{"a":{"default":1}},"required":["a"]`, "", ""},
		{closed, a + `,"required":["a"],` + closed, `"a" is required`, `property "a"`},
		{partial, `"additionalProperties":{"type":"string","maxLength":1}`, "maxLength", ""},
		{partial, a + "," + partial, "", ""},
		{partial, numericA + "," + partial, "type string", "type number"},
		{patterned, a + "," + patterned, "", ""},
		{`"items":{"$ref":"#"},"maxItems":1`, `"items":{"$ref":"#"}`, "", "maxItems"},
	}
	checkChanges(t, object, false, append(always,
		change{``, a, "LENIENT", ""},
		change{closed, a + "," + closed, "", `property "a"`},
		change{a, closed, `property "a"`, ""},
		change{patterned, closed, "patternProperties", ""},
		change{a, a + "," + closed, "additionalProperties", ""},
		change{``, partial, "additionalProperties", ""},
		change{`"oneOf":[{` + a + `},{` + b + `}]`, `"anyOf":[{` + b + `},{` + a + `}]`, "", "oneOf"}))
	checkChanges(t, object, true, append(always,
		change{closed, a + "," + closed, "", ""},
		change{a, closed, "", ""},
		change{patterned, closed, "", ""},
		change{`"patternProperties":{"^a":` + number + `}`, partial, "", "patternProperties"},
		change{``, a, "", ""}, change{a, a + "," + closed, "", ""}, change{``, partial, "", ""}))
}

func TestCompareAcrossTypes(t *testing.T) {
	wantReason(t, mustParse(t, record("")), mustParse(t, message("")), false, "PROTOBUF")
}

func TestCompareSteps(t *testing.T) {
	enums := func(name string) Source {
		return avroText("[" + series(1100, `{"type":"enum","symbols":[],"name":"`+name+`@"}`,
			",") + "]")
	}
	checkChanges(t, enums, false, []change{{"A", "B", "million", "million"}})
	wide := mustParse(t, jsonText(`{"anyOf":[`+series(1100, `{"const":@}`, ",")+`]}`))
	other := mustParse(t, jsonText(`{"anyOf":[`+series(1100, `{"const":-~}`, ",")+`]}`))
	wantReason(t, wide, other, false, "million")
	doubling := mustParse(t, jsonText(`{"$ref":"#/definitions/0","definitions":{`+series(40,
		`"@":{"items":[{"$ref":"#/definitions/~"},{"$ref":"#/definitions/~"}]},`, "")+`"40":{}}}`))
	wantReason(t, doubling, doubling, false, "")
}

func TestUnevaluatedPropertiesMeetEachDeclaration(t *testing.T) {
	const rest = `"$schema":"https://json-schema.org/draft/2020-12/schema","unevaluatedProperties":{"type":"string"}`
	reader := mustParse(t, jsonText(`{`+rest+`}`))
	writer := mustParse(t, jsonText(`{`+rest+`,"anyOf":[
		{"properties":{"a":{"type":"string"}}}, {"properties":{"a":{"type":"number"}}}]}`))

	if len(Compare(reader, writer, false)) == 0 {
		t.Error("a reader of strings is said to read a number")
	}
}
