package segment

import (
	"slices"
)

// maxAuditPasses bounds how often files that keep changing are read.
const maxAuditPasses = 5

// Confirm audits files that a broker may be changing. Reads from before and after a change can be
// inconsistent even though nothing is wrong. Real corruption persists, so Confirm reports only what
// two consecutive passes have found.
func Confirm(look func() Audit) Audit {
	var before []Finding
	for looks := 1; ; looks++ {
		found := look()
		now := found.Findings
		if found.Findings = confirmed(before, now); len(found.Findings) == len(now) || looks == maxAuditPasses {
			return found
		}
		before = now
	}
}

// confirmed returns the findings that the previous pass also had.
func confirmed(before, now []Finding) []Finding {
	key := func(f Finding) Finding {
		if f.Position >= 0 {
			f.Detail = "" // its extent depends on what was appended
		}
		return f
	}
	known := map[Finding]bool{}
	for _, f := range before {
		known[key(f)] = true
	}
	return slices.DeleteFunc(slices.Clone(now), func(f Finding) bool { return !known[key(f)] })
}
