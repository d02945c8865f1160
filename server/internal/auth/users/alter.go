package users

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/auth/sasl"
)

// Caller is who has sent a request.
type Caller struct {
	Principal, Address string
	// Superuser is set if the caller may do what needs a superuser.
	Superuser bool
}

// alteration is what a request asks for one user.
type alteration struct {
	metadata.UserChange
	// tagged is set if tags.AlterUser names the user, which may then have one operation for each
	// mechanism. Kafka allows one in all.
	tagged  bool
	named   []metadata.Mechanism
	twins   []metadata.Mechanism // are removed, although the request does not name them
	failure *apierror.Error      // the first

	saltedAsStored map[int8][]byte // see tags.UserOptions
	unchanged      bool            // it repeats the user's password
}

func (a *alteration) fail(code *kerr.Error, message string) {
	if a.failure == nil {
		a.failure = apierror.New(code, message)
	}
}

// name notes an operation on a mechanism, and reports whether the user is still without failure.
func (a *alteration) name(m metadata.Mechanism) bool {
	switch {
	case slices.Contains(a.named, m) || len(a.named) > 0 && !a.tagged:
		a.fail(kerr.DuplicateResource, "the request alters the user more than once: send one request for each mechanism")
	case m.KeySize() == 0:
		a.fail(kerr.UnsupportedSaslMechanism, fmt.Sprintf("SCRAM %s is unknown: want 1 (SCRAM-SHA-256) or 2 (SCRAM-SHA-512)", m))
	default:
		a.named = append(a.named, m)
	}
	return a.failure == nil
}

// restore gives the user the verifiers of a backup or of another cluster. The user must be new, unless
// the request says that it must exist.
func (a *alteration) restore(u tags.StoredUser) {
	a.tagged = true
	a.MustBeNew = !a.MustExist
	if u.Superuser {
		a.Superuser = metadata.SetMark
	}
	for _, v := range u.Verifiers {
		if m := metadata.Mechanism(v.Mechanism); a.name(m) {
			c := metadata.Credential{Mechanism: m, Iterations: v.Iterations, Salt: v.Salt, StoredKey: v.StoredKey, ServerKey: v.ServerKey}
			if err := c.Check(); err != nil {
				a.fail(kerr.UnacceptableCredential, err.Error())
			}
			a.Set = append(a.Set, c)
		}
	}
}

// endTwins makes the change also remove what would keep an old password working.
func (a *alteration) endTwins(view *metadata.View) {
	if user, exists := view.User(a.Name); exists {
		a.twins = staleTwins(user, a.named)
		a.Remove = append(a.Remove, a.twins...)
	}
}

// alterations are those of a request, in the order in which it first names the users.
type alterations struct {
	all    []*alteration
	byName map[string]*alteration
}

func (as *alterations) of(name string) *alteration {
	a := as.byName[name]
	if a == nil {
		a = &alteration{UserChange: metadata.UserChange{Name: name}}
		if err := metadata.CheckUserName(name); err != nil {
			a.fail(kerr.UnacceptableCredential, err.Error())
		}
		as.all, as.byName[name] = append(as.all, a), a
	}
	return a
}

// markOf returns what an option, which may be nil, does to a mark.
func markOf(option *bool) metadata.Mark {
	switch {
	case option == nil:
		return metadata.KeepMark
	case *option:
		return metadata.SetMark
	}
	return metadata.ClearMark
}

// parseAlterations validates a request as far as that needs no metadata.
func parseAlterations(req *kmsg.AlterUserSCRAMCredentialsRequest) []*alteration {
	as := alterations{byName: map[string]*alteration{}}
	var tagErr error
	req.UnknownTags.Each(func(tag uint32, value []byte) {
		var options tags.UserOptions
		if tag != tags.AlterUser {
			return
		}
		if tagErr = json.Unmarshal(value, &options); tagErr != nil {
			return
		}
		a := as.of(options.Name)
		a.tagged = true
		a.SetGroups = options.MemberOf != nil
		a.Groups = options.MemberOf
		a.saltedAsStored = options.SaltedAsStored
		a.GroupsComplete = markOf(options.GroupsComplete)
		a.Superuser = markOf(options.Superuser)
		if options.Exists != nil {
			a.MustExist, a.MustBeNew = *options.Exists, !*options.Exists
		}
	})
	for _, u := range tags.RestoredUsers(&req.UnknownTags) {
		as.of(u.Name).restore(u)
	}
	for _, d := range req.Deletions {
		if a, m := as.of(d.Name), metadata.Mechanism(d.Mechanism); a.name(m) {
			a.Remove = append(a.Remove, m)
		}
	}
	for _, u := range req.Upsertions {
		if a, m := as.of(u.Name), metadata.Mechanism(u.Mechanism); a.name(m) {
			c, err := sasl.FromSaltedPassword(m, u.Salt, u.SaltedPassword, u.Iterations)
			if err != nil {
				a.fail(kerr.UnacceptableCredential, err.Error())
			}
			a.Set = append(a.Set, c)
		}
	}
	for _, a := range as.all {
		if tagErr != nil {
			a.fail(kerr.InvalidRequest, "the request's tagged field with the options of a user is malformed")
		}
	}
	return as.all
}

