package jsonschema

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

const (
	in4           = `"$schema":"http://json-schema.org/draft-04/schema#",`
	in2020        = `"$schema":"https://json-schema.org/draft/2020-12/schema",`
	inUnversioned = `"$schema":"http://json-schema.org/schema#",`

	// twice is a pattern that cannot be checked. It matches "aa", and not "ab".
	twice = `"^(.)\\1$"`
)

func mustParse(t *testing.T, text string) *Schema {
	t.Helper()
	s, err := Parse(core.Source{Text: text})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// verdicts is a schema with records that it must accept and reject, separated by spaces.
type verdicts struct {
	schema, valid, invalid string
	unchecked              string // a part of Unchecked, which is otherwise empty
}

func (v verdicts) check(t *testing.T, src core.Source) {
	t.Helper()
	src.Text = v.schema
	s, err := Parse(src)
	if err != nil {
		t.Fatal(err)
	}

	for record := range strings.FieldsSeq(v.valid) {
		if err := s.Validate([]byte(record), core.NewBudget()); err != nil {
			t.Errorf("%s is rejected: %v", record, err)
		}
	}
	for record := range strings.FieldsSeq(v.invalid + ` noJSON {"twice":1,"twice":1}`) {
		if s.Validate([]byte(record), core.NewBudget()) == nil {
			t.Errorf("%s is accepted", record)
		}
	}

	unchecked := strings.Join(s.Unchecked(), "\n")
	if (unchecked == "") != (v.unchecked == "") || !strings.Contains(unchecked, v.unchecked) {
		t.Errorf("unchecked: %q, want %q", unchecked, v.unchecked)
	}
}

func TestAGapLeavesOtherKeywordsInForce(t *testing.T) {
	const unknown = `{"type":"string","pattern":` + twice + `}`
	for name, v := range map[string]verdicts{
		"property": {`{"properties":{"id":{"type":"integer"},"p":` + unknown + `}}`,
			`{"id":1,"p":"aa"} {"p":"\u0061a"}`, `{"id":"x"} {"p":1}`, `"pattern" at #/properties/p is not checked: it has a backreference`},
		"not": {`{"maxLength":2,"not":{"allOf":[` + unknown + `]}}`, `"ab" 1`, `"abc"`, `"not" at # is`},
		"oneOf": {`{"oneOf":[` + unknown + `,{"const":"ab"},{"type":"integer"},{"type":"number"}]}`,
			`"aa" "ab" 1.5`, `1 null`, `"oneOf" at # is`},
		"if":   {`{"if":` + unknown + `,"then":{"const":"aa"},"else":{"enum":["ab",1]}}`, `"aa" "ab" 1`, `"cd" 2`, `"if" at # is`},
		"then": {`{"if":{"type":"string"},"then":` + unknown + `,"else":false}`, `"aa"`, `1`, "#/then"},
		"closed object": {`{"properties":{"id":{}},"patternProperties":{` + twice + `:{"type":"integer"},"^x":{"type":"null"}},"additionalProperties":false}`,
			`{"aa":1,"id":"s","xy":null}`, `{"aa":"s"} {"xy":1}`, `"patternProperties" at # is`},
		"partly open object": {`{"patternProperties":{` + twice + `:{"type":"integer"}},"additionalProperties":{"type":"string"}}`,
			`{"aa":1,"ab":"s"}`, `{"ab":null}`, "backreference"},
		"unevaluated": {`{` + in2020 + `"required":["aa"],"allOf":[{"patternProperties":{` + twice + `:true}}],"unevaluatedProperties":false}`,
			`{"aa":1}`, `{}`, "backreference"},
		"maxContains": {`{` + in2020 + `"contains":` + unknown + `,"maxContains":1}`, `["aa","ab"]`, `[1]`, `"maxContains"`},
		"dynamic reference": {`{` + in2020 + `"$dynamicAnchor":"n","pattern":` + twice + `,"maxItems":1,"items":{"not":{"$dynamicRef":"#n"}}}`,
			`["ab"]`, `["ab","ab"]`, `"not" at #/items`},
		"cycle":        {`{"required":["a"],"allOf":[{"$ref":"#"},{"required":["b"]}]}`, `{"a":1,"b":1}`, `{"a":1} {"b":1}`, "#/allOf/0 is not checked: it refers to itself"},
		"huge pattern": {`{"type":"string","pattern":"^a{1,9999999}$"}`, `"a"`, `1`, "too large"},
		"unused gap":   {`{"type":"null","definitions":{"a":` + unknown + `}}`, `null`, `1`, ""},

		"format": {`{"items":[{"format":"date"},{"format":"uuid"}]}`, `["x"]`, ``, `"format" at #/items/0 and 1 more`},
		"format in oneOf": {`{"oneOf":[{"type":"string","format":"date"},{"type":"string","format":"date-time"}]}`,
			`"2031-03-04"`, `"x" 1`, `"format"`},
		"later keyword": {`{"type":"array","prefixItems":[false]}`, `[1]`, `1`, `"prefixItems" at # is not checked: draft 7 has no such keyword`},
		"beside $ref":   {`{"items":{"$ref":"#","maxItems":0},"type":"array"}`, `[[[]]]`, `[1]`, `"maxItems" at #/items`},
	} {
		t.Run(name, func(t *testing.T) { v.check(t, core.Source{}) })
	}
}

func TestTakesWhatConfluentTakes(t *testing.T) {
	for name, v := range map[string]verdicts{
		"unknown metaschema": {`{"$schema":"http://example.com/meta#","type":"object","if":true,"then":{"required":["a"]}}`, `{"a":1}`, `{} 1`, ""},
		"self-describing": {`{"$schema":"http://iglucentral.com/schemas/com.snowplowanalytics.self-desc/schema/jsonschema/1-0-0#",
			"self":{"vendor":"v","format":"jsonschema"},"properties":{"a":{"$schema":"x","type":["string","null"]}}}`, `{"a":null}`, `{"a":1}`, ""},
		"unversioned is draft 4":    {`{` + inUnversioned + `"minimum":1,"exclusiveMinimum":true,"items":[false]}`, `2 []`, `1 [1]`, ""},
		"unversioned with new form": {`{` + inUnversioned + `"exclusiveMinimum":1,"maximum":3,"exclusiveMaximum":true,"prefixItems":[{"const":1}]}`, `2 [1]`, `1 3 [2]`, ""},
		"draft 4":                   {`{` + in4 + `"required":[],"dependencies":{"a":[]},"exclusiveMaximum":true,"properties":{"a":false}}`, `{} 1`, `{"a":1}`, ""},
		"id of draft 4":             {`{` + in4 + `"items":{"$ref":"#a"},"definitions":{"a":{"id":"#a","type":"null"}}}`, `[null]`, `[1]`, ""},
		"repeats":                   {`{"type":["object","object"],"required":["a","a"],"properties":{"a":{"enum":[1,1.0]}}}`, `{"a":1}`, `{} {"a":2}`, ""},
		"repeated ids":              {`{"items":[{"$id":"a","type":"null"},{"$id":"a","const":1},{"$id":"#b"},{"$id":"#b"}]}`, `[null,1]`, `[null,2]`, ""},
		"fragment id":               {`{` + in2020 + `"items":{"$id":"#/items","type":"null"}}`, `[null]`, `[1]`, ""},
		"empty lists":               {`{"allOf":[],"items":[],"properties":{"a":{"anyOf":[]}}}`, `[1] {}`, `{"a":1}`, ""},
		"annotations":               {`{"examples":"a","$comment":1,"type":"null"}`, `null`, `1`, ""},
		"odd numbers":               {`{"minLength":-1,"maxLength":1e30,"multipleOf":-2}`, `"abc" 4`, `3`, ""},
		"unused mistake":            {`{"type":"null","definitions":{"a":{"type":"text"},"b":1}}`, `null`, `1`, ""},
		"target outside keywords":   {`{"items":{"$ref":"#/components/a"},"components":{"a":{"required":["a","a"]}}}`, `[{"a":1}]`, `[{}]`, ""},
		"grouped definitions": {`{"items":[{"$ref":"#/definitions/group/title"},{"$ref":"#/definitions/group/type"}],
			"definitions":{"group":{"title":{"type":"null"},"type":{"const":1,"format":"f"}}}}`, `[null,1]`, `[1] [null,2]`, "#/definitions/group/type is"},
		"ids outside keywords": {`{"items":[{"$ref":"#a"},{"$ref":"http://example.com/b"},{"$ref":"#c"}],
			"$defs":{"a":{"$id":"#a","const":1},"b/b":{"$id":"http://example.com/b","const":2},"c":{"$anchor":"c","const":3}}}`,
			`[1,2,3]`, `[0] [1,0] [1,2,0]`, ""},
		"definitions as $defs": {`{"items":[{"$ref":"#/$defs/a"},{"$ref":"#/$defs/b"}],
			"$defs":{"b":{"const":2}},"definitions":{"a":{"const":1},"b":{"const":0}}}`, `[1,2]`, `[0] [1,0]`, ""},
		"pointer as an id": {`{"items":{"$ref":"#/x"},"definitions":{"a":{"$id":"#/x","const":1}}}`, `[1]`, `[2]`, ""},
		"loose pointers": {`{"type":"array","items":[{"$ref":"#/"},{"$ref":"#/definitions/a+b"}],"definitions":{"a b":{"const":1}}}`,
			`[[],1]`, `[1] [[],2]`, ""},
		"pointer under an id": {`{"items":{"$id":"http://example.com/a","items":{"$ref":"#/definitions/a"}},"definitions":{"a":{"type":"null"}}}`,
			`[[null]]`, `[[1]]`, ""},
	} {
		t.Run(name, func(t *testing.T) { v.check(t, core.Source{}) })
	}
}

func TestLaxChecksAllButTheMistake(t *testing.T) {
	for name, v := range map[string]verdicts{
		"type":       {`{"properties":{"a":{"type":"text"},"b":{"type":"null"}}}`, `{"a":1}`, `{"b":1}`, `"type" at #/properties/a`},
		"under not":  {`{"type":"number","not":{"minimum":"5"}}`, `1`, `"a"`, `"minimum" at #/not`},
		"no schema":  {`{"properties":{"a":"string"},"additionalProperties":false}`, `{"a":1}`, `{"b":1}`, "the schema at #/properties/a"},
		"properties": {`{"properties":[],"additionalProperties":false,"required":["a"]}`, `{"a":1}`, `{}`, `"properties"`},
		"id":         {`{"$id":1,"readOnly":"yes","type":"null"}`, `null`, `1`, ""},
		"old form":   {`{"minimum":1,"exclusiveMinimum":true}`, `2`, `1`, ""},
		"old tuple":  {`{` + in2020 + `"items":[{"const":1}],"additionalItems":false}`, `[1]`, `[2] [1,1]`, ""},
		"pattern":    {`{"type":"string","pattern":"("}`, `"a"`, `1`, "malformed"},
		"dangling":   {`{"type":"array","items":{"$ref":"#/definitions/a"}}`, `[1]`, `1`, "leads to nothing"},
		"remote": {`{` + in2020 + `"required":["a"],"$ref":"http://example.com/a#/$defs/b","unevaluatedProperties":false}`,
			`{"a":1}`, `{}`, "http://example.com/a#/$defs/b is not checked"},
		"no repair": {`["no schema"]`, `1`, ``, "only that a record is JSON"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := Parse(core.Source{Text: v.schema}); err == nil {
				t.Error("it parses without Lax")
			}
			v.check(t, core.Source{Lax: true})
		})
	}
}

