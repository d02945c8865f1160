package jsonschema

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// The same pattern is written with and without a backreference, and put into each pair of keywords.
func TestAGapRejectsNoValidRecord(t *testing.T) {
	const known, unknown = `"^aa$"`, `"^(a)\\1$"`
	leaves := []string{`{"pattern":@}`, `{"patternProperties":{@:{"type":"string"}}}`}
	contexts := []string{
		`{"not":@}`,
		`{"oneOf":[@,{"type":"string"},{"minLength":2,"required":["ab"]}]}`,
		`{"if":@,"then":{"maxLength":2,"maxProperties":1},"else":{"properties":{"ab":true}}}`,
		`{"contains":@,"minContains":0,"maxContains":1,"unevaluatedItems":false}`,
		`{"anyOf":[@,true],"unevaluatedProperties":false}`,
		`{"propertyNames":@}`,
		`{"properties":{"aa":true},"additionalProperties":@}`,
	}
	records := strings.Fields(`"aa" "ab" "abc" 1 [] ["aa"] ["aa","ab"] ["aa","aa"] [{"aa":1}] {} {"aa":1} {"aa":"ab"}
		{"ab":"aa"} {"ab":"ab"} {"aa":"aa","ab":1} {"ab":{"aa":1}}`)
	fill := func(outer, inner string) string { return strings.Replace(outer, "@", inner, 1) }

	for _, outer := range contexts {
		for _, inner := range contexts {
			for _, leaf := range leaves {
				text := "{" + in2020 + fill(outer, fill(inner, leaf))[1:]
				exact, relaxed := mustParse(t, fill(text, known)), mustParse(t, fill(text, unknown))

				for _, record := range records {
					valid := exact.Validate([]byte(record), core.NewBudget()) == nil
					if err := relaxed.Validate([]byte(record), core.NewBudget()); valid && err != nil {
						t.Errorf("%s rejects %s: %v", relaxed.Text(), record, err)
					}
				}
			}
		}
	}
}
