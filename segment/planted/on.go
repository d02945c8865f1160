//go:build plantedbug

package planted

import "os"

var chosen = os.Getenv(Variable)

// Chosen reports whether a bug is enabled.
func Chosen() bool {
	return NoCommitClamp || NoSync || CheckBeforeApply || NoIncarnation || NoSeed
}

// The bugs, of which at most one is enabled. The Name constants describe them.
var (
	NoCommitClamp    = chosen == NameNoCommitClamp
	NoSync           = chosen == NameNoSync
	CheckBeforeApply = chosen == NameCheckBeforeApply
	NoIncarnation    = chosen == NameNoIncarnation
	NoSeed           = chosen == NameNoSeed
)
