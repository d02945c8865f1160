package mirror

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// UserChanges take from the target's users what they do not have on the source. None creates a user or
// makes a superuser.
type UserChanges struct {
	// DeleteUsers are the users that the source lacks.
	DeleteUsers []string `json:"delete_users,omitempty"`
	// DemoteUsers are superusers only on the target.
	DemoteUsers []string `json:"demote_users,omitempty"`
	// ReplacePasswords are the users who get the source's credentials.
	ReplacePasswords []string `json:"replace_passwords,omitempty"`

	ofSource, ofTarget usersByName
	// uncompared says why the passwords could not be compared, or is nil.
	uncompared error
}

type usersByName map[string]tags.StoredUser

func byName(users []tags.StoredUser) usersByName {
	all := usersByName{}
	for _, u := range users {
		all[u.Name] = u
	}
	return all
}

const superuserRemedy = "for --acls, log in to both clusters as a superuser"

// planUsers compares the users of two Millrace clusters. It leaves out those as which the mirror logs in
// to the target, since it would lock itself out.
func (m *Mirror) planUsers(ctx context.Context, s *survey, principal string) (UserChanges, error) {
	source, complete, err := m.sourceUsers(ctx)
	if err != nil || !complete {
		return UserChanges{}, err
	}
	target, err := m.target.Users(ctx)
	if err != nil {
		return UserChanges{}, err
	}

	own := []string{principal}
	for _, run := range m.journal.runsOf(s.in(Copy)) {
		own = append(own, run.Principal)
	}
	target = slices.DeleteFunc(target, func(u tags.StoredUser) bool { return slices.Contains(own, principals.Of(u.Name)) })

	c := UserChanges{ofSource: byName(source), ofTarget: byName(target)}
	if len(target) > 0 {
		c.uncompared = m.addCredentials(ctx, &c)
	}
	c.compare()
	return c, nil
}

// sourceUsers returns the source's users, and whether those are all who may log in there by password.
func (m *Mirror) sourceUsers(ctx context.Context) (_ []tags.StoredUser, complete bool, _ error) {
	stores, err := m.source.IsMillrace(ctx)
	if err != nil || !stores {
		return nil, false, err
	}
	users, err := m.source.Users(ctx)
	if err != nil || len(users) > 0 {
		return users, true, err
	}

	// A source that is open to all has taken nobody's access away.
	status, err := statusOf(ctx, m.source)
	return nil, err == nil && enforcesACLs(status), err
}

// addCredentials gives the users on both sides their credentials, or none of them.
func (m *Mirror) addCredentials(ctx context.Context, c *UserChanges) error {
	source, sourceErr := m.source.UsersWithCredentials(ctx)
	target, targetErr := m.target.UsersWithCredentials(ctx)
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		return needsSuperuser(err)
	}

	c.ofSource = byName(source)
	listed := c.ofTarget
	c.ofTarget = byName(slices.DeleteFunc(target, func(u tags.StoredUser) bool { return listed[u.Name].Name == "" }))
	return nil
}

// compare fills in the changes.
func (c *UserChanges) compare() {
	for _, name := range sortedKeys(c.ofTarget) {
		have := c.ofTarget[name]
		want, exists := c.ofSource[name]
		if !exists {
			c.DeleteUsers = append(c.DeleteUsers, name)
			continue
		}

		if have.Superuser && !want.Superuser {
			c.DemoteUsers = append(c.DemoteUsers, name)
		}
		if len(want.Verifiers) > 0 && !reflect.DeepEqual(have.Verifiers, want.Verifiers) {
			c.ReplacePasswords = append(c.ReplacePasswords, name)
		}
	}
}

func (c *UserChanges) count() int {
	return len(c.DeleteUsers) + len(c.DemoteUsers) + len(c.ReplacePasswords)
}

// applyUsers tries all changes, and returns the first error. Passwords that were not compared are one too.
func (m *Mirror) applyUsers(ctx context.Context, c *UserChanges) (first error) {
	service := m.target.Service()
	for _, name := range c.DeleteUsers {
		err := m.target.Do(ctx, "delete a user", func(ctx context.Context) error { return service.DeleteUser(ctx, name) })
		if !errors.Is(err, kerr.ResourceNotFound) {
			first = cmp.Or(first, err)
		}
	}
	for _, name := range c.DemoteUsers {
		err := m.target.Do(ctx, "demote a superuser", func(ctx context.Context) error { return service.SetSuperuser(ctx, name, false) })
		first = cmp.Or(first, err)
	}
	for _, name := range c.ReplacePasswords {
		err := m.target.ReplaceCredentials(ctx, c.ofTarget[name], c.ofSource[name].Verifiers)
		first = cmp.Or(first, err)
	}

	if first == nil && c.count() > 0 {
		m.notef("users deleted: %d, demoted: %d; passwords replaced: %d", len(c.DeleteUsers), len(c.DemoteUsers), len(c.ReplacePasswords))
	}
	return cmp.Or(needsSuperuser(first), c.uncompared)
}

// needsSuperuser gives a denial its remedy, and returns any other error as it is.
func needsSuperuser(err error) error {
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return transfer.AsError(err).Advise(superuserRemedy)
	}
	return err
}

// problems names the access that only the target still gives.
func (c *UserChanges) problems() (all []*transfer.Error) {
	add := func(what string, names []string) {
		if len(names) > 0 {
			problem := transfer.Problemf("the target has %s: %s", what, transfer.Some(names))
			all = append(all, problem.Advise("millrace mirror run --acls changes that within 30 seconds; "+superuserRemedy))
		}
	}

	add("users that the source lacks", c.DeleteUsers)
	add("superusers who are none on the source", c.DemoteUsers)
	add("other passwords than the source for", c.ReplacePasswords)
	return all
}

// userProblems names what a run with --acls has not taken from the target's users.
func (m *Mirror) userProblems(ctx context.Context, s *survey) []*transfer.Error {
	// The status needs no right on the cluster, so it goes on without an answer.
	ctx = ops.Optional(ctx)

	var c UserChanges
	status, err := statusOf(ctx, m.target)
	if err == nil {
		c, err = m.planUsers(ctx, s, status.Principal)
	}
	if err := cmp.Or(err, c.uncompared); err != nil {
		m.notef("the users or their passwords are not compared: %v", err)
	}
	return c.problems()
}
