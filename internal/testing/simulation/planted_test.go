//go:build bugsearch

package simulation

import (
	"os"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/testing/durability"
)

// enoughForBugs is the number of seeds within which every planted bug must be found.
const enoughForBugs = 400

// TestPlantedBugIsFound runs seeds with the bug that MILLRACE_PLANTED_BUG names switched on, and
// expects one to fail. The oracle is unchanged. A bug in transactions must violate property TX,
// one in share groups QU, and so on.
func TestPlantedBugIsFound(t *testing.T) {
	bug := os.Getenv(planted.Variable)
	if !planted.Chosen() {
		t.Fatalf("%s=%q names no planted bug", planted.Variable, bug)
	}
	if planted.InMistakes() {
		findByMistakes(t, bug)
		return
	}
	if planted.SickBrokerLeads {
		if r := runKind(t, simulateSickness, 0); r.Err == nil {
			t.Errorf("%s is not found by a slow disk", bug)
		}
		return
	}
	var mark durability.Mark
	if planted.InTransactions() {
		mark = durability.TX
	} else if planted.InShareGroups() {
		mark = durability.QU
	} else if planted.InArchive() {
		mark = durability.AR
	} else if planted.NoKeyOverlay {
		mark = durability.KY
	} else if planted.NoClaimsAfterLoad {
		mark = durability.SC
	} else if planted.InErasures() {
		mark = durability.ER
	}
	first := max(1, *seedFlag)
	for i := range uint64(enoughForBugs) {
		if mark == durability.ER && !erasing(first+i) {
			continue
		}
		if mark != "" && mark != durability.ER && (!transactional(first+i) || archived(first+i) != planted.InArchive()) {
			continue
		}
		if (mark == durability.KY || mark == durability.SC) && !keyed(first+i) {
			continue
		}
		switch r := runKind(t, simulate, first+i); {
		case r.Err == nil:
		case mark != "" && r.Violations[mark] == 0:
			t.Logf("seed %d fails, but does not violate %s:\n%v", first+i, mark, r.Err)
		default:
			t.Logf("%s is found after %d seeds:\n%v", bug, i+1, r.Err)
			return
		}
	}
	t.Errorf("%s is not found by %d seeds", bug, enoughForBugs)
}

// enoughMistakes is the number of runs within which a mistake must show its planted bug.
const enoughMistakes = 40

// findByMistakes runs the seeds whose mistake can show the bug, and expects one to fail.
func findByMistakes(t *testing.T, bug string) {
	if !slices.ContainsFunc(mistakes, func(m mistake) bool { return m.bug == bug }) {
		t.Fatalf("no mistake shows %s", bug)
	}

	runs := 0
	for seed := max(1, *seedFlag); runs < enoughMistakes; seed++ {
		if mistakeOf(seed).bug != bug {
			continue
		}

		runs++
		r := runKind(t, simulateMistake, seed)
		if r.Err != nil {
			t.Logf("%s is found after %d runs, by seed %d:\n%v", bug, runs, seed, r.Err)
			return
		}
	}
	t.Errorf("%s is not found by %d runs", bug, enoughMistakes)
}
