package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/admin"
)

// A restore only adds to the target's metadata: a user, quota or setting that exists stays as it is.

// planSecurity fills in the users, ACLs and quotas that the target lacks.
func (m *Mirror) planSecurity(ctx context.Context, r *Restore) error {
	saved := r.snapshot.Security
	if saved == nil {
		r.notef("the backup was made with --topics, so it has no users, ACLs, quotas or settings of the cluster")
		return nil
	}
	if !r.whole {
		if saved.Authorizer == metadata.AuthorizerEnforce.String() {
			r.notef("ACLs guarded these topics, and --topics restores none: the target's own decide who reads them")
		}
		return nil
	}
	status, err := m.target.status(ctx)
	if status == nil || status.Security == nil {
		return cmp.Or[error](err, Target.failed("read the broker's status", rejection(kerr.ClusterAuthorizationFailed, "")))
	}
	var was, is metadata.Switches
	if err := cmp.Or(was.Authorizer.UnmarshalText([]byte(saved.Authorizer)), is.Authorizer.UnmarshalText([]byte(status.Security.Authorizer))); err != nil {
		return err
	} else if is.Authorizer < was.Authorizer {
		return problem("the backup's cluster had %s=%s, and the target has %s, so its data would be less guarded", protocol.AuthorizerKey, was.Authorizer, is.Authorizer).
			advise("restore into a cluster from millrace security init; or, for the topics without their ACLs, add --topics '*'")
	}
	if err := m.planRights(ctx, r, saved); err != nil {
		return err
	}
	return cmp.Or(m.checkLockOut(ctx, &Access{Principal: status.Principal, Create: r.ACLs}), m.planUsers(ctx, r, saved.Users))
}

func (m *Mirror) planRights(ctx context.Context, r *Restore, saved *archive.Security) error {
	target, err := m.target.readAccess(ctx, "")
	if err != nil {
		return err
	}
	has := map[admin.ACL]bool{}
	for _, acl := range target.acls {
		has[acl] = true
	}
	for _, a := range saved.ACLs {
		acl := admin.ACL{Principal: a.Principal, Host: a.Host, Deny: a.Deny, Operation: kmsg.ACLOperation(a.Operation),
			ResourceType: kmsg.ACLResourceType(a.ResourceType), Resource: a.Resource, Prefixed: a.Prefixed}
		switch err := acl.Validate(); {
		case err != nil && acl.Deny:
			return problem("the target cannot take the ACL %s: %v", acl, err).advise("restore with --topics '*', and add the ACLs yourself")
		case err != nil:
			r.notef("the ACL %s is not restored: %v", acl, err)
		case !has[acl]:
			r.ACLs = append(r.ACLs, acl)
		}
	}
	for _, q := range saved.Quotas {
		if _, exists := target.quotas[entityKey(q.Entity)]; !exists {
			r.Quotas = append(r.Quotas, QuotaChange{Entity: q.Entity, Set: q.Values})
		}
	}
	return nil
}

func (m *Mirror) planUsers(ctx context.Context, r *Restore, saved []tags.StoredUser) error {
	existing, err := m.target.userNames(ctx)
	var kept, unknown []string
	for _, u := range saved {
		switch {
		case slices.Contains(existing, u.Name):
			kept = append(kept, u.Name)
		case len(u.Verifiers) == 0:
			unknown = append(unknown, u.Name)
		default:
			r.Users, r.users = append(r.Users, u.Name), append(r.users, u)
		}
	}
	if len(kept) > 0 {
		r.notef("these users exist, and keep the target's passwords: %s", some(kept))
	}
	if len(unknown) > 0 {
		r.notef("the backup has no credentials of these users, so add them with millrace user create: %s", strings.Join(unknown, ", "))
	}
	return err
}

// restoreUsers sends one request, since an open cluster takes no second after its first superuser.
func (m *Mirror) restoreUsers(ctx context.Context, users []tags.StoredUser) error {
	field, err := json.Marshal(users)
	if err != nil || len(users) == 0 {
		return err
	}
	return m.target.do(ctx, "restore the users", func(ctx context.Context) error {
		var request kmsg.AlterUserSCRAMCredentialsRequest
		request.UnknownTags.Set(tags.RestoreUsers, field)
		response, err := request.RequestWith(ctx, m.target.Kgo())
		if err != nil || len(response.Results) == 0 {
			return cmp.Or(err, errors.New("the brokers cannot restore users; upgrade them"))
		}
		for _, r := range response.Results {
			if err := rejection(kerr.ErrorForCode(r.ErrorCode), *cmp.Or(r.ErrorMessage, new(""))); r.User == "" {
				return err
			} else if err != nil && !errors.Is(err, kerr.DuplicateResource) {
				return fmt.Errorf("user %q: %w", r.User, err)
			}
		}
		return nil
	})
}

// planSettings fills in the cluster's settings. shared says that the target has other topics, whose
// records a new default could delete.
func (m *Mirror) planSettings(ctx context.Context, r *Restore, shared bool) error {
	have, err := m.target.ownSettings(ctx, client.ClusterResource())
	for _, key := range sortedKeys(r.snapshot.ClusterSettings) {
		value, why := r.snapshot.ClusterSettings[key], ""
		switch now, set := have[key]; {
		case set && now == value, key == protocol.AuthorizerKey:
		case key == protocol.RevokedKey:
			r.Settings[key] = value
		case set:
			why = "the target has " + now
		case key == protocol.RPCTLSKey, key == protocol.MinInSyncKey:
			why = "it depends on the target's brokers"
		case shared:
			why = "it would also apply to the target's other topics and groups"
		default:
			r.Settings[key] = value
		}
		if why != "" {
			r.notef("the cluster's setting %s=%s is not restored: %s", key, value, why)
		}
	}
	return err
}

// addSettings sets the keys that a group or the cluster lacks. A value that the target rejects must
// not keep the records from coming back, so it only gets a note.
func (m *Mirror) addSettings(ctx context.Context, to client.Resource, settings map[string]string) error {
	if len(settings) == 0 {
		return nil
	}
	have, err := m.target.ownSettings(ctx, to)
	var keys []string
	var changes []client.ConfigChange
	for _, key := range sortedKeys(settings) {
		if _, set := have[key]; !set && key != protocol.RevokedKey {
			keys, changes = append(keys, key), append(changes, client.SetConfig(key, settings[key]))
		}
	}
	alter := func(changes ...client.ConfigChange) error {
		return m.target.do(ctx, "restore the settings of the "+to.String(), func(ctx context.Context) error {
			return m.target.Admin().AlterConfigs(ctx, to, changes...)
		})
	}
	if serials := settings[protocol.RevokedKey]; serials != "" && err == nil {
		err = alter(client.AppendConfig(protocol.RevokedKey, serials))
	}
	if err != nil || len(changes) == 0 || alter(changes...) == nil { // some keys are valid only together
		return err
	}
	for i, key := range keys {
		err := alter(changes[i])
		if errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.InvalidRequest) {
			m.notef("%s=%s is left out: %v", key, settings[key], asError(err).Err)
		} else if err != nil {
			return err
		}
	}
	return nil
}
