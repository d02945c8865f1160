package segment

import (
	"slices"
)

// maxAuditPasses bounds how often files are read that keep changing.
const maxAuditPasses = 5

// Confirm audits files that a broker may be changing. What is read before and after a change
// contradicts itself, though all is well. Damage stays, so only what two looks in a row have found
// is reported.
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

// confirmed are the findings that were there before.
func confirmed(before, now []Finding) []Finding {
	key := func(f Finding) Finding {
		if f.Position >= 0 {
			f.Detail = "" // how far it reaches depends on what was appended
		}
		return f
	}
	known := map[Finding]bool{}
	for _, f := range before {
		known[key(f)] = true
	}
	return slices.DeleteFunc(slices.Clone(now), func(f Finding) bool { return !known[key(f)] })
}
