package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/admin"
)

// A restore only adds to the target's metadata: a user, quota or setting that exists stays as it is.

// planSecurity fills in the users, ACLs and quotas that the target lacks.
func (p *planner) planSecurity(ctx context.Context) error {
	saved := p.snapshot.Security
	if saved == nil {
		p.addNote("the backup was made with --topics, so it has no users, ACLs, quotas or settings of the cluster")
		return nil
	}
	if !p.restoresCluster() {
		p.noteSecurityLeftOut(ctx, saved)
		return nil
	}

	status, err := p.brokerStatus(ctx)
	if err != nil {
		return err
	}
	if status == nil || status.Security == nil {
		// The broker has not said how it is secured, so the checks below cannot be made.
		return transfer.Target.Failed("read the broker's status", transfer.Rejection(kerr.ClusterAuthorizationFailed, ""))
	}
	if err := checkAsGuarded(saved.Authorizer, status.Security.Authorizer); err != nil {
		return err
	}

	existing, err := p.cluster.ReadAccess(ctx, "")
	if err != nil {
		return err
	}
	if err := p.planACLs(saved, existing); err != nil {
		return err
	}

	// A user who exists on the target gets the groups too, since it also gets the backup's allows.
	p.plan.MemberOf = addedMemberships(saved.MemberOf, existing.MemberOf)
	p.planMarks(saved, existing.Groups())
	if err := p.planQuotas(ctx, saved.Quotas, existing.Quotas); err != nil {
		return err
	}
	if err := p.cluster.CheckLockOut(ctx, status.Principal, p.plan.rightsChange()); err != nil {
		return err
	}

	existingUsers, err := p.cluster.UserNames(ctx)
	if err != nil {
		return err
	}
	p.planUsers(saved.Users, existingUsers)
	return nil
}

// noteSecurityLeftOut says what a restore of some topics does not bring back.
func (p *planner) noteSecurityLeftOut(ctx context.Context, saved *archive.Security) {
	if !p.namesTopics() {
		p.addNote("the backup is of this cluster, which has kept other topics, so its users, ACLs, quotas and settings stay as they are")
	}
	if saved.Authorizer == metadata.AuthorizerEnforce.String() && !p.targetGuardsTopics(ctx, saved) {
		p.addNote("ACLs guarded these topics, and a restore of some topics adds none: the target's own decide who reads them")
	}
}

// targetGuardsTopics reports whether the target is known to enforce the ACLs that the topics had.
func (p *planner) targetGuardsTopics(ctx context.Context, saved *archive.Security) bool {
	// The restore of some topics needs no right to ask for either.
	status, err := p.brokerStatus(ops.Optional(ctx))
	if err != nil || status == nil || status.Security == nil || status.Security.Authorizer != metadata.AuthorizerEnforce.String() {
		return false
	}
	existing, err := p.cluster.ReadAccess(ctx, "")
	if err != nil || len(addedMemberships(saved.MemberOf, existing.MemberOf)) > 0 {
		return false
	}

	var before []admin.ACL
	for _, a := range saved.ACLs {
		before = append(before, restoredACL(a))
	}
	for _, t := range p.plan.Topics {
		had := rulesOfTopic(before, t.saved.Name)
		has := rulesOfTopic(existing.ACLs, t.Name)
		for rule := range had {
			if !has[rule] {
				return false
			}
		}

		if p.options.renames() && len(has) > len(had) {
			// The new name has ACLs that were not meant for these records.
			return false
		}
	}
	return true
}

// rulesOfTopic returns the ACLs that apply to a topic, without the names by which they do.
func rulesOfTopic(acls []admin.ACL, topic string) map[admin.ACL]bool {
	found := map[admin.ACL]bool{}
	for _, acl := range acls {
		matches := acl.Resource == topic || acl.Resource == "*"
		if acl.Prefixed {
			matches = strings.HasPrefix(topic, acl.Resource)
		}

		if matches && acl.ResourceType == kmsg.ACLResourceTypeTopic {
			found[admin.ACL{Principal: acl.Principal, Host: acl.Host, Deny: acl.Deny, Operation: acl.Operation}] = true
		}
	}
	return found
}

// checkAsGuarded rejects a target whose authorizer is in a weaker mode than the backup's was.
func checkAsGuarded(savedMode, targetMode string) error {
	var saved, target metadata.Switches
	if err := saved.Authorizer.UnmarshalText([]byte(savedMode)); err != nil {
		return err
	}
	if err := target.Authorizer.UnmarshalText([]byte(targetMode)); err != nil {
		return err
	}

	if target.Authorizer < saved.Authorizer {
		return transfer.Problemf("the backup's cluster had %s=%s, and the target has %s, so its data would be less guarded", protocol.AuthorizerKey, saved.Authorizer, target.Authorizer).
			Advise("restore into a cluster from millrace security init; or, for the topics without their ACLs, add --topics '*'")
	}
	return nil
}

