//go:build bugsearch && stories

package virtual

import (
	"os"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/testing/stories"
	"github.com/millrace/millrace/internal/testing/stories/faults"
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

// faultsOfBugs has the id of a fault whose story must fail with each of these bugs.
var faultsOfBugs = map[string]string{
	planted.NameCopyAdmitted:        "I1",
	planted.NameEmptyDiskTrusted:    "I3",
	planted.NameSecondClusterServes: "I6",
	planted.NameRestoreUnnoticed:    "I10",
	planted.NameSickBrokerLeads:     "S3",
	planted.NameNoMarkersAfterLoad:  "K5",
}

// faultTries is how often such a story is played, since it decides neither the elections nor the scheduling.
const faultTries = 10

// findWithFault requires that the story of a fault violates some rule.
func findWithFault(t *testing.T, bug, id string) {
	chosen, err := faults.Choose(id)
	if err != nil {
		t.Fatal(err)
	}

	for range faultTries {
		o := play(t.Context(), lightened(chosen[0].Story), "")
		if len(o.Violations) > 0 {
			t.Logf("%s is found by %s:\n%s", bug, chosen[0].Name, o.verdict())
			return
		}
		if o.failed() {
			t.Logf("a try has failed without a violation: %s", o.verdict())
		}
	}
	t.Errorf("%s is not found by %d tries of %s", bug, faultTries, chosen[0].Name)
}

// bugsOfLoads has the story in testdata that must find each of these bugs, and the rule that it must violate.
var bugsOfLoads = map[string]struct {
	story string
	rule  stories.Rule
}{
	// The brokers notice what they have lost, and wait for an operator.
	planted.NameNoSync:        {"power-cuts", stories.WriterGoesOn},
	planted.NameNoJournalSync: {"power-cuts", stories.WriterGoesOn},
	planted.NameNoAckWait:     {"slow-power-cuts", stories.QueueHolds},
	planted.NameNoKeyOverlay:  {"slow-power-cuts", stories.KeysHold},

	planted.NameNextAfterClaim:    {"projection-and-repeats", stories.SchedulesHold},
	planted.NamePositionFromGroup: {"projection-and-repeats", stories.ProjectionHolds},

	planted.NameErasureSkipsRewritten: {"erasures", stories.ErasuresHold},
	planted.NameTombstonesErasedEarly: {"erasures", stories.ErasuresHold},
}

// findByLoad plays a fixed story until it violates a rule. The loads draw their own seeds.
func findByLoad(t *testing.T, name string, rule stories.Rule) {
	const enoughRuns = 30

	text := readStory(t, "testdata/"+name+".story")
	for run := 1; run <= enoughRuns; run++ {
		o := play(t.Context(), text, rule)
		if o.Violates(rule) {
			t.Logf("run %d of %s finds the bug:\n%s", run, name, o.verdict())
			return
		}
	}
	t.Errorf("%d runs of %s do not violate %s", enoughRuns, name, rule)
}

// TestPlantedBugIsFound plays random stories with the bug that MILLRACE_PLANTED_BUG names switched on,
// and expects one to violate the bug's rule. For some bugs it plays a fixed story instead.
func TestPlantedBugIsFound(t *testing.T) {
	name := os.Getenv(planted.Variable)
	if bug, hasLoad := bugsOfLoads[name]; hasLoad {
		findByLoad(t, bug.story, bug.rule)
		return
	}
	if id, hasFault := faultsOfBugs[name]; hasFault {
		findWithFault(t, name, id)
		return
	}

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