// Alter responds to AlterUserScramCredentials. The users that pass validation are changed together.
// Unless behind is nil, the view could not catch up, and that is the error of all of them.
func (s *Service) Alter(ctx context.Context, caller Caller, req *kmsg.AlterUserSCRAMCredentialsRequest, behind *apierror.Error) *kmsg.AlterUserSCRAMCredentialsResponse {
	all := parseAlterations(req)
	failure := behind
	if failure == nil {
		index, err := s.commitValid(ctx, caller, all)
		failure = fromChange(err)
		if index != 0 {
			s.config.Cluster.AwaitApplied(ctx, index)
		}
	}

	resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	for _, a := range all {
		if a.failure == nil {
			a.failure = failure
		}
		result := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		if result.User = a.Name; a.failure != nil {
			result.ErrorCode, result.ErrorMessage = a.failure.Code, a.failure.Text()
		} else {
			s.log(caller, a)
			s.reportTwins(&result, a.twins)
		}
		resp.Results = append(resp.Results, result)
	}
	return resp
}

// commitValid commits the alterations that pass the checks, and gives the others their failure. It
// returns the index of the command, or 0 if none was committed.
func (s *Service) commitValid(ctx context.Context, caller Caller, all []*alteration) (index uint64, _ error) {
	// Terraform sets both mechanisms in two requests at the same time. If both saw the old credentials,
	// the second would remove what the first has set. Kafka's clients send them to the same broker.
	select {
	case s.altering <- struct{}{}:
		defer func() { <-s.altering }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}

	view := s.config.Cluster.View()
	cmd := &metadata.AlterUsers{Unprivileged: !caller.Superuser, KeepSuperuser: len(s.config.Superusers) == 0}
	addsCredentials := false
	for _, a := range all {
		if a.failure == nil {
			a.endTwins(view)
			a.failure = s.check(view, *cmd, a.UserChange)
		}

		a.unchanged = a.failure == nil && a.repeatsPassword(view)
		if a.failure == nil && !a.unchanged {
			cmd.Changes = append(cmd.Changes, a.UserChange)
			addsCredentials = addsCredentials || len(a.Set) > 0
		}
	}

	if len(cmd.Changes) == 0 {
		return 0, nil
	}
	return s.commit(ctx, cmd, addsCredentials)
}

// check returns the error that cmd would get with this change alone.
func (s *Service) check(view *metadata.View, cmd metadata.AlterUsers, change metadata.UserChange) *apierror.Error {
	if cmd.Unprivileged && !change.OnlyGroups() && slices.Contains(s.config.Superusers, principals.Of(change.Name)) {
		return apierror.New(kerr.ClusterAuthorizationFailed, "only a superuser may change a user that super.users names")
	}
	if failure := s.checkRPC(); failure != nil && len(change.Set) > 0 {
		return failure
	}
	if err := principals.CheckMemberOf(change.Name, change.Groups...); err != nil {
		return apierror.New(kerr.UnacceptableCredential, err.Error())
	}

	cmd.Changes = []metadata.UserChange{change}
	return fromChange(view.Try(&cmd))
}

func fromChange(err error) *apierror.Error {
	if err == nil {
		return nil
	}
	if rejected, ok := errors.AsType[*metadata.Refusal](err); ok && rejected.Code == metadata.Malformed {
		return apierror.New(kerr.UnacceptableCredential, rejected.Detail)
	}
	return apierror.FromChange(err)
}

// log records a change of a user, and who has made it.
func (s *Service) log(caller Caller, change *alteration) {
	logger := s.config.Logger.With("user", change.Name, "principal", caller.Principal, "client", caller.Address)
	if change.SetGroups {
		logger.Info("set the groups of a user", "member_of", principals.JoinGroups(change.Groups))
	}
	if change.GroupsComplete != metadata.KeepMark {
		logger.Info("marked the groups of a user", "groups_complete", change.GroupsComplete == metadata.SetMark)
	}
	if change.OnlyGroups() || change.unchanged {
		return
	}

	for _, twin := range change.twins {
		logger.Info("removed a credential that had the same password as the altered one", "mechanism", twin.String())
	}
	if user, ok := s.config.Cluster.View().User(change.Name); ok {
		logger.Info("altered a user", "superuser", user.Superuser)
	} else {
		logger.Info("deleted a user")
	}
}
