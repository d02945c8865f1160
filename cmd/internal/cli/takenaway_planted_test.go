//go:build bugsearch

package cli

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/planted"
)

// TestPlantedBugIsFound crosses the ways and the doors with the bug that MILLRACE_PLANTED_BUG names
// switched on, and expects a replaced password to get in.
func TestPlantedBugIsFound(t *testing.T) {
	if !planted.OldPasswordReadsOn {
		t.Fatalf("%s=%q names no planted bug of access", planted.Variable, os.Getenv(planted.Variable))
	}

	faults := crossAll(t)
	t.Log(strings.Join(faults, "\n"))
	if !slices.Contains(faults, "replace-a-password, at "+connectionDoor+": it still gets in") {
		t.Errorf("%s is not found", planted.NameOldPasswordReadsOn)
	}
}
