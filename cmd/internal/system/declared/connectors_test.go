package declared

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/connector/builtin"
)

func TestLocationsOfTablesMayNotOverlap(t *testing.T) {
	const text = `connectors:
  a: {type: iceberg, topic: a, format: json, location: %q}
  b: {type: iceberg, topic: b, format: json, location: %q}`
	dir := t.TempDir()
	file := filepath.Join(dir, "system.yaml")

	for _, c := range []struct {
		a, b     string
		overlaps bool
	}{
		{"lake", dir + "/lake/", true},
		{"lake", "./lake/b", true},
		{"s3://lake/a?region=eu-west-1", "s3://lake", true},
		{"lake/a", "lake/ab", false},
		{"s3://lake", "s3://lakes", false},
	} {
		if err := os.WriteFile(file, fmt.Appendf(nil, text, c.a, c.b), 0o600); err != nil {
			t.Fatal(err)
		}

		_, err := Load(Input{Files: []string{file}, Scope: OnlyConnectors, ConnectorTypes: builtin.Types()})
		if c.overlaps && !strings.Contains(fmt.Sprint(err), "overlaps that of a at") || !c.overlaps && err != nil {
			t.Errorf("%s and %s: got %v", c.a, c.b, err)
		}
	}
}