func TestReferencesAreRepairedToo(t *testing.T) {
	src := core.Source{References: []core.Reference{
		{Name: "meta", Text: `{` + in2020 + `"type":"object"}`},
		{Name: "old.json", Text: `{"parts":{"a":{"minimum":1,"exclusiveMinimum":true,"type":"decimal"}}}`},
	}}
	v := verdicts{`{"$schema":"http://example.com/meta","prefixItems":[{"$ref":"old.json#/parts/a"}]}`, `[2]`, `[1]`, `"type" at old.json#/parts/a`}
	v.check(t, src)
}

func TestUncheckedIsBounded(t *testing.T) {
	parts := slices.Repeat([]string{`{"pattern":` + twice + `}`}, 50)
	unchecked := mustParse(t, `{"allOf":[`+strings.Join(parts, ",")+`]}`).Unchecked()
	if len(unchecked) != 21 || unchecked[20] != "30 more parts are not checked" {
		t.Errorf("got %q", unchecked)
	}
}

func TestARepeatedKeyIsRejected(t *testing.T) {
	wide := ""
	for i := range 100 {
		wide += fmt.Sprintf(`"m%d":0,`, i)
	}

	for _, schema := range []string{`{"properties":{"a":{"type":"integer"}}}`, `{"minProperties":1}`} {
		s := mustParse(t, schema)
		for _, record := range []string{`{"a":1,"a":2}`, `{"a":"x","\u0061":2}`, `{"b":[{"a":1,"c":{},"a":1}]}`, `{"a":1,` + wide + `"a":2}`} {
			err := s.Validate([]byte(record), core.NewBudget())
			if err == nil || !strings.Contains(err.Error(), `the key "a" appears twice`) {
				t.Errorf("%s on %.40s: %v", schema, record, err)
			}
		}
		if err := s.Validate([]byte(`{"a":1,"b":{"a":"a\":"},"c":[{"a":1},{"a":1}]}`), core.NewBudget()); err != nil {
			t.Errorf("%s on one name in several objects: %v", schema, err)
		}
	}
}
