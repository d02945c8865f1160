package jsonschema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

func labelled(keyword string, count int, more ...string) string {
	branches := more
	for i := range count {
		branches = append(branches, fmt.Sprintf(`{"const":"C%d","title":"Country %d"}`, i, i))
	}
	return fmt.Sprintf(`{%q:[%s]}`, keyword, strings.Join(branches, ","))
}

func TestLongLabelledListTakesManyValues(t *testing.T) {
	for _, keyword := range []string{"oneOf", "anyOf"} {
		s := mustParse(t, `{"items":`+labelled(keyword, 250, `{"type":"null"}`)+`}`)
		values := strings.Repeat(`"C249",null,`, 500)

		if err := s.Validate([]byte(`[`+values+`"C0"]`), core.NewBudget()); err != nil {
			t.Errorf("%s: %v", keyword, err)
		}
		err := s.Validate([]byte(`[`+values+`"C250"]`), core.NewBudget())
		if err == nil || !strings.Contains(err.Error(), errNotListed.Error()) {
			t.Errorf("%s: got %v for a value that is not listed", keyword, err)
		}
	}
}

func TestJoinedListsKeepTheirVerdicts(t *testing.T) {
	extras := []string{
		`{"const":"C1"}`, `{"enum":["C2","x",1.0]}`, `{"const":1}`, `{"const":"y","type":"integer"}`, `{"const":2.0,"type":"integer"}`,
		`{"const":"z","minLength":2}`, `{"enum":["a","b"],"const":"b"}`, `{"enum":["a","a",{"k":[1]}]}`, `{"type":"string"}`,
	}
	payloads := strings.Fields(`"C0" "C1" "C2" "C9" "x" "y" "z" "a" "b" 1 2 2.5 null {"k":[1.0]}`)

	for _, keyword := range []string{"oneOf", "anyOf"} {
		for _, one := range extras {
			for _, other := range extras {
				s := mustParse(t, labelled(keyword, minLabelled, one, other))
				for _, payload := range payloads {
					expectLibraryVerdict(t, s, []byte(payload))
				}
			}
		}
	}
}

func expectLibraryVerdict(t *testing.T, s *Schema, payload []byte) {
	t.Helper()

	value, _ := core.ParseJSON(payload, core.MaxDepth, maxRecordVisits)
	want := s.root.Validate(value)
	if got := s.Validate(payload, core.NewBudget()); (got == nil) != (want == nil) {
		t.Errorf("%s on %s: got %v, want %v", s.Text(), payload, got, want)
	}
}
