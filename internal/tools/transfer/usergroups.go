package transfer

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/admin"
)

// Memberships has the groups of users, by the user's name.
type Memberships = map[string][]string

// ReadGroups returns the groups of users that the cluster stores, or the zero value if it cannot have any.
func (c *Cluster) ReadGroups(ctx context.Context) (all admin.StoredGroups, _ error) {
	isMillrace, err := c.IsMillrace(ctx)
	if err != nil || !isMillrace {
		return all, err
	}

	err = c.Do(ctx, "read the groups of users", func(ctx context.Context) (err error) {
		all, err = c.Service().StoredGroups(ctx)
		return err
	})
	return all, err
}

// CheckCopy returns why an ACL would not mean on the target what it means on the source, or nil. The
// ACL of a group is copied only together with the group's members.
func CheckCopy(acl admin.ACL, source, target Memberships) error {
	switch {
	case !principals.IsGroup(acl.Principal):
		return acl.Validate()
	case target == nil:
		return errors.New("the target has no groups of users")
	case source == nil:
		return errors.New("the source does not tell who is in the group; give the target the members and this ACL yourself")
	}
	return acl.Validate()
}

// setMemberships replaces the groups of some names, each together with its mark if that changes.
func (c *Cluster) setMemberships(ctx context.Context, change RightsChange) error {
	for _, name := range slices.Sorted(maps.Keys(change.MemberOf)) {
		err := c.Do(ctx, "copy the groups of users", func(ctx context.Context) error {
			if complete, changes := change.GroupsComplete[name]; changes {
				return c.Service().SetGroups(ctx, name, change.MemberOf[name], complete)
			}
			return c.Service().SetMemberOf(ctx, name, change.MemberOf[name]...)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkGroupLockOut is the part of [Cluster.CheckLockOut] about the groups of a principal.
func (c *Cluster) checkGroupLockOut(ctx context.Context, principal string, change RightsChange) error {
	name, _ := principals.Name(principal)
	if _, changes := change.MemberOf[name]; changes {
		return Problemf("the source's groups of %s could lock it out of the target", principal).Advise(LockOutRemedy)
	}

	_, newDenies := splitByPermission(change.Create)
	oldAllows, _ := splitByPermission(change.Delete)
	losses := slices.DeleteFunc(slices.Concat(newDenies, oldAllows), func(acl admin.ACL) bool { return !principals.IsGroup(acl.Principal) })
	if len(losses) == 0 {
		return nil
	}

	stored, err := c.ReadGroups(ctx)
	if err != nil {
		return err
	}
	users, err := c.UserNames(ctx)
	if err != nil {
		return err
	}

	// Somebody without a password may have a token, which can list any group.
	mayBeInAny := !slices.Contains(users, name)
	for _, acl := range losses {
		if mayBeInAny || principals.Applies(acl.Principal, acl.Deny, principals.Matching(principal, stored.MemberOf)) {
			return Problemf("the change of the ACL %s could lock %s out of the target", acl, principal).Advise(LockOutRemedy)
		}
	}
	return nil
}
