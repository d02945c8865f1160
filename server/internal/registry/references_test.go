package registry

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacopy"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

func refer(name, subject string, version int32) schemas.Reference {
	return schemas.Reference{Name: name, Subject: subject, Version: version}
}

// diamond is a schema that refers to x and y, which refer to versions 1 and 2 of z under one name.
type diamond struct {
	format, name      string
	z1, z2, x, y, top string
}

const topID = 5

// versions returns the diamond's versions, of which the last is the top.
func (d diamond) versions() []schemas.Version {
	all := []schemas.Version{
		{Subject: "z", Version: 1, Schema: d.z1},
		{Subject: "z", Version: 2, Schema: d.z2},
		{Subject: "x", Version: 1, Schema: d.x, References: []schemas.Reference{refer(d.name, "z", 1)}},
		{Subject: "y", Version: 1, Schema: d.y, References: []schemas.Reference{refer(d.name, "z", 2)}},
		{Subject: "top", Version: 1, Schema: d.top, References: []schemas.Reference{refer("X", "x", 1), refer("Y", "y", 1)}},
	}
	for i := range all {
		all[i].ID = int32(i + 1)
		all[i].SchemaType = d.format
	}
	return all
}

// register imports all but the top, and returns the response to the top's registration.
func (d diamond) register(r rig) (code int, body string) {
	all := d.versions()
	r.copyIn(schemacopy.Options{}, dumpWith(all[:topID-1]...))

	top := all[topID-1]
	top.ID = 0
	return r.send(post("/subjects/top/versions?unchecked=true", top))
}

// imported returns the top as the broker parses it after an import.
func (d diamond) imported(r rig) *schemaformat.Schema {
	r.copyIn(schemacopy.Options{}, dumpWith(d.versions()...))
	parsed, err := r.parsed(r.View().Registry(), topID)
	if err != nil {
		r.Fatal(err)
	}
	return parsed
}

// avroRecord takes fields as "name:type".
func avroRecord(name string, fields ...string) string {
	var objects []string
	for _, field := range fields {
		name, typ, _ := strings.Cut(field, ":")
		objects = append(objects, fmt.Sprintf(`{"name":%q,"type":%s}`, name, typ))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(objects, ","))
}

func avroDiamond(z2 string) diamond {
	return diamond{
		format: schemas.Avro, name: "Z",
		z1: avroRecord("Z", `amount:"int"`, `fee:"int"`), z2: z2,
		x: avroRecord("X", `z:"Z"`), y: avroRecord("Y", `z:"Z"`), top: avroRecord("T", `x:"X"`, `y:"Y"`),
	}
}

var (
	swappedFields = avroRecord("Z", `fee:"int"`, `amount:"int"`)
	addedField    = avroRecord("Z", `amount:"int"`, `fee:"int"`, `tax:"int"`)
)

const bothVersions = `version 1 of subject "z" and in version 2 of subject "z"`

func wantFault(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("error = %v, want %q", err, part)
	}
}

func TestNewAvroSchemaNeedsOneDefinitionOfEachType(t *testing.T) {
	inline := avroDiamond(addedField)
	inline.z2 = `"int"`
	inline.name = "part"
	inline.y = avroRecord("Y", "z:"+addedField)

	unused := avroDiamond(addedField)
	unused.top = avroRecord("T", `n:"int"`)

	for name, row := range map[string]struct {
		diamond
		refusal string
	}{
		"swapped fields":       {avroDiamond(swappedFields), `version 1 of subject \"z\" and in version 2 of subject \"z\"`},
		"an added field":       {avroDiamond(addedField), "make all references lead to one definition"},
		"a type written out":   {inline, `version 1 of subject \"z\" and in version 1 of subject \"y\"`},
		"a doc and a default":  {avroDiamond(avroRecord("Z", `amount:"int","doc":"d"`, `fee:"int","default":0`)), ""},
		"a type that is spare": {unused, ""},
	} {
		t.Run(name, func(t *testing.T) {
			code, body := row.register(newRig(t))
			if row.refusal == "" && !strings.Contains(body, `"unchecked":[]`) {
				t.Errorf("got %s, want a registration without notes", body)
			}
			if row.refusal != "" && (code != schemas.InvalidSchema || !strings.Contains(body, row.refusal)) {
				t.Errorf("got %s, want a refusal with %s", body, row.refusal)
			}
		})
	}
}

func TestStoredAvroRecordWithTwoMeaningsStaysRaw(t *testing.T) {
	r := newRig(t)
	d := avroDiamond(swappedFields)
	s := d.imported(r)
	if notes := s.Unchecked(); len(notes) != 1 || !strings.Contains(notes[0], bothVersions) {
		t.Errorf("unchecked = %q, want both versions named", notes)
	}

	_, err := s.Decode([]byte{2, 4, 2, 4}, schemaformat.Options{})
	wantFault(t, err, bothVersions)
	_, err = s.Encode([]byte(`{"x":{"z":{"amount":1,"fee":2}},"y":{"z":{"amount":1,"fee":2}}}`), schemaformat.Options{})
	wantFault(t, err, bothVersions)

	// A producer that starts still finds its version.
	top := d.versions()[topID-1]
	top.ID = 0
	top.Schema = " " + top.Schema
	r.wantText(post("/subjects/top/versions", top), `"id":5`)
}

