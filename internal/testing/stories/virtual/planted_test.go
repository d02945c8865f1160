//go:build plantedbug && stories

package virtual

import (
	"os"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/testing/stories"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// enoughForBugs is the number of seeds within which every planted bug must be found.
const enoughForBugs = 300

// bugs has the rule that each planted bug must violate, and a kind of step without which it cannot.
var bugs = map[string]struct {
	rule  stories.Rule
	needs story.Kind
}{
	planted.NameCutOffKeepsClients: {stories.WriterGoesOn, story.Cut},
	planted.NameWarningsSayWait:    {stories.RemediesCure, story.CallOperator},
	planted.NameRacksNotRestored:   {stories.MarginIsBest, story.Begin},
	planted.NameSizeWaitsForClock:  {stories.SizeIsBounded, story.Skip},
	planted.NameAbsentReaderPassed: {stories.DeletionIsChosen, story.LeaveTopic},
}

// TestPlantedBugIsFound plays random stories with the bug that MILLRACE_PLANTED_BUG names switched on,
// and expects one to violate the bug's rule.
func TestPlantedBugIsFound(t *testing.T) {
	name := os.Getenv(planted.Variable)
	bug, known := bugs[name]
	if !known {
		t.Fatalf("%s=%q names no planted bug of the stories", planted.Variable, name)
	}

	first := max(1, *seedFlag)
	for seed := first; seed < first+enoughForBugs; seed++ {
		text := story.Generate(seed, story.Repertoire{})
		if !slices.ContainsFunc(text, func(s story.Step) bool { return s.Kind == bug.needs }) {
			continue
		}

		o := play(t.Context(), text, bug.rule)
		if o.Violates(bug.rule) {
			t.Logf("%s is found by seed %d:\n%s", name, seed, o.verdict())
			return
		}
	}
	t.Errorf("%s is not found by %d seeds", name, enoughForBugs)
}
