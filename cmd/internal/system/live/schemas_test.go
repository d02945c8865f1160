package live

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/cmd/internal/system/plan"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// otherRegistry has the responses of a registry that is not ours, by "METHOD PATH". It gives them in turn,
// and repeats the last. Like Apicurio's, it has the error code 0 for any other request.
type otherRegistry struct {
	responses map[string][]schemas.Response
	requests  []schemas.Request
}

func (r *otherRegistry) send(_ context.Context, request schemas.Request) (schemas.Response, error) {
	r.requests = append(r.requests, request)
	path, _, _ := strings.Cut(request.Target, "?")
	route := request.Method + " " + path

	turns := r.responses[route]
	if len(turns) == 0 {
		return respond(http.StatusNotFound, `{"error_code":0,"message":"no such resource"}`), nil
	}
	if len(turns) > 1 {
		r.responses[route] = turns[1:]
	}
	return turns[0], nil
}

func (r *otherRegistry) cluster() *Cluster { return &Cluster{Registry: r.send, Timeout: time.Minute} }

func respond(status int, body string) schemas.Response {
	return schemas.Response{Status: status, Body: []byte(body)}
}

func ok(body string) schemas.Response { return respond(http.StatusOK, body) }

var missing = respond(http.StatusNotFound, `{"error_code":40401,"message":"not found"}`)

var newVersion = plan.UpdateSubject{Declared: schemas.Place{Subject: "s"}, Schema: &schemas.Version{Subject: "s", Schema: `"int"`}}

func TestWhichVersionAnotherRegistryHas(t *testing.T) {
	const own = `{"subject":"s","version":2}`
	const inOtherContext = `{"subject":":.eu:s","version":2}`
	const withRules = `{"subject":"s","version":2,"ruleSet":{"domainRules":[{"name":"r"}]}}`

	for _, c := range []struct {
		name                     string
		latest, versions         schemas.Response
		lookups                  []schemas.Response
		wantLatest, wantDeclared int32
	}{
		{"the subject has the schema", ok(own), ok("[2]"), []schemas.Response{ok(own)}, 2, 2},
		{"only another context has the subject", ok(inOtherContext), missing, []schemas.Response{ok(inOtherContext)}, 0, 0},
		{"only another context has the schema", ok(own), ok("[2]"), []schemas.Response{ok(inOtherContext)}, 2, 0},
		{"the URL names the context", ok(inOtherContext), ok("[2]"), []schemas.Response{ok(inOtherContext)}, 2, 2},
		{"the schema is found only with its rules", ok(withRules), ok("[2]"), []schemas.Response{missing, ok(withRules)}, 2, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			registry := &otherRegistry{responses: map[string][]schemas.Response{
				"GET /subjects/s/versions/latest": {c.latest},
				"GET /subjects/s/versions":        {c.versions},
				"GET /config/s":                   {missing},
				"POST /subjects/s":                c.lookups,
			}}

			var state plan.State
			want := []declared.Schema{{Entry: declared.Entry{Name: "s"}, Text: `"int"`}}
			if err := registry.cluster().readSubjects(t.Context(), &state, want); err != nil {
				t.Fatal(err)
			}

			got := state.Subjects["s"]
			if got.Latest.Version != c.wantLatest || got.Declared[declared.Latest] != c.wantDeclared {
				t.Errorf("got %+v, want the latest version %d, and the declared schema as %d", got, c.wantLatest, c.wantDeclared)
			}
		})
	}
}

func TestARegistryThatTestsOnlyAgainstOneVersion(t *testing.T) {
	validate := func(verdict schemas.Response) error {
		registry := &otherRegistry{responses: map[string][]schemas.Response{"POST /compatibility/subjects/s/versions/latest": {verdict}}}
		return registry.cluster().validateSubject(t.Context(), newVersion)
	}

	if err := validate(missing); err != nil {
		t.Errorf("the first schema of a subject is rejected: %v", err)
	}
	if err := validate(ok(`{"is_compatible":false}`)); !schemas.Has(err, schemas.Incompatible) {
		t.Errorf("got %v, want that the schema is incompatible", err)
	}
}

func TestARejectionWithoutACodeKeepsItsMessage(t *testing.T) {
	registry := &otherRegistry{responses: map[string][]schemas.Response{
		"POST /subjects/s/versions": {respond(http.StatusConflict, `{"error_code":0,"message":"the reason"}`)},
	}}

	err := registry.cluster().updateSubject(t.Context(), newVersion, newVersions{})
	if !schemas.Has(err, schemas.Incompatible) || !strings.HasSuffix(err.Error(), ": the reason") {
		t.Errorf("got %v, want the registry's reason for an incompatible schema", err)
	}
}

func TestARegistrationThatShowsLateKeepsItsLevel(t *testing.T) {
	const stored = `{"subject":"s","version":2}`
	registry := &otherRegistry{responses: map[string][]schemas.Response{
		"PUT /config/s":                   {ok("{}")},
		"POST /subjects/s/versions":       {ok(`{"id":7}`)},
		"GET /subjects/s/versions/latest": {ok(stored)},
		"POST /subjects/s":                {missing, ok(stored)},
	}}
	withLevel := newVersion
	withLevel.Level = &declared.Setting{Value: "FULL"}

	registered := newVersions{}
	err := registry.cluster().updateSubject(t.Context(), withLevel, registered)
	if err != nil || registered[withLevel.Declared] != 2 {
		t.Errorf("got %v, %v; want version 2", registered, err)
	}
	if slices.ContainsFunc(registry.requests, func(r schemas.Request) bool { return r.Method == http.MethodDelete }) {
		t.Error("the level was reset")
	}
}

func TestARegistryThatRefusesALevelForANewSubject(t *testing.T) {
	const stored = `{"subject":"s","version":1}`
	registry := &otherRegistry{responses: map[string][]schemas.Response{
		"PUT /config/s":                   {missing},
		"POST /subjects/s/versions":       {ok(stored)},
		"GET /subjects/s/versions/latest": {ok(stored)},
		"GET /config/s":                   {ok(`{"compatibilityLevel":"NONE"}`)},
	}}
	update := func(level string) error {
		withLevel := newVersion
		withLevel.Level = &declared.Setting{Value: level}
		return registry.cluster().updateSubject(t.Context(), withLevel, newVersions{})
	}

	if err := update("NONE"); err != nil {
		t.Errorf("the new subject has the declared level, and the change fails: %v", err)
	}
	if err := update("FULL"); err == nil {
		t.Error("the new subject lacks the declared level, and the change succeeds")
	}
}
