package schema

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacopy"
)

// otherRegistry has Confluent's routes for reading. Each subject has one version.
func otherRegistry(_ context.Context, r schemas.Request) (schemas.Response, error) {
	const toMoney = `,"references":[{"name":"M","subject":"money","version":1}]`
	bodies := map[string]string{
		"/subjects":      `["orders","money","secret","tagged",":.eu:orders",":.eu:money"]`,
		"/config":        `{"compatibilityLevel":"BACKWARD"}`,
		"/config/:.eu:":  `{"compatibilityLevel":"FULL"}`,
		"/config/tagged": `{"compatibilityLevel":"NONE","compatibilityGroup":"major"}`,
		"/config/future": `{"compatibilityLevel":"FORWARD"}`,
		"/schemas/ids/2": `{"maxId":900}`,
	}
	for subject, rest := range map[string]string{
		"money": `"id":1,"metadata":{"properties":{"confluent:version":"1"}}`, "orders": `"id":2` + toMoney,
		"tagged": `"id":3,"metadata":{"tags":{"a":["PII"]}}`, ":.eu:money": `"id":1`, ":.eu:orders": `"id":5` + toMoney,
	} {
		bodies["/subjects/"+subject+"/versions"] = "[1]"
		bodies["/subjects/"+subject+"/versions/1"] = `{"version":1,"schema":"\"int\"",` + rest + "}"
	}

	target, _ := url.Parse(r.Target)
	body, known := bodies[target.Path]
	switch {
	case strings.Contains(target.Path, "/secret"):
		return schemas.Response{Status: http.StatusForbidden, Body: []byte(`{"error_code":40301,"message":"denied"}`)}, nil
	case known:
		return schemas.Response{Status: http.StatusOK, Body: []byte(body)}, nil
	case strings.HasPrefix(target.Path, "/subjects/"):
		return schemas.Response{Status: http.StatusNotFound, Body: []byte(`{"error_code":40401,"message":"no subject"}`)}, nil
	}
	return schemas.Response{Status: http.StatusNotFound, Body: []byte(`{"error_code":404,"message":"no route"}`)}, nil
}

func TestImportSelectsFromAnotherRegistry(t *testing.T) {
	for _, row := range []struct {
		name                        string
		selection                   schemacopy.Selection
		versions, settings, leftOut []string
	}{
		{
			name:     "all",
			versions: []string{"money has id 1", "orders has id 2", "tagged has id 3"},
			settings: []string{"tagged is NONE"},
			leftOut:  []string{"tagged: metadata", ":.eu:money: subject", ":.eu:orders: subject", "secret: subject", "tagged: compatibilityGroup"},
		},
		{
			name:      "references follow",
			selection: schemacopy.Selection{Subjects: []string{"ord*"}, Exclude: []string{"money"}},
			versions:  []string{"money has id 1", "orders has id 2"},
		},
		{
			name:      "a subject without versions, by its name",
			selection: schemacopy.Selection{Subjects: []string{"future"}},
			settings:  []string{"future is FORWARD"},
		},
		{
			name:      "a context",
			selection: schemacopy.Selection{Context: "eu", Subjects: []string{"orders"}},
			versions:  []string{"money has id 1", "orders has id 5"},
			settings:  []string{" is FULL"},
		},
		{
			name:      "the default context",
			selection: schemacopy.Selection{Context: ".", Exclude: []string{"secret", "tagged"}},
			versions:  []string{"money has id 1", "orders has id 2"},
		},
	} {
		t.Run(row.name, func(t *testing.T) {
			selected := selectFromOther(t, row.selection)

			var versions, settings, leftOut []string
			for _, v := range selected.Dump.Versions {
				versions = append(versions, fmt.Sprintf("%s has id %d", v.Subject, v.ID))
			}
			for subject, own := range selected.Dump.Settings {
				if level := own[schemas.Compatibility]; level != "" {
					settings = append(settings, subject+" is "+level)
				}
			}
			for _, o := range selected.LeftOut {
				leftOut = append(leftOut, o.Subject+": "+o.Part)
			}
			if !slices.Equal(versions, row.versions) || !slices.Equal(settings, row.settings) || !slices.Equal(leftOut, row.leftOut) {
				t.Errorf("versions %q, settings %q, left out %q\nwant %q, %q and %q", versions, settings, leftOut, row.versions, row.settings, row.leftOut)
			}
		})
	}
}

