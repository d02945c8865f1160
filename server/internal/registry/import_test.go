package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/schema/schemacopy"
)

// post returns the line for rig.send that sends a schema.
func post(path string, v schemas.Version) string {
	body, _ := json.Marshal(v)
	return fmt.Sprintf("POST %s %s", path, body)
}

// wantText expects success, and a part of the response.
func (r rig) wantText(line, part string) {
	r.Helper()
	if code, body := r.send(line); code != 0 || !strings.Contains(body, part) {
		r.Errorf("%.200s: %.400s, want %s", line, body, part)
	}
}

func (r rig) client() schemaclient.Client {
	caller := Caller{Refusal: func() string { return "" }, Audit: func(string, string, *schemas.Error, []string) {}}
	return func(ctx context.Context, request schemas.Request) (schemas.Response, error) {
		return r.Serve(ctx, caller, request), nil
	}
}

func (r rig) plan(o schemacopy.Options, source *schemas.Dump) *schemacopy.Plan {
	r.Helper()
	plan, err := schemacopy.New(r.Context(), source, r.client(), o)
	if err != nil {
		r.Fatal(err)
	}
	return plan
}

func (r rig) copyIn(o schemacopy.Options, source *schemas.Dump) *schemacopy.Plan {
	r.Helper()
	plan := r.plan(o, source)
	if err := plan.Apply(r.Context(), r.client()); err != nil {
		r.Fatal(err)
	}
	return plan
}

func dumpWith(versions ...schemas.Version) *schemas.Dump { return &schemas.Dump{Versions: versions} }

// unparsed uses a type of a file that the registry lacks.
var unparsed = schemas.Version{Subject: "t-value", Version: 1, ID: 7, SchemaType: schemas.Protobuf,
	Schema: "syntax = \"proto3\";\nimport \"gone.proto\";\nmessage A { Gone g = 1; }\n"}

func TestUnparsedSchemaIsServed(t *testing.T) {
	r := newRig(t)
	if plan := r.copyIn(schemacopy.Options{}, dumpWith(unparsed)); len(plan.Unchecked) != 1 || len(plan.LeftOut) != 0 {
		t.Fatalf("unchecked %v, left out %v; want one unchecked version", plan.Unchecked, plan.LeftOut)
	}

	r.wantText("GET /schemas/ids/7/schema", unparsed.Schema)
	sent := schemas.Version{SchemaType: schemas.Protobuf, Schema: strings.ReplaceAll(unparsed.Schema, "\n", "\r\n")}
	r.wantText(post("/subjects/t-value", sent), `"id":7`)
	r.wantText(post("/subjects/t-value/versions?format=serialized", sent), `"id":7`)
	r.want(post("/subjects/other/versions", sent), schemas.InvalidSchema)

	// Registries store the identity, of which the GUID is the first half.
	r.wantText("GET /schemas/ids/7", `"guid":"2e53d597-e612-1c91-a9cb-6e01fa53496e"`)
	if again := r.copyIn(schemacopy.Options{}, dumpWith(unparsed)); again.Present != 1 {
		t.Errorf("a second import finds %d versions, want 1", again.Present)
	}
	r.checkSnapshot()
}

func TestUnparsedSchemaNeverPassesForChecked(t *testing.T) {
	r := newRig(t)
	r.copyIn(schemacopy.Options{}, dumpWith(unparsed))
	const named = "schema 7 was imported unchecked"

	r.wantText("GET /schemas/ids/7?unchecked=true", `"unchecked":["the whole schema`)
	if _, body := r.send("GET /schemas/ids/7"); strings.Contains(body, "unchecked") {
		t.Errorf("a strict client gets a field that it has not asked for: %s", body)
	}
	r.want("GET /schemas/ids/7?format=serialized", schemas.InvalidSchema)

	next := schemas.Version{SchemaType: schemas.Protobuf, Schema: `syntax = "proto3"; message A {}`}
	r.wantText(post("/compatibility/subjects/t-value/versions?verbose=true", next), named)
	r.want(post("/subjects/t-value/versions", next), schemas.Incompatible)

	record := append(schemas.AppendID(nil, 7), 0)
	for _, payload := range []bool{false, true} {
		check := r.Check("t", &configs.Validation{Strategies: [2]string{schemas.Value: configs.ByTopicName}, Payload: payload})
		check.Visit(nil, record, make([][]byte, 2))
		if check.Rejects() != payload || payload && !strings.Contains(check.Fault, named) {
			t.Errorf("payload validation %t: rejected %t, for %q", payload, check.Rejects(), check.Fault)
		}
	}

	codec := schemacodec.Codec{Registry: r.client(), Cache: new(schemacodec.Cache)}
	if _, err := codec.Encoder(r.Context(), "t", schemacodec.Choice{Value: "latest"}); !strings.Contains(fmt.Sprint(err), named) {
		t.Errorf("encoding fails with %v", err)
	}

	r.want(`PUT /config/t-value {"compatibility":"NONE"}`, 0)
	r.want(post("/subjects/t-value/versions", next), 0)
}

