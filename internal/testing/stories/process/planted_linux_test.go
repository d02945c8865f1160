//go:build realstories && bugsearch

package process

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/testing/stories"
)

// bugs has the story that must find each planted bug, and the step that must fail.
var bugs = map[string]struct{ story, step string }{
	planted.NameNoHandOver:          {"rolling", "expect no gap above 1s"},
	planted.NameFinalKeepsPlaintext: {"migrate", `expect "topic list" without a login`},
}

// TestPlantedBugIsFound plays the story of the bug that MILLRACE_PLANTED_BUG names.
func TestPlantedBugIsFound(t *testing.T) {
	const needsDrivers = false

	name := os.Getenv(planted.Variable)
	bug, known := bugs[name]
	if !known {
		t.Fatalf("%s=%q names no planted bug of these stories", planted.Variable, name)
	}

	text := readStory(t, "testdata/"+bug.story+".story")
	s, err := NewOnLoopback(installPrograms(t, needsDrivers), text, name)
	must(t, err)

	result := playAndLog(t.Context(), s, text, stories.Options{})
	isFound := slices.ContainsFunc(result.Violations, func(v stories.Violation) bool { return strings.HasPrefix(v.Message, bug.step) })
	must(t, s.Close(!isFound))

	if !isFound {
		t.Fatalf("%s is not found: %v, %v; see %s", name, result.Violations, result.Err, s.Dir())
	}
	t.Logf("%s is found: %v", name, result.Violations)
}
