package mirror

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/tools/copier"
)

func (r *rig) ask(c *client.Client, method, target string, in any) (any, error) {
	return schemaclient.Call[any](r.Context(), schemaclient.OverKafka(c.Kgo()), method, target, in)
}

func (r *rig) register(c *client.Client, subject, text string, references ...schemas.Reference) (int32, error) {
	v, err := schemaclient.OverKafka(c.Kgo()).Register(r.Context(), schemas.Version{Subject: subject, Schema: text, References: references})
	return v.ID, err
}

func (r *rig) sameSchemas() bool {
	const all = "/schemas?deleted=true"
	return reflect.DeepEqual(got(r.ask(r.source, "GET", all, nil)), got(r.ask(r.target, "GET", all, nil)))
}

func (r *rig) fillRegistry() {
	r.create(r.source, "t")
	got(r.register(r.source, "z", `{"type":"fixed","name":"F","size":1}`))
	got(r.register(r.source, "t-value", `["F"]`, schemas.Reference{Name: "F", Subject: "z", Version: 1}))
	got(r.register(r.source, "gone", `"int"`))
	got(r.ask(r.source, "DELETE", "/subjects/gone", nil))
	got(r.ask(r.source, "PUT", "/config/t-value", schemas.Config{Compatibility: "NONE"}))
}

func TestMirrorCarriesSchemas(t *testing.T) {
	r := newRig(t)
	r.fillRegistry()
	run := r.run(r.mirror())
	_, err := r.register(r.target, "t-value", `"long"`)
	r.fails(err, "mirror promote")
	got(r.ask(r.source, "DELETE", "/subjects/gone?permanent=true", nil))
	got(r.register(r.source, "gone", `"bytes"`))
	r.await("the schemas", r.sameSchemas)
	run.stop()

	m := r.mirror() // with a copier alone, no round can bring the schema
	c := copier.New(m.copierConfig())
	c.Set(got(m.survey(r.Context())).copies(true))
	stop := start(r.Context(), c)
	got(r.register(r.source, "t-value", `"string"`))
	r.produce(r.source, "t", "a=1")
	if r.to.Read("t", 1); !r.sameSchemas() {
		t.Error("a record has arrived before its schema")
	}
	stop()
	got(r.promote(m, false))
	got(r.register(r.target, "gone", `"string"`))
	if id := got(r.register(r.target, "t-value", `"long"`)); id <= schemas.IDGap {
		t.Errorf("the target assigns id %d, as the source may", id)
	}
}

func TestRestoreCarriesSchemas(t *testing.T) {
	r := newRig(t)
	r.fillRegistry()
	saved := r.backup(func(c *Config) { c.Topics = []string{"t"} })
	if got(r.restore(saved, RestoreOptions{}, "t")); !r.sameSchemas() {
		t.Error("the schemas differ")
	}
	got(r.register(r.target, "t-value", `"long"`)) // its level is NONE
	if again := got(r.restore(saved, RestoreOptions{As: "u"}, "t")).Schemas; again.Added != 0 || again.Present != 3 {
		t.Errorf("%+v", again)
	}
}

func TestClashOfSchemasStopsACopy(t *testing.T) {
	r := newRig(t)
	r.fillRegistry()
	got(r.register(r.target, "own", `"long"`))
	got(r.ask(r.target, "DELETE", "/subjects/own", nil))
	got(r.ask(r.target, "DELETE", "/subjects/own?permanent=true", nil))
	_, err := r.restore(r.backup(), RestoreOptions{})
	r.fails(err, "its id 1 is or was another schema")
	r.fails(r.mirror().NewRunner().Run(r.Context()), "--no-schemas")
	got(r.restore(r.backup(func(c *Config) { c.NoSchemas = true }), RestoreOptions{}))
}

func TestRestoreKeepsDeletedIDsUnused(t *testing.T) {
	r := newRig(t)
	r.create(r.source, "t")
	got(r.register(r.source, "s", `"int"`))
	first := r.backup()
	got(r.ask(r.source, "DELETE", "/subjects/s", nil))
	got(r.ask(r.source, "DELETE", "/subjects/s?permanent=true", nil))
	got(r.restore(r.backup(), RestoreOptions{}))
	if id := got(r.register(r.target, "s", `"string"`)); id == 1 {
		t.Fatal("the id of restored records has a new meaning")
	}
	for _, name := range []string{"u", "v"} { // only the version's number is taken
		got(r.restore(first, RestoreOptions{As: name}, "t"))
	}
	if have := got(schemaclient.OverKafka(r.target.Kgo()).Named(r.Context(), schemas.Name{ID: 1}, "")); have.Version != 2 || !have.Deleted {
		t.Errorf("%#v", have)
	}
}

func TestCopiesCarryASchemaThatDoesNotParse(t *testing.T) {
	unparsed := schemas.Version{Subject: "t-value", Version: 1, ID: 7, Schema: `{"type": "Missing"}`}
	for name, copyAll := range map[string]func(*rig){
		"restore": func(r *rig) {
			saved := r.backup()
			got(r.restore(saved, RestoreOptions{}))
			got(r.restore(saved, RestoreOptions{As: "again"}, "t"))
		},
		"mirror": func(r *rig) {
			run := r.run(r.mirror())
			r.await("the schemas", r.sameSchemas)
			run.stop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.create(r.source, "t")
			got(r.ask(r.source, "POST", schemas.DumpPath, schemas.Entry{Version: unparsed}))

			copyAll(r)

			copied := got(schemaclient.OverKafka(r.target.Kgo()).Named(r.Context(), schemas.Name{ID: unparsed.ID}, ""))
			if copied.Schema != unparsed.Schema {
				t.Errorf("the text is %q, want %q", copied.Schema, unparsed.Schema)
			}
		})
	}
}

func TestRestoreRevivesNoDeletedSubject(t *testing.T) {
	r := newRig(t)
	r.create(r.source, "t")
	got(r.register(r.source, "payments-value", `"int"`))
	second := got(r.register(r.source, "payments-value", `"long"`))
	got(r.register(r.source, "old", `"string"`))
	got(r.ask(r.source, "PUT", "/config/old", schemas.Config{Compatibility: "NONE"}))
	saved := r.backup()
	got(r.restore(saved, RestoreOptions{}))
	for _, path := range []string{"/subjects/payments-value/versions/2", "/subjects/old"} {
		got(r.ask(r.target, "DELETE", path, nil))
		got(r.ask(r.target, "DELETE", path+"?permanent=true", nil))
	}

	got(r.restore(saved, RestoreOptions{As: "u"}, "t"))

	registry := schemaclient.OverKafka(r.target.Kgo())
	if latest := got(registry.Version(r.Context(), "payments-value", schemas.Latest)); latest.Version != 1 {
		t.Errorf("the latest version is %d, want 1", latest.Version)
	}
	if v := got(registry.Named(r.Context(), schemas.Name{ID: second}, "")); v.Schema != `"long"` {
		t.Errorf("the records of the deleted version have the schema %q", v.Schema)
	}
	if _, err := registry.Version(r.Context(), "old", schemas.Latest); !schemas.Has(err, schemas.SubjectNotFound) {
		t.Errorf("the deleted subject is back: %v", err)
	}
	if _, err := r.ask(r.target, "GET", "/config/old", nil); !schemas.Has(err, schemas.NoSubjectConfig) {
		t.Errorf("the deleted subject's settings are back: %v", err)
	}
}
