package metadata

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/protocol/principals"
)

// MaxMemberships is the most pairs of a name and one of its groups that a cluster holds.
const MaxMemberships = 100_000

// markingGroups names the feature of completeGroupsLevel in errors.
const markingGroups = "marking groups as complete"

// member is a name with its groups. Like ACLs, groups belong to the name and not to the [User]: a tool
// that replaces a password by deleting it first must not free the user of its groups' denies.
type member struct {
	name     string
	groups   []string // sorted
	complete bool     // see View.GroupsComplete
}

// weight returns how much a member counts towards MaxMemberships. One that counts nothing is not stored.
func (m member) weight() int {
	if m.complete {
		return max(1, len(m.groups))
	}
	return len(m.groups)
}

const memberSize = 4 + 4

// codeMember codes a member in snapshots:
//
//	u32 length, name | u32 n, n x (u32 length, group) | version 17: u8 complete
func codeMember(c *coder, m *member) {
	c.text(&m.name)
	list(c, &m.groups, 4, (*coder).text)
	if c.version >= 17 {
		c.bool(&m.complete)
	}
}

// OnlyGroups reports whether the change sets the groups of a name or their mark, and asks nothing about its user.
func (u UserChange) OnlyGroups() bool {
	aboutGroups := u.SetGroups || u.GroupsComplete != KeepMark
	return aboutGroups && len(u.Set)+len(u.Remove) == 0 && u.Superuser == KeepMark && !u.MustExist && !u.MustBeNew
}

// setGroups replaces the groups of a name.
func (d *draft) setGroups(name string, groups []string) Result {
	if d.TargetLevel() < userGroupsLevel {
		return reject(LevelTooLow, "a group of users needs cluster level %d", userGroupsLevel)
	}
	if err := CheckUserName(name); err != nil {
		return reject(Malformed, "%v", err)
	}

	// Every release must replay this alike, so the search for typing mistakes precedes the proposal.
	for _, group := range groups {
		if err := principals.CheckGroup(group); err != nil {
			return reject(Malformed, "%v", err)
		}
	}

	return d.changeMember(member{name, principals.GroupSet(groups), d.GroupsComplete(name)})
}

// markGroups sets or clears the mark that the groups of a name are complete.
func (d *draft) markGroups(name string, mark Mark) Result {
	switch {
	case mark == KeepMark:
		return Result{}
	case d.TargetLevel() < completeGroupsLevel:
		return reject(LevelTooLow, "%s needs cluster level %d", markingGroups, completeGroupsLevel)
	case mark > ClearMark:
		return reject(Malformed, "the mark %d of complete groups", mark)
	}
	if err := CheckUserName(name); err != nil {
		return reject(Malformed, "%v", err)
	}

	return d.changeMember(member{name, d.MemberOf(name), mark == SetMark})
}

// changeMember is putMember for a command.
func (d *draft) changeMember(m member) Result {
	d.putMember(m)
	if d.security.memberships > MaxMemberships {
		return reject(LimitReached, "the cluster would have more than %d memberships in groups, which is the limit: remove some", MaxMemberships)
	}

	d.security.usersVersion = d.index
	return Result{}
}

// putMember stores a member, or deletes one that has neither a group nor the mark.
func (d *draft) putMember(m member) {
	s := &d.security
	before, _ := tableGet(s.members, []byte(m.name))
	s.memberships += m.weight() - before.weight()

	if m.weight() == 0 {
		s.members = tableRemove(s.members, []byte(m.name))
		return
	}
	s.members = tablePut(s.members, []byte(m.name), m)
}

// MemberOf returns the sorted groups of a name, which need not be that of a user. The caller must not
// change them. [View.UsersVersion] changes with them.
func (v *View) MemberOf(name string) []string {
	m, _ := tableGet(v.security.members, []byte(name))
	return m.groups
}

// Memberships yields each name that has groups, with those.
func (v *View) Memberships() iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		for m := range tableValues(v.security.members) {
			if len(m.groups) > 0 && !yield(m.name, m.groups) {
				return
			}
		}
	}
}

// GroupsComplete reports whether an administrator has said that a name is in no other groups than those
// of [View.MemberOf]. They then stand in for the claim that a token lacks. [View.UsersVersion] changes
// with the mark.
func (v *View) GroupsComplete(name string) bool {
	m, _ := tableGet(v.security.members, []byte(name))
	return m.complete
}

// NamesWithCompleteGroups returns, sorted, the names that have the mark of [View.GroupsComplete].
func (v *View) NamesWithCompleteGroups() (names []string) {
	for m := range tableValues(v.security.members) {
		if m.complete {
			names = append(names, m.name)
		}
	}
	return names
}

// requireGroupsFor is [View.Require] for a command that may name groups of users. A broker of an
// earlier release would store a group's deny, and ignore it.
func (v *View) requireGroupsFor(cmd Command) error {
	namesGroups := false
	switch cmd := cmd.(type) {
	case *CreateACLs:
		namesGroups = slices.ContainsFunc(cmd.ACLs, func(a ACL) bool { return principals.IsGroup(a.Principal) })
	case *AlterUsers:
		if slices.ContainsFunc(cmd.Changes, func(u UserChange) bool { return u.GroupsComplete != KeepMark }) {
			return v.Require(completeGroupsLevel, markingGroups)
		}
		namesGroups = slices.ContainsFunc(cmd.Changes, func(u UserChange) bool { return u.SetGroups })
	}

	if !namesGroups {
		return nil
	}
	return v.Require(userGroupsLevel, "a group of users")
}