func selectFromOther(t *testing.T, selection schemacopy.Selection) schemacopy.Selected {
	t.Helper()
	source, err := schemacopy.ReadOther(t.Context(), otherRegistry, selection)
	if err != nil {
		t.Fatal(err)
	}
	selected, err := selection.Apply(source)
	if err != nil {
		t.Fatal(err)
	}
	return selected
}

func TestImportKeepsTheIDsOfUnreadSubjectsFree(t *testing.T) {
	selected := selectFromOther(t, schemacopy.Selection{Subjects: []string{"orders"}})
	if selected.Dump.LastID != 900 {
		t.Errorf("the last id is %d, want the source's 900", selected.Dump.LastID)
	}
}

func TestOtherRegistryMakesNoDryRun(t *testing.T) {
	_, err := schemaclient.Client(otherRegistry).DryRun().Register(t.Context(), schemas.Version{Subject: "orders"})
	if !errors.Is(err, schemaclient.ErrNoDryRun) {
		t.Errorf("error = %v, want ErrNoDryRun", err)
	}
}

func TestFormsOfAnExport(t *testing.T) {
	const entry = `{"subject":"a","version":1,"id":1,"schema":"\"int\""}`
	for text, fault := range map[string]string{
		entry + "\n\n":                   "",
		"[\n" + entry + "\n]\n":          "",
		"[" + entry:                      "line 1: unexpected EOF",
		"[" + entry + "]\n" + entry:      "after the last entry",
		entry + "\n}":                    "after the last entry",
		entry + "\n" + entry[:20]:        "line 2: unexpected EOF",
		"[" + entry + ",\n7]":            "line 2: want an object",
		`{"references":[1]}`:             `"references" cannot be this number`,
		"\n" + `{"id":"1","schema":"x"}`: `line 2: "id" cannot be this string`,
	} {
		source, err := schemacopy.ParseExport(text)
		if fault == "" && (err != nil || len(source.Dump.Versions) != 1) {
			t.Errorf("%q: %v, want one version", text, err)
		}
		if fault != "" && !strings.Contains(fmt.Sprint(err), fault) {
			t.Errorf("%q: error = %v, want %s", text, err, fault)
		}
	}
}

func TestArrayThatMayBeCutGetsANote(t *testing.T) {
	for count, wantNote := range map[int]bool{999: false, 1000: true, 1001: false} {
		var entries []string
		for version := 1; version <= count; version++ {
			entries = append(entries, fmt.Sprintf(`{"subject":"a","version":%d,"id":1,"schema":"\"int\""}`, version))
		}

		source, err := schemacopy.ParseExport("[" + strings.Join(entries, ",") + "]")
		if err != nil {
			t.Fatal(err)
		}
		selected, err := schemacopy.Selection{}.Apply(source)
		if err != nil {
			t.Fatal(err)
		}

		hasNote := strings.Contains(strings.Join(selected.Notes, "\n"), "cuts GET /schemas")
		if hasNote != wantNote {
			t.Errorf("%d versions have the notes %q; want one about the cut: %t", count, selected.Notes, wantNote)
		}
	}
}

func TestHintBlamesNoCommentInAvro(t *testing.T) {
	hint := hintForInvalid(schemas.Version{Schema: `/* of another file */ "Money"`})
	if strings.Contains(hint, "comments") || !strings.Contains(hint, "--reference") {
		t.Errorf("hint = %q, want one about --reference", hint)
	}
}

func TestImportSaysHowToSetSettingsThatTheSourceFailsOn(t *testing.T) {
	failing := func(ctx context.Context, r schemas.Request) (schemas.Response, error) {
		if r.Target == "/config/money" {
			return schemas.Response{Status: http.StatusInternalServerError, Body: []byte(`{"error_code":50001,"message":"store"}`)}, nil
		}
		return otherRegistry(ctx, r)
	}

	source, err := schemacopy.ReadOther(t.Context(), failing, schemacopy.Selection{Subjects: []string{"money"}})
	if err != nil {
		t.Fatal(err)
	}
	if len(source.LeftOut) != 1 || !strings.Contains(source.LeftOut[0].Reason, "millrace schema config") {
		t.Errorf("left out %+v, want the settings, with the command that sets them", source.LeftOut)
	}
}