func TestIDKeepsItsIdentityAmongReleases(t *testing.T) {
	v := schemas.Version{Subject: "s", Version: 1, ID: 7, Schema: `"Missing"`}
	identity := []byte(strings.Repeat("i", 32)) // from a release that parses the text
	source := dumpWith(v)
	source.Meanings = map[int32]schemas.Meaning{7: {Identity: identity}}

	r := newRig(t)
	r.copyIn(schemacopy.Options{ForRecords: true}, source)
	if again := r.plan(schemacopy.Options{ForRecords: true}, source); again.Present != 1 {
		t.Errorf("a second copy finds %d versions, want 1", again.Present)
	}
}

func TestOnlyAnImportIsLax(t *testing.T) {
	for name, text := range map[string]string{
		"a wrong default": `{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":"x"}]}`,
		"a wrong name":    `{"type":"record","name":"a-b","fields":[]}`,
		"an unknown type": `"Missing"`,
	} {
		t.Run(name, func(t *testing.T) {
			r, flawed := newRig(t), schemas.Version{Schema: text}
			r.want(`PUT /mode/s {"mode":"IMPORT"}`, 0)
			r.want(post("/subjects/s/versions", schemas.Version{Schema: text, ID: 5}), 0)
			r.want(post("/subjects/s/versions", schemas.Version{Schema: text[:len(text)-1], ID: 6}), schemas.InvalidSchema)
			r.want("DELETE /mode/s", 0)

			r.wantText(post("/subjects/s/versions", flawed), `"id":5`)
			r.want(post("/subjects/s/versions", schemas.Version{Schema: text, Version: 2}), schemas.InvalidSchema)
			r.want(post("/subjects/new/versions", flawed), schemas.InvalidSchema)
			r.want(post("/compatibility/subjects/new/versions", flawed), schemas.InvalidSchema)
			r.want(post(schemas.DryRunPath+"/subjects/new/versions", flawed), schemas.InvalidSchema)
		})
	}
}

func TestConfluentVersionIsTheVersion(t *testing.T) {
	r := newRig(t)
	register := func(metadata string) string {
		return `POST /subjects/s/versions {"schema":"\"int\"","metadata":` + metadata + `}`
	}

	r.want(register(`{"properties":{"confluent:version":"2"}}`), schemas.InvalidSchema)
	r.wantText(register(`{"tags":{},"properties":{"confluent:version":"1"},"sensitive":[]}`), `"version":1`)
	r.wantText(register(`{"properties":{"confluent:version":"0"}}`), `"version":1`)
	r.want(register(`{"properties":{"confluent:version":"1","owner":"me"}}`), schemas.InvalidRuleSet)
}

func TestCopyKnowsItsSizeBeforeItWrites(t *testing.T) {
	const limit = 100_000
	source := func(padding int) *schemas.Dump {
		large := fmt.Sprintf(`{"type": "fixed", "name": "F", "size": 1, "doc": "%s"}`, strings.Repeat("x", padding))
		d := dumpWith(
			schemas.Version{Subject: "a", Version: 1, ID: 1, Schema: large},
			schemas.Version{Subject: "b", Version: 1, ID: 1, Schema: large},
			schemas.Version{Subject: "c", Version: 1, ID: 2, Schema: `["F"]`, References: []schemas.Reference{{Name: "F", Subject: "a", Version: 1}}},
		)
		d.Settings = map[string]schemas.Settings{"a": {schemas.Compatibility: "NONE"}}
		return d
	}
	small := newRig(t)
	small.copyIn(schemacopy.Options{}, source(0))
	fitting := limit - int(small.View().Registry().Bytes())

	r := newRig(t)
	_, err := schemacopy.New(t.Context(), source(fitting+1), r.client(), schemacopy.Options{})
	if !schemas.Has(err, schemas.NotPermitted) || r.View().Registry().Revision() != 0 {
		t.Errorf("a copy of one byte too many: %v", err)
	}
	r.copyIn(schemacopy.Options{}, source(fitting))
}

