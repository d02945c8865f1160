package schemacopy

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

func TestAnExportIsReadBack(t *testing.T) {
	part := version("a", 1, 1, "int")
	want := &schemas.Dump{
		LastID:   7,
		Versions: versions{softDeleted(part), referringTo(part, version("b", 3, 2, "long"))},
		Settings: map[string]schemas.Settings{global: {}, "b": {schemas.Mode: "READONLY"}},
	}

	var text strings.Builder
	for _, line := range Export(want) {
		if err := json.NewEncoder(&text).Encode(line); err != nil {
			t.Fatal(err)
		}
	}

	got, err := ParseExport(text.String())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got.Dump); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
