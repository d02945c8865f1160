//go:build plantedbug

package simulation

import (
	"os"
	"testing"

	"github.com/millrace/millrace/segment/planted"
)

// enoughForBugs is the number of seeds within which every planted bug must be found.
const enoughForBugs = 400

// TestPlantedBugIsFound runs seeds with the bug that MILLRACE_PLANTED_BUG names switched on, and
// expects one to fail. The oracle is unchanged.
func TestPlantedBugIsFound(t *testing.T) {
	bug := os.Getenv(planted.Variable)
	if !planted.Chosen() {
		t.Fatalf("%s=%q names no planted bug", planted.Variable, bug)
	}
	first := max(1, *seedFlag)
	for i := range uint64(enoughForBugs) {
		if planted.InTransactions() && !transactional(first+i) {
			continue
		}
		if r := run(t, first+i); r.Err != nil {
			t.Logf("%s is found after %d seeds:\n%v", bug, i+1, r.Err)
			return
		}
	}
	t.Errorf("%s is not found by %d seeds", bug, enoughForBugs)
}
