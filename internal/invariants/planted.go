//go:build plantedbug

package invariants

import (
	"fmt"
	"os"
	"sync"

	"github.com/millrace/millrace/internal/planted"
)

// A planted bug shows whether the checks from outside work. So the first violation is only printed, and
// the run goes on until those checks find the bug too.
func init() {
	if !planted.Chosen() {
		return
	}

	var first sync.Once
	OnViolation = func(report string) {
		first.Do(func() { fmt.Fprintln(os.Stderr, report) })
	}
}
