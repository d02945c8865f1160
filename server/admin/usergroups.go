package admin

import (
	"context"
	"errors"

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
	_, groups, err := s.describeUsers(ctx, names)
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

	level, isMillrace := features[protocol.LevelFeature]
	if !isMillrace {
		return &Error{Op: op, Code: kerr.InvalidRequest, Message: "groups of users need Millrace, and this cluster may ignore them; name each user in the ACLs"}
	}

	err = level.Require(metadata.UserGroupsLevel, "a group of users")
	if tooLow, ok := errors.AsType[*metadata.Refusal](err); ok {
		return &Error{Op: op, Code: kerr.UnsupportedVersion, Message: tooLow.Detail}
	}
	return err
}
