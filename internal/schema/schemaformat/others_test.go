package schemaformat

import (
	"strings"
	"testing"
)

func TestSchemasOfOtherTools(t *testing.T) {
	mustParse(t, Source{Type: Protobuf, Text: "CgdtLnByb3RvIhkKAU0SCQoBYRgBIAEoCRIJCgFiGAIgASgJYgZwcm90bzM="}) // without JSON names
	mustParse(t, proto3(`message A { int32 a = 1 [(confluent.field_meta) = {doc: "x"}]; }`))
	mustParse(t, Source{Type: JSON, Text: `{"examples":"a"}`, Lax: true})
	s := mustParse(t, jsonText(`{"pattern":"^\\u0041\\s[\\s,][^]$"}`))
	wantError(t, s.Validate([]byte("\"A\u00a0\u00a0x\""), NewBudget()), "")
	wantError(t, s.Validate([]byte(`"B  x"`), NewBudget()), "pattern")
}

func TestSchemasThatExpandAreRejected(t *testing.T) {
	_, err := Parse(Source{Type: Avro, Text: `{"type":"fixed","size":1,"name":"` + strings.Repeat("n", 1000) + `.F","aliases":["a"` + strings.Repeat(`,"a"`, 5000) + `]}`})
	wantError(t, err, "aliases")
	_, err = Parse(proto3("option (o) = {l: [{}" + strings.Repeat(",{}", 300_000) + "]};"))
	wantError(t, err, "30,000")
}

func TestLenientFindsAChangedProperty(t *testing.T) {
	const a, b = `{"properties":{"a":{"type":"string"}}}`, `{"properties":{"b":{"type":"string"}}}`
	for writer, reader := range map[string]string{
		`{"allOf":[` + a + "," + b + `]}`: `{"properties":{"a":{"type":"string"},"b":{"type":"T"}}}`,
		`{"oneOf":[` + a + "," + b + `]}`: `{"oneOf":[{"properties":{"a":{"type":"T"}}},` + b + `]}`,
	} {
		for _, kind := range []string{"string", "integer"} {
			if reasons := Compare(mustParse(t, jsonText(strings.Replace(reader, "T", kind, 1))), mustParse(t, jsonText(writer)), true); (len(reasons) == 0) != (kind == "string") {
				t.Errorf("%s with %s: %q", reader, kind, reasons)
			}
		}
	}
}
