package schemaformat

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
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
			notes := mustParse(t, src).Unchecked()
			if len(notes) == 0 || !strings.Contains(notes[0], "not among the schema's references") {
				t.Errorf("unchecked = %q, want the missing reference named", notes)
			}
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

// reexport returns a file that only passes on a file with the given declarations.
func reexport(declarations string) Source {
	return with(proto3(`import public "d.proto";`), "d.proto", proto3("package shop;"+declarations))
}

func TestReexportedMessagesCount(t *testing.T) {
	const declarations = `message C {} message D { string a = 1; }`
	once := reexport(declarations)
	twice := proto3(`import public "once.proto";`)
	twice.References = once.References
	twice = with(twice, "once.proto", once)

	for _, src := range []Source{once, twice} {
		s := mustParse(t, src)
		wantSame(t, src, s.Serialized())

		payload, err := s.Encode([]byte(`{"a":"x"}`), Options{Message: "D"})
		wantError(t, err, "")
		if want := "\x02\x02\x0a\x01x"; string(payload) != want {
			t.Errorf("the payload is %q, want %q", payload, want)
		}
		wantError(t, s.Validate(payload, NewBudget()), "")

		if text, err := s.Decode(payload, Options{}); string(text) != `{"a":"x"}` {
			t.Errorf("it is decoded as %s, %v", text, err)
		}
		if name, err := s.RecordName(payload); name != "shop.D" {
			t.Errorf("its name is %q, %v", name, err)
		}
	}
}

func TestReexportedMessagesAreCompared(t *testing.T) {
	const text, number = `message D { string a = 1; }`, `message D { int32 a = 1; }`
	several := func(declarations string) Source {
		src := with(reexport(declarations), "e.proto", proto3(`message E {}`))
		src.Text += `import public "e.proto";`
		return src
	}

	for name, row := range map[string]struct {
		reader, writer Source
		compatible     bool
	}{
		"a changed field":                 {reexport(number), reexport(text), false},
		"a message that moves":            {reexport(text), proto3("package shop;" + text), true},
		"several imports, unchanged":      {several(text), several(text), true},
		"several imports, one changed":    {several(number), several(text), false},
		"several imports, a message gone": {several(""), several(text), false},
		"a second import":                 {several(text), reexport(text), false},
	} {
		reasons := Compare(mustParse(t, row.reader), mustParse(t, row.writer), false)
		if (len(reasons) == 0) != row.compatible {
			t.Errorf("%s: reasons = %q, want compatible = %v", name, reasons, row.compatible)
		}
	}
}

func TestTreeOfReferencesHasALimit(t *testing.T) {
	for versions, wantTooLarge := range map[int32]bool{200: false, 201: true} {
		// Each version refers to the next.
		fetch := func(a core.Address) (string, []core.Address, error) {
			if a.Version == versions {
				return "{}", nil, nil
			}
			return "{}", []core.Address{{Name: "next", Subject: "s", Version: a.Version + 1}}, nil
		}
		tree, err := core.FetchTree([]core.Address{{Name: "next", Subject: "s", Version: 1}}, fetch)
		if err != nil || tree.TooLarge != wantTooLarge {
			t.Fatalf("%d versions: too large: %t, %v", versions, tree.TooLarge, err)
		}
		if !wantTooLarge {
			continue
		}

		if _, err := Parse(Source{Type: JSON, Text: "{}", Tree: tree}); err == nil {
			t.Error("a new schema with too many references was taken")
		}
		stored := mustParse(t, Source{Type: JSON, Text: "{}", Tree: tree, Lax: true})
		if len(stored.Unchecked()) == 0 {
			t.Error("a stored schema with too many references passes for checked")
		}
	}
}