func TestStoredAvroRecordIsReadByTheDefinitionThatFits(t *testing.T) {
	s := avroDiamond(addedField).imported(newRig(t))
	for payload, want := range map[string]string{
		"\x02\x04\x06\x08":         `{"x":{"z":{"amount":1,"fee":2}},"y":{"z":{"amount":3,"fee":4}}}`,
		"\x02\x04\x06\x08\x0a\x0c": `{"x":{"z":{"amount":1,"fee":2,"tax":3}},"y":{"z":{"amount":4,"fee":5,"tax":6}}}`,
	} {
		if err := s.Validate([]byte(payload), schemaformat.NewBudget()); err != nil {
			t.Errorf("%q is invalid: %v", payload, err)
		}
		if got, err := s.Decode([]byte(payload), schemaformat.Options{}); string(got) != want {
			t.Errorf("%q is %s, %v; want %s", payload, got, err, want)
		}
	}

	if s.Validate([]byte{2, 4, 6, 8, 10}, schemaformat.NewBudget()) == nil {
		t.Error("a record that fits neither definition is valid")
	}
}

func protobufDiamond(y string) diamond {
	const proto3 = `syntax = "proto3"; `
	return diamond{
		format: schemas.Protobuf, name: "z.proto",
		z1:  proto3 + `message Z { int32 a = 1; }`,
		z2:  proto3 + `message Z { int32 a = 1; int32 b = 2; } message Later {}`,
		x:   proto3 + `import "z.proto"; message X { Z z = 1; }`,
		y:   proto3 + `import "z.proto"; ` + y,
		top: proto3 + `import "X"; import "Y"; message T { X x = 1; Y y = 2; }`,
	}
}

func TestProtobufImportWithTwoVersionsIsNamed(t *testing.T) {
	const named = `is both version 1 of subject \"z\" and version 2 of subject \"z\", and only the first counts`
	for y, want := range map[string]int{
		`message Y { Z z = 1; }`:     0,
		`message Y { Later l = 1; }`: schemas.InvalidSchema,
	} {
		code, body := protobufDiamond(y).register(newRig(t))
		if code != want || !strings.Contains(body, named) {
			t.Errorf("%s: got %s, want code %d and both versions named", y, body, want)
		}
	}
}

func jsonDiamond(name, ref string) diamond {
	return diamond{
		format: schemas.JSON, name: name,
		z1:  `{"type":"string","definitions":{"d":{"type":"string"}}}`,
		z2:  `{"type":"integer","definitions":{"d":{"type":"integer"}}}`,
		x:   `{"title":"x","properties":{"v":{"$ref":"` + ref + `"}}}`,
		y:   `{"title":"y","properties":{"v":{"$ref":"` + ref + `"}}}`,
		top: `{"properties":{"x":{"$ref":"X"},"y":{"$ref":"Y"}}}`,
	}
}

func TestEachJSONSchemaHasItsOwnReferences(t *testing.T) {
	dynamic := jsonDiamond("z.json", "z.json")
	dynamic.y = `{"$schema":"https://json-schema.org/draft/2020-12/schema","properties":{"v":{"$dynamicRef":"z.json"}}}`

	for name, d := range map[string]diamond{
		"a file":               jsonDiamond("z.json", "z.json"),
		"a pointer":            jsonDiamond("z.json", "z.json#/definitions/d"),
		"a URL":                jsonDiamond("https://example.com/z", "https://example.com/z"),
		"a URN":                jsonDiamond("urn:shop:z", "urn:shop:z#/definitions/d"),
		"the name of its user": jsonDiamond("X", "X"),
		"a dynamic reference":  dynamic,
	} {
		t.Run(name, func(t *testing.T) {
			s := d.imported(newRig(t))
			if notes := s.Unchecked(); len(notes) > 0 {
				t.Errorf("unchecked = %q", notes)
			}
			for record, valid := range map[string]bool{
				`{"x":{"v":"s"},"y":{"v":1}}`: true,
				`{"y":{"v":"s"}}`:             false,
				`{"x":{"v":1}}`:               false,
			} {
				if err := s.Validate([]byte(record), schemaformat.NewBudget()); (err == nil) != valid {
					t.Errorf("%s: error = %v, want valid = %v", record, err, valid)
				}
			}
		})
	}
}

func TestJSONCompatibilitySeesEachVersionOfAName(t *testing.T) {
	r := newRig(t)
	d := jsonDiamond("z.json", "z.json")
	d.imported(r)

	// In the next version, y is a string as x is.
	next := schemas.Version{SchemaType: schemas.JSON, Schema: d.top}
	next.References = []schemas.Reference{refer("X", "x", 1), refer("Y", "x", 1)}
	r.want(post("/subjects/top/versions", next), schemas.Incompatible)
}

func TestJSONRefToTwoIndirectReferencesIsNoGuess(t *testing.T) {
	d := jsonDiamond("z.json", "z.json")
	d.top = `{"properties":{"z":{"$ref":"z.json"}}}`

	code, body := d.register(newRig(t))
	if code != schemas.InvalidSchema || !strings.Contains(body, "needs one of its own") {
		t.Errorf("got %s, want a refusal", body)
	}

	notes := d.imported(newRig(t)).Unchecked()
	if len(notes) != 1 || !strings.Contains(notes[0], `"$ref" at #/properties/z is not checked`) {
		t.Errorf("unchecked = %q, want the $ref named", notes)
	}
}

// Registries store identities, of which a GUID is the first half.
func TestIdentitiesOfDiamondsAreFrozen(t *testing.T) {
	for guid, d := range map[string]diamond{
		"a9ced66a-bf38-f845-5d6f-7a361113eefb": avroDiamond(swappedFields),
		"8f942e58-349c-a8c7-f20a-0aab9ea3d68d": protobufDiamond(`message Y { Z z = 1; }`),
		"8a45ab41-2926-ee9f-25a9-0aeb78fcaa44": jsonDiamond("z.json", "z.json"),
	} {
		r := newRig(t)
		d.imported(r)
		r.wantText("GET /subjects/top/versions/1", guid)
	}
}
