package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// SetMemberOf replaces the groups of a name, also for its open connections. The ACLs of "Group:NAME"
// apply to the members of a group.
//
// Groups belong to the name, as its ACLs do. They count for every kind of login, need no user with a
// password, and stay when that user is deleted.
func (s *Service) SetMemberOf(ctx context.Context, name string, groups ...string) error {
	options := tags.UserOptions{Name: name, MemberOf: principals.GroupSet(groups)}
	return s.alterUser(ctx, "alter", kmsg.NewPtrAlterUserSCRAMCredentialsRequest(), options)
}

// CreateUserWithGroups is [Service.CreateUser] and [Service.SetMemberOf] in one step, so that the user
// never lacks the denies of its groups. If groups is nil, the name keeps those that it has.
func (s *Service) CreateUserWithGroups(ctx context.Context, name, password string, options UserOptions, groups []string) error {
	return s.setPassword(ctx, "create", password, tags.UserOptions{Name: name, Exists: new(false), Superuser: &options.Superuser, MemberOf: groups})
}

// Memberships returns the sorted groups of some names, or of all if none is named. It leaves out the
// names without a group, and knows nothing of the groups in tokens. The map is nil if the cluster
// cannot have groups.
func (s *Service) Memberships(ctx context.Context, names ...string) (map[string][]string, error) {
	groups, err := s.StoredGroups(ctx, names...)
	return groups.MemberOf, err
}

// SetGroupsComplete sets or clears the mark that a name is in no other groups than those that the cluster
// stores for it, which may be none. A token without a groups claim gets the denies of all groups, unless
// its name has this mark. The mark stays when the groups change.
func (s *Service) SetGroupsComplete(ctx context.Context, name string, complete bool) error {
	return s.markGroups(ctx, tags.UserOptions{Name: name, GroupsComplete: &complete})
}

// SetGroups is [Service.SetMemberOf] and [Service.SetGroupsComplete] in one step, so that the mark never
// vouches for other groups than were meant.
func (s *Service) SetGroups(ctx context.Context, name string, groups []string, complete bool) error {
	return s.markGroups(ctx, tags.UserOptions{Name: name, MemberOf: principals.GroupSet(groups), GroupsComplete: &complete})
}

func (s *Service) markGroups(ctx context.Context, options tags.UserOptions) error {
	name := options.Name
	op := fmt.Sprintf("alter user %q", name)
	if principals.IsGroup(principals.Parse(name)) {
		return &Error{Op: op, Code: kerr.InvalidRequest, Message: "a group has no groups; name each of its users"}
	}
	if err := s.requireGroups(ctx, op); err != nil {
		return err
	}
	return s.alterUser(ctx, "alter", kmsg.NewPtrAlterUserSCRAMCredentialsRequest(), options)
}

// StoredGroups is what a cluster stores about the groups of users, at one moment.
type StoredGroups struct {
	// MemberOf is the result of [Service.Memberships].
	MemberOf map[string][]string
	// Complete are the sorted names that have the mark of [Service.SetGroupsComplete]. It is nil if the
	// cluster cannot have that mark.
	Complete []string
}

// IsComplete reports whether a name is in Complete.
func (g StoredGroups) IsComplete(name string) bool {
	_, found := slices.BinarySearch(g.Complete, name)
	return found
}

// Names returns, sorted, the names that have a group or the mark.
func (g StoredGroups) Names() []string {
	names := slices.AppendSeq(slices.Clone(g.Complete), maps.Keys(g.MemberOf))
	slices.Sort(names)
	return slices.Compact(names)
}

// StoredGroups returns the groups and marks of some names, or of all if none is named.
func (s *Service) StoredGroups(ctx context.Context, names ...string) (StoredGroups, error) {
	_, groups, err := s.describeUsers(ctx, names)
	return groups, err
}

func storedGroupsIn(fields tags.Fields) (groups StoredGroups, err error) {
	groups.MemberOf, err = tags.Memberships(fields)
	if err != nil {
		return groups, err
	}
	groups.Complete, err = tags.CompleteNames(fields)
	return groups, err
}

// checkMemberOf returns an error unless the cluster can store these groups for a name.
func (s *Service) checkMemberOf(ctx context.Context, op, name string, groups []string) error {
	if err := principals.CheckMemberOf(name, groups...); err != nil {
		return &Error{Op: op, Code: kerr.InvalidRequest, Message: err.Error()}
	}
	return s.requireGroups(ctx, op)
}

// requireGroups returns an error unless the cluster has groups of users. Others may accept a request
// that names one, and ignore the group.
func (s *Service) requireGroups(ctx context.Context, op string) error {
	features, err := s.features(ctx)
	if err != nil {
		return failed(op, err)
	}

	if features[protocol.LevelFeature] < metadata.MinLevel {
		return &Error{Op: op, Code: kerr.InvalidRequest, Message: "groups of users need Millrace with a finalized upgrade, and this cluster may ignore them; name each user in the ACLs"}
	}
	return nil
}