func TestRestoreIntoItsOwnClusterRevivesNoSharedSchema(t *testing.T) {
	r := newRig(t)
	r.want(enum("kept", "A"), 0)
	r.want(enum("gone", "A"), 0)
	backup := Dump(r.View().Registry())
	r.want("DELETE /subjects/gone", 0)
	r.want("DELETE /subjects/gone?permanent=true", 0)

	r.copyIn(schemacopy.Options{ForRecords: true, SameCluster: true}, backup)

	r.wantText("GET /subjects", `["kept"]`)
	r.wantText("GET /subjects/gone/versions/1?deleted=true", `"deleted":true`)
}

// selectAll returns what an import takes of a file with some versions.
func selectAll(t *testing.T, versions ...schemas.Version) schemacopy.Selected {
	t.Helper()
	selected, err := schemacopy.Selection{}.Apply(schemacopy.Source{Dump: dumpWith(versions...)})
	if err != nil {
		t.Fatal(err)
	}
	return selected
}

const encryptionRule = `{"domainRules":[{"name":"pii","type":"ENCRYPT"}]}`

func TestImportNamesVersionThatStaysLiveBesideEncryption(t *testing.T) {
	plain := schemas.Version{Subject: "s", Version: 1, ID: 1, Schema: `"int"`}
	encrypted := schemas.Version{Subject: "s", Version: 2, ID: 2, Schema: `"long"`, RuleSet: encryptionRule}
	r := newRig(t)
	r.copyIn(schemacopy.Options{}, selectAll(t, plain).Dump)

	plan := r.copyIn(schemacopy.Options{}, selectAll(t, plain, encrypted).Dump)

	r.wantText("GET /subjects/s/versions", "[1]")
	if notes := strings.Join(plan.Notes, "\n"); !strings.Contains(notes, `version 1 of subject "s" stays live`) {
		t.Errorf("the notes are %q, and do not say that producers still find version 1", notes)
	}
}

func TestImportClaimsNoDeletionForAFormerEncryption(t *testing.T) {
	selected := selectAll(t,
		schemas.Version{Subject: "s", Version: 1, ID: 1, Schema: `"int"`, RuleSet: encryptionRule, Deleted: true},
		schemas.Version{Subject: "s", Version: 2, ID: 2, Schema: `"long"`},
	)

	if selected.Dump.Versions[1].Deleted {
		t.Error("version 2 is soft-deleted, although no live version encrypts")
	}
	if len(selected.LeftOut) != 1 || strings.Contains(selected.LeftOut[0].Reason, "soft-deleted") {
		t.Errorf("left out %v, want the rule alone, and no word of a deletion", selected.LeftOut)
	}
}

func TestImportResolvesAReferenceToTheLatest(t *testing.T) {
	part := func(number int32, deleted bool) schemas.Version {
		text := fmt.Sprintf(`{"type":"fixed","name":"F","size":%d}`, number)
		return schemas.Version{Subject: "part", Version: number, ID: number, Schema: text, Deleted: deleted}
	}
	toLatest := []schemas.Reference{{Name: "F", Subject: "part", Version: schemas.Latest}}
	whole := schemas.Version{Subject: "whole", Version: 1, ID: 9, Schema: `["F"]`, References: toLatest}

	r := newRig(t)
	plan := r.copyIn(schemacopy.Options{}, selectAll(t, whole, part(2, false), part(1, false), part(3, true)).Dump)

	if len(plan.LeftOut) != 0 {
		t.Fatalf("left out %v", plan.LeftOut)
	}
	r.wantText("GET /schemas/ids/9", `"subject":"part","version":2`)
}