// planACLs fills in the ACLs that the target lacks.
func (p *planner) planACLs(saved *archive.Security, existing transfer.StoredAccess) error {
	exists := map[admin.ACL]bool{}
	for _, acl := range existing.ACLs {
		exists[acl] = true
	}

	for _, a := range saved.ACLs {
		acl := restoredACL(a)
		err := transfer.CheckCopy(acl, saved.MemberOf, existing.MemberOf)
		switch {
		case exists[acl]:
			// There is nothing to add.
		case err != nil && acl.Deny:
			// Without this deny, the others would allow more than they did.
			return transfer.Problemf("the target cannot take the ACL %s: %v", acl, err).Advise("restore with --topics '*', and add the ACLs yourself")
		case err != nil:
			p.addNote("the ACL %s is not restored: %v", acl, err)
		default:
			p.plan.ACLs = append(p.plan.ACLs, acl)
		}
	}
	return nil
}

// planMarks fills in the marks of complete groups that names lack on the target.
func (p *planner) planMarks(saved *archive.Security, existing admin.StoredGroups) {
	p.plan.GroupsComplete = map[string]bool{}
	for _, name := range saved.GroupsComplete {
		both := principals.GroupSet(slices.Concat(saved.MemberOf[name], existing.MemberOf[name]))
		switch {
		case existing.IsComplete(name):
			// There is nothing to add.
		case len(both) > len(saved.MemberOf[name]):
			// The target shows that the backup's list is not complete there.
			p.addNote("the groups of %q are not marked as complete, since the target has it in further groups; see: millrace user alter --help", name)
		default:
			p.plan.MemberOf[name] = both
			p.plan.GroupsComplete[name] = true
		}
	}
}

// addedMemberships returns the groups of both sides, for each name that lacks one of the saved.
func addedMemberships(saved, existing transfer.Memberships) transfer.Memberships {
	changed := transfer.Memberships{}
	for name, groups := range saved {
		both := principals.GroupSet(slices.Concat(groups, existing[name]))
		if len(both) > len(existing[name]) {
			changed[name] = both
		}
	}
	return changed
}

func restoredACL(a archive.ACL) admin.ACL {
	return admin.ACL{
		Principal:    a.Principal,
		Host:         a.Host,
		Deny:         a.Deny,
		Operation:    kmsg.ACLOperation(a.Operation),
		ResourceType: kmsg.ACLResourceType(a.ResourceType),
		Resource:     a.Resource,
		Prefixed:     a.Prefixed,
	}
}

// planQuotas fills in the quotas of the entities that have none on the target.
func (p *planner) planQuotas(ctx context.Context, saved []archive.Quota, existing map[string]admin.Quota) error {
	var kept []string
	for _, q := range saved {
		there, exists := existing[transfer.EntityKey(q.Entity)]
		switch {
		case !exists:
			if err := p.planQuota(ctx, q); err != nil {
				return err
			}
		case !maps.Equal(there.Values, q.Values):
			kept = append(kept, showPairs(q.Entity))
		}
	}

	if len(kept) > 0 {
		p.addNote("these quotas differ from the backup's, and keep the target's values: %s", transfer.Some(kept))
	}
	return nil
}

// planQuota adds a quota if the target would take it. One that it rejects, such as Redpanda's for a
// prefix, must not keep the topics from becoming writable.
func (p *planner) planQuota(ctx context.Context, q archive.Quota) error {
	err := p.cluster.Do(ctx, "check a quota", func(ctx context.Context) error {
		return p.cluster.Service().AlterQuotas(ctx, admin.QuotaChange{Entity: q.Entity, Set: q.Values, ValidateOnly: true})
	})

	switch {
	case errors.Is(err, kerr.InvalidRequest):
		p.addNote("the quota of %s is not restored: %v", showPairs(q.Entity), transfer.AsError(err).Err)
	case err != nil:
		return err
	default:
		p.plan.Quotas = append(p.plan.Quotas, transfer.QuotaChange{Entity: q.Entity, Set: q.Values})
	}
	return nil
}

// planUsers fills in the users that the target lacks, and whose credentials the backup has.
func (p *planner) planUsers(saved []tags.StoredUser, existing []string) {
	var kept, withoutCredentials []string
	for _, u := range saved {
		switch {
		case slices.Contains(existing, u.Name):
			kept = append(kept, u.Name)
		case lacksCredentials(u):
			withoutCredentials = append(withoutCredentials, u.Name)
		default:
			p.plan.Users = append(p.plan.Users, u.Name)
			p.plan.credentials = append(p.plan.credentials, u)
		}
	}

	if len(kept) > 0 {
		p.addNote("these users exist, and keep the target's passwords: %s", transfer.Some(kept))
	}
	if len(withoutCredentials) > 0 {
		p.addNote("the backup has no credentials of these users, so add them with millrace user create: %s", strings.Join(withoutCredentials, ", "))
	}
}

