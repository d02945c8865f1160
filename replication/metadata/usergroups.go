package metadata

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/protocol/principals"
)

// MaxMemberships is the most pairs of a name and one of its groups that a cluster holds.
const MaxMemberships = 100_000

// member is a name with its groups. Like ACLs, groups belong to the name and not to the [User]: a tool
// that replaces a password by deleting it first must not free the user of its groups' denies.
type member struct {
	name   string
	groups []string // sorted, at least one
}

const memberSize = 4 + 4

// codeMember codes a member in snapshots:
//
//	u32 length, name | u32 n, n x (u32 length, group)
func codeMember(c *coder, m *member) {
	c.text(&m.name)
	list(c, &m.groups, 4, (*coder).text)
}

// OnlyGroups reports whether the change sets the groups of a name, and asks nothing about its user.
func (u UserChange) OnlyGroups() bool {
	return u.SetGroups && len(u.Set)+len(u.Remove) == 0 && u.Superuser == KeepMark && !u.MustExist && !u.MustBeNew
}

// setGroups replaces the groups of a name.
func (d *draft) setGroups(name string, groups []string) Result {
	if d.TargetLevel() < UserGroupsLevel {
		return reject(LevelTooLow, "a group of users needs cluster level %d", UserGroupsLevel)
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

	d.putMember(member{name, principals.GroupSet(groups)})
	if d.security.memberships > MaxMemberships {
		return reject(LimitReached, "the cluster would have more than %d memberships in groups, which is the limit: remove some", MaxMemberships)
	}

	d.security.usersVersion = d.index
	return Result{}
}

// putMember stores a member, or deletes one that has no group.
func (d *draft) putMember(m member) {
	s := &d.security
	s.memberships += len(m.groups) - len(d.MemberOf(m.name))

	if len(m.groups) == 0 {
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
			if !yield(m.name, m.groups) {
				return
			}
		}
	}
}

// RequireGroupsFor is [View.Require] for a command that may name groups of users. A broker of an
// earlier release would store a group's deny, and ignore it.
func (v *View) RequireGroupsFor(cmd Command) error {
	namesGroups := false
	switch cmd := cmd.(type) {
	case *CreateACLs:
		namesGroups = slices.ContainsFunc(cmd.ACLs, func(a ACL) bool { return principals.IsGroup(a.Principal) })
	case *AlterUsers:
		namesGroups = slices.ContainsFunc(cmd.Changes, func(u UserChange) bool { return u.SetGroups })
	}

	if !namesGroups {
		return nil
	}
	return v.Require(UserGroupsLevel, "a group of users")
}
