package backup

import (
	"testing"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

func TestRestoreCarriesSchemas(t *testing.T) {
	r := newRig(t)
	r.FillRegistry()
	saved := r.backup(func(c *Options) { c.Topics = []string{"t"} })
	if got(r.restore(saved, RestoreOptions{}, "t")); !r.SameSchemas() {
		t.Error("the schemas differ")
	}
	got(r.Register(r.Target, "t-value", `"long"`)) // its level is NONE
	if again := got(r.restore(saved, RestoreOptions{As: "u"}, "t")).Schemas; again.Added != 0 || again.Present != 3 {
		t.Errorf("%+v", again)
	}
}

func TestRestoreKeepsDeletedIDsUnused(t *testing.T) {
	r := newRig(t)
	r.Create(r.Source, "t")
	got(r.Register(r.Source, "s", `"int"`))
	first := r.backup()
	got(r.Ask(r.Source, "DELETE", "/subjects/s", nil))
	got(r.Ask(r.Source, "DELETE", "/subjects/s?permanent=true", nil))
	got(r.restore(r.backup(), RestoreOptions{}))
	if id := got(r.Register(r.Target, "s", `"string"`)); id == 1 {
		t.Fatal("the id of restored records has a new meaning")
	}
	for _, name := range []string{"u", "v"} { // only the version's number is taken
		got(r.restore(first, RestoreOptions{As: name}, "t"))
	}
	if have := got(schemaclient.OverKafka(r.Target.Kgo()).Named(r.Context(), schemas.Name{ID: 1}, "")); have.Version != 2 || !have.Deleted {
		t.Errorf("%#v", have)
	}
}

func TestRestoreRevivesNoDeletedSubject(t *testing.T) {
	r := newRig(t)
	r.Create(r.Source, "t")
	got(r.Register(r.Source, "payments-value", `"int"`))
	second := got(r.Register(r.Source, "payments-value", `"long"`))
	got(r.Register(r.Source, "old", `"string"`))
	got(r.Ask(r.Source, "PUT", "/config/old", schemas.Config{Compatibility: "NONE"}))
	saved := r.backup()
	got(r.restore(saved, RestoreOptions{}))
	for _, path := range []string{"/subjects/payments-value/versions/2", "/subjects/old"} {
		got(r.Ask(r.Target, "DELETE", path, nil))
		got(r.Ask(r.Target, "DELETE", path+"?permanent=true", nil))
	}

	got(r.restore(saved, RestoreOptions{As: "u"}, "t"))

	registry := schemaclient.OverKafka(r.Target.Kgo())
	if latest := got(registry.Version(r.Context(), "payments-value", schemas.Latest)); latest.Version != 1 {
		t.Errorf("the latest version is %d, want 1", latest.Version)
	}
	if v := got(registry.Named(r.Context(), schemas.Name{ID: second}, "")); v.Schema != `"long"` {
		t.Errorf("the records of the deleted version have the schema %q", v.Schema)
	}
	if _, err := registry.Version(r.Context(), "old", schemas.Latest); !schemas.Has(err, schemas.SubjectNotFound) {
		t.Errorf("the deleted subject is back: %v", err)
	}
	if _, err := r.Ask(r.Target, "GET", "/config/old", nil); !schemas.Has(err, schemas.NoSubjectConfig) {
		t.Errorf("the deleted subject's settings are back: %v", err)
	}
}

func TestClashOfSchemasStopsARestore(t *testing.T) {
	r := newRig(t)
	r.FillRegistry()
	got(r.Register(r.Target, "own", `"long"`))
	got(r.Ask(r.Target, "DELETE", "/subjects/own", nil))
	got(r.Ask(r.Target, "DELETE", "/subjects/own?permanent=true", nil))
	_, err := r.restore(r.backup(), RestoreOptions{})
	r.Fails(err, "its id 1 is or was another schema")
	got(r.restore(r.backup(func(c *Options) { c.NoSchemas = true }), RestoreOptions{}))
}

func TestRestoreCarriesASchemaThatDoesNotParse(t *testing.T) {
	r := newRig(t)
	r.Create(r.Source, "t")
	unparsed := schemas.Version{Subject: "t-value", Version: 1, ID: 7, Schema: `{"type": "Missing"}`}
	got(r.Ask(r.Source, "POST", schemas.DumpPath, schemas.Entry{Version: unparsed}))

	saved := r.backup()
	got(r.restore(saved, RestoreOptions{}))
	got(r.restore(saved, RestoreOptions{As: "again"}, "t"))

	copied := got(schemaclient.OverKafka(r.Target.Kgo()).Named(r.Context(), schemas.Name{ID: unparsed.ID}, ""))
	if copied.Schema != unparsed.Schema {
		t.Errorf("the text is %q, want %q", copied.Schema, unparsed.Schema)
	}
}