// addUsers stores users with their credentials. It sends one request, since an open cluster takes no
// second after its first superuser.
func (r *Restore) addUsers(ctx context.Context, users []tags.StoredUser) error {
	if len(users) == 0 {
		return nil
	}
	field, err := json.Marshal(users)
	if err != nil {
		return err
	}

	return r.cluster.Do(ctx, "restore the users", func(ctx context.Context) error {
		var request kmsg.AlterUserSCRAMCredentialsRequest
		request.UnknownTags.Set(tags.RestoreUsers, field)
		response, err := request.RequestWith(ctx, r.cluster.Kgo())
		if err != nil {
			return err
		}
		return checkUsersAdded(response.Results)
	})
}

// checkUsersAdded returns the first failure among the results of addUsers. A user that exists is none.
func checkUsersAdded(results []kmsg.AlterUserSCRAMCredentialsResponseResult) error {
	if len(results) == 0 {
		// The broker has ignored the tagged field.
		return errors.New("the brokers cannot restore users")
	}

	for _, result := range results {
		err := transfer.RejectionOf(result.ErrorCode, result.ErrorMessage)
		if result.User == "" {
			// This result is about the whole request.
			return err
		}
		if err != nil && !errors.Is(err, kerr.DuplicateResource) {
			return fmt.Errorf("user %q: %w", result.User, err)
		}
	}
	return nil
}

// planClusterSettings fills in the cluster's settings that the target lacks, and can safely take.
func (p *planner) planClusterSettings(ctx context.Context) error {
	if !p.restoresCluster() {
		return nil
	}
	existing, err := p.ownSettings(ctx, client.ClusterResource())
	if err != nil {
		return err
	}
	hasOtherTopics := len(p.otherTopics()) > 0

	for _, key := range sortedKeys(p.snapshot.ClusterSettings) {
		value := p.snapshot.ClusterSettings[key]
		now, isSet := existing[key]
		leaveOut := func(why string) { p.addNote("the cluster's setting %s=%s is not restored: %s", key, value, why) }

		switch {
		case isSet && now == value:
		case key == protocol.AuthorizerKey:
			// planSecurity has checked that the target's is at least as strict.
		case key == protocol.RevokedKey:
			// The serials are added to the target's.
			p.plan.Settings[key] = value
		case isSet:
			leaveOut("the target has " + now)
		case key == protocol.RPCTLSKey, key == protocol.MinInSyncKey:
			leaveOut("it depends on the target's brokers")
		case hasOtherTopics:
			// A new default could delete their records.
			leaveOut("it would also apply to the target's other topics and groups")
		default:
			p.plan.Settings[key] = value
		}
	}
	return nil
}

// addSettings sets the keys that a group or the cluster lacks, and adds revoked serials to its own.
func (r *Restore) addSettings(ctx context.Context, to client.Resource, settings map[string]string) error {
	if len(settings) == 0 {
		return nil
	}
	existing, err := r.ownSettings(ctx, to)
	if err != nil {
		return err
	}

	if serials := settings[protocol.RevokedKey]; serials != "" {
		if err := r.alterSettings(ctx, to, client.AppendConfig(protocol.RevokedKey, serials)); err != nil {
			return err
		}
	}

	missing := maps.Clone(settings)
	delete(missing, protocol.RevokedKey)
	for key := range existing {
		delete(missing, key)
	}
	if len(missing) == 0 {
		return nil
	}
	return r.setAcceptable(ctx, to, missing)
}

// setAcceptable sets some keys. A value that the target rejects must not keep the records from coming
// back, so it only gets a note.
func (r *Restore) setAcceptable(ctx context.Context, to client.Resource, settings map[string]string) error {
	// Some keys are valid only together.
	var all []client.ConfigChange
	for _, key := range sortedKeys(settings) {
		all = append(all, client.SetConfig(key, settings[key]))
	}
	if err := r.alterSettings(ctx, to, all...); err == nil {
		return nil
	}

	for _, key := range sortedKeys(settings) {
		err := r.alterSettings(ctx, to, client.SetConfig(key, settings[key]))
		switch {
		case errors.Is(err, kerr.InvalidConfig), errors.Is(err, kerr.InvalidRequest):
			r.notef("%s=%s is left out: %v", key, settings[key], transfer.AsError(err).Err)
		case err != nil:
			return err
		}
	}
	return nil
}

func (r *Restore) alterSettings(ctx context.Context, of client.Resource, changes ...client.ConfigChange) error {
	return r.cluster.Do(ctx, "restore the settings of the "+of.String(), func(ctx context.Context) error {
		return r.cluster.Admin().AlterConfigs(ctx, of, changes...)
	})
}
