package jsonschema

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

const schemas = `true false {"type":"integer"} {"type":["number","null"],"minimum":1,"maximum":2.5}
{"exclusiveMinimum":0,"exclusiveMaximum":2} {"maximum":9007199254740992} {"multipleOf":2}
{"enum":[1,"a",null,[1.0],{"a":1},0.5]} {"const":100} {"const":1,"enum":[1,2]} {"uniqueItems":true}
{"minLength":2,"maxLength":3} {"pattern":"^[^a]"} {"items":{"type":"integer"},"maxItems":1}
{"items":[{"type":"string"}]} {"required":["a","b"],"additionalProperties":{"type":"integer"}}
{"properties":{"a":{"type":"string"}}}
{"properties":{"a":{"$ref":"#"}},"additionalProperties":false}
{"oneOf":[{"type":"integer"},{"type":"number"}]} {"anyOf":[{"type":"null"},{"type":"array"}]}
{"allOf":[{"type":"null"},{"type":"array"}]} {"anyOf":[{}],"oneOf":[{"type":"null"}]}
{"allOf":[{}],"minimum":2} {"not":{"type":"string"}} {"dependencies":{"a":["b"]}}
{"patternProperties":{"a":false}} {"propertyNames":{"const":"b"}} {"contains":{"const":1}}`

const values = `null true nul 0 -0 1 1.0 01 1. - 2 2.5 2.50000000000000000001 0.99999999999999999999
5e-1 1e2 9007199254740993 "a" "\u0061" "é" "ab" "\n" "\x" "a [] [1] [1,1.0] [1,] [,1] [1]] {}
{"a":1} {"\u0061":1} {"a":1,"b":2} {"a":1,"a":"x"} {"a":{"b":1}} {"a":1,} {"a"1}`

func parseAll(t testing.TB) (all []*Schema) {
	for text := range strings.FieldsSeq(schemas) {
		s, err := Parse(core.Source{Text: text})
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, s)
	}
	return all
}

// FuzzValidateAgreesWithLibrary checks the scanner and the callbacks against the unchanged library.
func FuzzValidateAgreesWithLibrary(f *testing.F) {
	all := parseAll(f)
	for value := range strings.FieldsSeq(values) {
		f.Add([]byte(value))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		for _, s := range all {
			value, want := core.ParseJSON(payload, core.MaxDepth, maxRecordVisits)
			if want == nil {
				want = s.root.Validate(value)
			}
			got := s.Validate(payload, core.NewBudget())
			if (got == nil) != (want == nil) && !errors.Is(got, core.ErrVisits) {
				t.Errorf("%s on %q: got %v, want %v", s.Text(), payload, got, want)
			}
		}
	})
}

func TestAWrongNameIsReportedForItsOwnObject(t *testing.T) {
	s := mustParse(t, `{"properties":{"a":{"propertyNames":{"maxLength":1}},"b":{"type":"integer"}}}`)
	const want = `field "a": the value does not satisfy "propertyNames"`

	// The library visits the members in a random order.
	for range 100 {
		err := s.Validate([]byte(`{"a":{"long":1},"b":1}`), core.NewBudget())
		if err == nil || err.Error() != want {
			t.Fatalf("got %v, want %s", err, want)
		}
	}
}

func TestCompatibleReaderAcceptsWritersValues(t *testing.T) {
	accepts := func(s *Schema, value string) bool {
		return s.Validate([]byte(value), core.NewBudget()) == nil
	}
	all := parseAll(t)
	for _, reader := range all {
		for _, writer := range all {
			// Compare does not look for branches of oneOf that overlap.
			if len(reader.root.OneOf) > 1 || Compare(reader, writer, false) != nil {
				continue
			}
			for value := range strings.FieldsSeq(values) {
				if accepts(writer, value) && !accepts(reader, value) {
					t.Errorf("%s rejects the value %s of %s", reader.Text(), value, writer.Text())
				}
			}
		}
	}
}
