package schemaformat

import (
	"strings"
	"testing"
)

const matchesBoth = "may match both"

func oneOfSource(branches string) Source { return jsonText(`{"oneOf":[` + branches + `]}`) }

func TestANewBranchOfOneOfMayNotOverlap(t *testing.T) {
	tagged := func(kind string) string {
		return `{"type":"object","required":["kind"],"properties":{"kind":{"const":"` + kind + `"}}}`
	}
	open := func(name string) string {
		return `{"type":"object","required":["` + name + `"],"properties":{"` + name + `":{"type":"string"}}}`
	}
	closed := func(name string) string { return strings.Replace(open(name), "{", `{"additionalProperties":false,`, 1) }
	const text, short = `{"type":"string"}`, `{"type":"string","maxLength":3}`

	for _, c := range []struct{ before, after, strict, lenient string }{
		{text, text + `,{"type":"integer"}`, "", ""},
		{text, text + "," + short, matchesBoth, matchesBoth},
		{short, short + `,{"type":"string","minLength":4}`, "", ""},
		{`{"type":"integer"},` + text, `{"type":"integer"},{"type":"number"},` + text, matchesBoth, matchesBoth},
		{`{"const":1},{"const":2}`, `{"const":3},{"const":2},{"const":1}`, "", ""},
		{`{"const":1},{"const":2}`, `{"const":1},{"enum":[1,2]}`, matchesBoth, matchesBoth},
		{tagged("a"), tagged("b") + "," + tagged("a"), "", ""},
		{tagged("a"), tagged("a") + "," + tagged("a"), matchesBoth, matchesBoth},
		{closed("a"), closed("a") + "," + open("b"), "", ""},

		// An open object may have had the new branch's property.
		{open("a") + "," + open("b"), open("a") + "," + open("b") + "," + open("c"), matchesBoth, ""},
		{open("a"), open("a") + `,{"type":"object"}`, matchesBoth, matchesBoth},

		// These overlapped before, so the writer has no value in both.
		{open("a") + "," + open("b"), open("b") + "," + open("a") + "," + text, "", ""},
	} {
		before, after := mustParse(t, oneOfSource(c.before)), mustParse(t, oneOfSource(c.after))
		wantReason(t, after, before, false, c.strict)
		wantReason(t, after, before, true, c.lenient)
	}
}

func TestASchemaWithOneOfReadsItself(t *testing.T) {
	const overlapping = `{"oneOf":[{"required":["a"]},{"required":["a","b"]},{"properties":{"c":{"$ref":"#"}}}]}`
	sources := []Source{
		jsonText(overlapping),
		oneOfSource(overlapping + `,{"required":["a"]}`),
		oneOfSource(series(200, `{"required":["p@"]}`, ",")),
	}
	for seed := range seeds(100) {
		sources = append(sources, jsonText(randomJSONSchema(seeded(seed))))
	}

	for _, source := range sources {
		for _, lenient := range []bool{false, true} {
			reasons := strings.Join(Compare(mustParse(t, source), mustParse(t, source), lenient), "\n")
			if strings.Contains(reasons, matchesBoth) || strings.Contains(reasons, "million") {
				t.Errorf("%.300s, lenient %v: %s", source.Text, lenient, reasons)
			}
		}
	}
}

func TestAKeywordThatNoValueMeetsIsRefusedButStillLoads(t *testing.T) {
	for _, text := range []string{`{"enum":[]}`, `{"properties":{"a":{"enum":[]}}}`, `{"type":[]}`, `{"maxLength":-1}`} {
		_, err := Parse(jsonText(text))
		wantError(t, err, "correct it")

		stored := mustParse(t, Source{Type: JSON, Text: text, Lax: true})
		wantError(t, stored.Validate([]byte(`{"a":1}`), NewBudget()), "")
	}

	// From draft 2019-09 on it is valid, and allows nothing.
	const later = `{"$schema":"https://json-schema.org/draft/2020-12/schema","enum":`
	wantReason(t, mustParse(t, jsonText(later+`[]}`)), mustParse(t, jsonText(later+`["a"]}`)), false, "type string")
}

func TestAWiderBranchOfOneOfMayNotOverlap(t *testing.T) {
	// The value {"b":1} matches only this branch before each change, and the other one too after it.
	const other = `,{"type":"object","required":["b"],"properties":{"b":{}},"additionalProperties":false}`

	for _, c := range []struct{ before, after string }{
		{
			`{"type":"object","required":["a"],"properties":{"a":{"default":1}}}`,
			`{"type":"object","properties":{"a":{"default":1}}}`,
		},
		{
			`{"type":"object","properties":{"a":{}},"additionalProperties":false}`,
			`{"type":"object","properties":{"a":{},"b":{}},"additionalProperties":false}`,
		},
	} {
		before := mustParse(t, oneOfSource(c.before+other))
		after := mustParse(t, oneOfSource(c.after+other))
		wantError(t, before.Validate([]byte(`{"b":1}`), NewBudget()), "")

		wantReason(t, after, before, false, matchesBoth)
		wantReason(t, after, before, true, matchesBoth)
	}
}

func TestAOneOfSaysNothingAboutAnotherUseOfItsBranch(t *testing.T) {
	const definitions = `"definitions":{
		"short":{"type":"string","maxLength":3},
		"shortOrLong":{"anyOf":[{"$ref":"#/definitions/short"},{"type":"string","minLength":9}]},
		"starts":{"type":"string","pattern":"^a"},
		"read":{"anyOf":[{"oneOf":[{"$ref":"#/definitions/short"},{"$ref":"#/definitions/starts"}]},{"type":"string","minLength":9}]}}`
	withProperties := func(a, b string) *Schema {
		return mustParse(t, jsonText(`{`+definitions+`,"properties":{"a":`+a+`,"b":`+b+`}}`))
	}
	const read, shortOrLong = `{"$ref":"#/definitions/read"}`, `{"$ref":"#/definitions/shortOrLong"}`

	// The writer's oneOf keeps "ab" out of the property a, but not out of b.
	writer := withProperties(`{"oneOf":[`+shortOrLong+`,{"$ref":"#/definitions/starts"}]}`, shortOrLong)
	wantReason(t, withProperties(read, read), writer, false, "no branch")
}

func TestAOneOfSaysNothingAboutTheValuesOfProperties(t *testing.T) {
	const (
		first  = `{"type":"object","allOf":[{"properties":{"p":{}}},{"properties":{"q":{"type":"object","required":["x"]}}}]}`
		second = `{"type":"object","required":["x"]}`
		ofQ    = `{"oneOf":[{"type":"object","required":["x"],"properties":{"q":false}},{"type":"object","required":["x"]}]}`
	)
	writer := mustParse(t, oneOfSource(first+","+second))
	reader := mustParse(t, jsonText(`{"type":"object","properties":{"p":{},"q":`+ofQ+`}}`))
	wantReason(t, reader, writer, true, matchesBoth)
}
