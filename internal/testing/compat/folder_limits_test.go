//go:build compat

package compat

import (
	"strings"
)

// fillMarks leaves a name whose groups are marked as complete, and the settings that need level 10. It
// goes on from fillUserGroups.
func (f folder) fillMarks() {
	f.do("user alter complete --member-of staff --groups-complete", "")

	f.do("cluster config set millrace.producer.memory.bytes=123456789", "")
	f.do("topic create distant -p 1 -c millrace.fetch.limits=stored", "")
}

// checkCompleteGroups expects only the marked name to escape the deny for interns, if its token lacks the
// claim of groups.
func (f folder) checkCompleteGroups() {
	const withoutClaim = " --member-of= --operation read --topic salaries"
	f.do("acl check complete"+withoutClaim, "")
	f.wantProblem("acl check certified"+withoutClaim, "denied")
}

// checkLimits expects the settings that fillMarks has left.
func (f folder) checkLimits() {
	for line, want := range map[string]string{
		"cluster config get millrace.producer.memory.bytes --format json": "123456789",
		"topic describe distant": "stored",
	} {
		said := f.do(line, "")
		if !strings.Contains(said, want) {
			f.t.Errorf("%s prints %q, which lacks %s", line, said, want)
		}
	}
}
