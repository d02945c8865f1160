//go:build compat

package compat

import (
	"regexp"
)

// fillUserGroups leaves users whose only rights and denies are those of their groups.
func (f folder) fillUserGroups() {
	f.do("topic create reports salaries -p 1", "")
	f.do("produce reports", "report\n")
	f.do("produce salaries", "salary\n")

	f.do("user create bob --member-of staff,interns --new-password-file -", folderPassword)
	f.do("user alter certified --member-of staff", "") // a name without a password
	f.do("acl add Group:staff --operation read --topic reports --topic salaries", "")
	f.do("acl add Group:interns --deny --operation read --topic salaries", "")
}

// checkUserGroups expects what fillUserGroups has left.
func (f folder) checkUserGroups() {
	for _, c := range []struct{ user, line, want string }{
		{"bob", "consume reports -e", `^report\n$`},
		{"bob", "consume salaries -e", `(?i)not authorized|lacks|denied`},
		{"admin", "acl check certified --operation read --topic salaries", `allow Group:staff`},
	} {
		out, err := f.as(c.user, c.line, "")
		if !regexp.MustCompile(c.want).MatchString(out) {
			f.t.Errorf("%s as %s: %q (%v), want %s", c.line, c.user, out, err, c.want)
		}
	}
}

// fillCompleteGroups leaves a name whose groups are marked as complete. It goes on from fillUserGroups.
func (f folder) fillCompleteGroups() {
	f.do("user alter complete --member-of staff --groups-complete", "")
}

// checkCompleteGroups expects only the marked name to escape the deny for interns, if its token lacks the
// claim of groups.
func (f folder) checkCompleteGroups() {
	const withoutClaim = " --member-of= --operation read --topic salaries"
	f.do("acl check complete"+withoutClaim, "")
	f.wantProblem("acl check certified"+withoutClaim, "denied")
}
