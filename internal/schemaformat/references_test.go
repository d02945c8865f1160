package schemaformat

import (
	"strings"
	"testing"
)

var child = jsonText(`{"required":["id"],"definitions":{"d":{"required":["id"]}}}`)

// wantChildChecked requires that the property c must match child.
func wantChildChecked(t *testing.T, s *Schema) {
	t.Helper()
	wantError(t, s.Validate([]byte(`{"c":{"id":1}}`), NewBudget()), "")
	wantError(t, s.Validate([]byte(`{"c":{}}`), NewBudget()), "id")
}

// wantOnlyNote requires one unchecked part, whose sentence contains want.
func wantOnlyNote(t *testing.T, s *Schema, want string) {
	t.Helper()
	if notes := s.Unchecked(); len(notes) != 1 || !strings.Contains(notes[0], want) {
		t.Errorf("unchecked = %q, want %q", notes, want)
	}
}

func TestRelativeRefUnderAnIDWithoutPath(t *testing.T) {
	for name, text := range map[string]string{
		"a URN":       `{"$id":"urn:x:p","required":["c"],"properties":{"c":{"$ref":"c.json"}}}`,
		"a tag":       `{"$id":"tag:shop,2024:p","properties":{"c":{"$ref":"./c.json"}}}`,
		"a pointer":   `{"$id":"urn:x:p","properties":{"c":{"$ref":"c.json#/definitions/d"}},"definitions":{"d":{}}}`,
		"a nested id": `{"properties":{"c":{"$id":"urn:x:c","allOf":[{"$ref":"c.json"}]}}}`,
		"draft 4":     `{"$schema":"http://json-schema.org/draft-04/schema#","id":"urn:x:p","properties":{"c":{"$ref":"c.json"}}}`,
	} {
		t.Run(name, func(t *testing.T) {
			src := jsonText(text)
			wantChildChecked(t, mustParse(t, with(src, "c.json", child)))

			_, err := Parse(src)
			wantError(t, err, "add a reference")

			src.Lax = true
			wantOnlyNote(t, mustParse(t, src), "not among the schema's references")
		})
	}
}

func TestRefUnderAURNFindsItsOwnDocument(t *testing.T) {
	for _, text := range []string{
		`{"$id":"urn:x:p","properties":{"c":{"$ref":"#/definitions/d"}},"definitions":{"d":{"required":["id"]}}}`,
		`{"$id":"urn:x:p","properties":{"c":{"$ref":"urn:x:p#/definitions/d"}},"definitions":{"d":{"required":["id"]}}}`,
		`{"$id":"urn:x:p","properties":{"c":{"$ref":"c.json"}},"definitions":{"d":{"$id":"c.json","required":["id"]}}}`,
	} {
		wantChildChecked(t, mustParse(t, jsonText(text)))
	}
}

func TestRefTakesTheReferenceWithItsExactName(t *testing.T) {
	src := with(jsonText(`{"properties":{"c":{"$ref":"../c.json"}}}`), "c.json", jsonText(`{}`))
	wantChildChecked(t, mustParse(t, with(src, "../c.json", child)))
}

func TestDoubtfulRefIsNamed(t *testing.T) {
	similar := mustParse(t, with(jsonText(`{"properties":{"c":{"$ref":"other/c.json"}}}`), "c.json", child))
	wantOnlyNote(t, similar, `it counts as the reference "c.json"`)
	wantChildChecked(t, similar)

	own := mustParse(t, with(jsonText(`{"$id":"c.json","properties":{"c":{"$ref":"c.json"}}}`), "c.json", child))
	wantOnlyNote(t, own, "it leads to the schema's own id")
}
