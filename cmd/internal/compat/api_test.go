//go:build compat

package compat

import (
	"path/filepath"
	"strings"
	"testing"
)

// apidiff is run with go run, which keeps its dependencies out of go.mod.
const apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f"

func TestGoAPI(t *testing.T) {
	t.Parallel()
	exported := filepath.Join(t.TempDir(), "released.api")
	run(t, released.source, "go", "run", apidiff, "-m", "-w", exported, module)
	// apidiff exits with 0 whatever it finds; each line of its report is one incompatible change.
	report := run(t, current.source, "go", "run", apidiff, "-m", "-incompatible", exported, module)
	for line := range strings.Lines(report) {
		// apidiff skips internal packages but not programs, which cannot be imported either.
		if !strings.HasPrefix(line, "- ./cmd/") && !strings.HasPrefix(line, "- package "+module+"/cmd/") {
			t.Errorf("incompatible with release 0.1.0: %s", strings.TrimSpace(line))
		}
	}
}
