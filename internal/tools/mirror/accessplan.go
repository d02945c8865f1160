package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/server/admin"
)

// Access is what makes the target's ACLs and quotas equal to the source's.
type Access struct {
	// Principal is the mirror's own on the target, whose ACLs and quotas stay as they are.
	Principal string                 `json:"principal"`
	Create    []admin.ACL            `json:"create_acls"`
	Delete    []admin.ACL            `json:"delete_acls"`
	Quotas    []transfer.QuotaChange `json:"quotas"`
	// MemberOf has the new groups of the users whose groups change.
	MemberOf transfer.Memberships `json:"member_of,omitempty"`
	// GroupsComplete has the new mark of those among them whose mark changes.
	GroupsComplete map[string]bool `json:"groups_complete,omitempty"`
	// Revoke has the serial numbers of the certificates that only the source has revoked.
	Revoke []string `json:"revoke,omitempty"`
	UserChanges
	// Users are stored by the source or named by its ACLs, and not stored by the target.
	Users []string `json:"users_to_create"`
	// Notes say what is not copied, and why.
	Notes []string `json:"notes"`
}

// planAccess returns what makes the target's ACLs and quotas equal to the source's.
func (m *Mirror) planAccess(ctx context.Context, s *survey) (*Access, error) {
	a := &Access{Create: []admin.ACL{}, Delete: []admin.ACL{}, Quotas: []transfer.QuotaChange{}, Users: []string{}, Notes: []string{}}
	if promoted := s.in(Writable); len(promoted) > 0 {
		a.Notes = append(a.Notes, "ACLs and quotas are not copied once a topic is writable on the target: "+transfer.Some(namesOf(promoted))+
			"; if that was not promoted, leave it out with --exclude")
		return a, nil
	}

	status, err := statusOf(ctx, m.target)
	if err != nil {
		return nil, err
	}
	a.Principal = status.Principal
	if status.Security != nil && !enforcesACLs(status) {
		a.Notes = append(a.Notes, "the target does not enforce ACLs; see: millrace security status")
	}

	source, err := m.source.ReadAccess(ctx, a.Principal)
	if err != nil {
		return nil, err
	}
	target, err := m.target.ReadAccess(ctx, a.Principal)
	if err != nil {
		return nil, err
	}

	a.Revoke, err = m.missingRevocations(ctx)
	if err != nil {
		return nil, err
	}

	a.UserChanges, err = m.planUsers(ctx, s, a.Principal)
	if err != nil {
		return nil, err
	}
	if a.uncompared != nil {
		a.Notes = append(a.Notes, "replaced passwords stay valid on the target: "+transfer.AsError(a.uncompared).Line())
	}

	a.compareQuotas(source.Quotas, target.Quotas)
	m.dropRejectedQuotas(ctx, a)
	a.noteDefaultQuotas(source.Quotas)

	if err := a.compareACLs(source, target); err != nil {
		return nil, err
	}
	a.compareMemberships(source.MemberOf, target.MemberOf)
	a.compareMarks(source.Groups(), target.Groups())
	return a, m.target.CheckLockOut(ctx, a.Principal, a.rightsChange())
}

func (a *Access) rightsChange() transfer.RightsChange {
	return transfer.RightsChange{Create: a.Create, Delete: a.Delete, MemberOf: a.MemberOf, GroupsComplete: a.GroupsComplete}
}

// compareMemberships gives each name the groups that it has on the source, whether or not the target
// has its user yet. If the source cannot have groups, the target's stay.
func (a *Access) compareMemberships(source, target transfer.Memberships) {
	if source == nil {
		return
	}

	a.MemberOf = transfer.Memberships{}
	for _, name := range slices.Concat(sortedKeys(source), sortedKeys(target)) {
		if !slices.Equal(source[name], target[name]) {
			a.MemberOf[name] = principals.GroupSet(source[name])
		}
	}
}

// compareMarks marks a name's groups as complete if the source does, and only then. It follows
// compareMemberships.
func (a *Access) compareMarks(source, target admin.StoredGroups) {
	if source.MemberOf == nil {
		return
	}

	a.GroupsComplete = map[string]bool{}
	for _, name := range slices.Concat(source.Complete, target.Complete) {
		if source.IsComplete(name) != target.IsComplete(name) {
			a.GroupsComplete[name] = source.IsComplete(name)
			a.MemberOf[name] = principals.GroupSet(source.MemberOf[name])
		}
	}
}

// statusOf returns the status of one of a cluster's brokers, which names the mirror's principal.
func statusOf(ctx context.Context, c *transfer.Cluster) (status *tags.BrokerStatus, err error) {
	err = c.Do(ctx, "ask for the mirror's principal", func(ctx context.Context) (err error) {
		status, _, err = ops.Status(ctx, c.Kgo())
		if status == nil {
			return cmp.Or[error](err, kerr.ClusterAuthorizationFailed)
		}
		return nil
	})
	return status, err
}

func enforcesACLs(status *tags.BrokerStatus) bool {
	return status.Security != nil && status.Security.Authorizer == "enforce"
}

// noteDeniedWrites names the ACLs that will deny Write on the promoted topics. The mirror cannot tell one
// that only stops the source's producers for the switch from a revoked right, and copies both.
func (m *Mirror) noteDeniedWrites(ctx context.Context, p *Promotion) {
	ctx, cancel := context.WithTimeout(ctx, m.config.Timeout)
	defer cancel()

	// A user who may not read the ACLs has copied none.
	acls, _ := m.target.Service().ACLs(ctx, admin.ACLFilter{Permission: kmsg.ACLPermissionTypeDeny})
	if p.Access != nil {
		acls = slices.DeleteFunc(acls, func(acl admin.ACL) bool { return slices.Contains(p.Access.Delete, acl) })
		acls = append(acls, p.Access.Create...)
	}

	for _, acl := range acls {
		deniesWrite := acl.Deny && acl.Operation == kmsg.ACLOperationWrite && acl.ResourceType == kmsg.ACLResourceTypeTopic
		coversTopic := slices.ContainsFunc(p.Topics, func(t *Topic) bool {
			return acl.Resource == "*" || acl.Resource == t.Name || acl.Prefixed && strings.HasPrefix(t.Name, acl.Resource)
		})
		if deniesWrite && coversTopic {
			m.notef("the target keeps the ACL %s; if that was meant for the source alone, remove it after the promotion with: millrace acl delete", acl)
		}
	}
}

func (a *Access) compareACLs(source, target transfer.StoredAccess) error {
	if source.NoAuthorizer {
		a.Notes = append(a.Notes, "the source has no authorizer, so the target's ACLs stay as they are")
		return nil
	}
	extra := map[admin.ACL]bool{}
	for _, acl := range target.ACLs {
		extra[acl] = true
	}
	for _, acl := range source.ACLs {
		switch err := transfer.CheckCopy(acl, source.MemberOf, target.MemberOf); {
		case extra[acl]:
			// The target has it already.
		case err != nil && acl.Deny: // without it, the others would allow more than on the source
			return transfer.Problemf("the target cannot take the source's ACL %s: %v", acl, err).Advise("replace it on the source, or leave --acls out")
		case err != nil:
			a.Notes = append(a.Notes, fmt.Sprintf("the ACL %s is not copied: %v", acl, err))
		default:
			a.Create = append(a.Create, acl)
		}
		delete(extra, acl)
		if name, ok := principals.Name(acl.Principal); ok && acl.Principal != principals.Everyone && acl.Principal != principals.Anonymous {
			a.Users = append(a.Users, name)
		}
	}
	a.Delete = append(a.Delete, slices.DeleteFunc(target.ACLs, func(acl admin.ACL) bool { return !extra[acl] })...)
	return nil
}

// dropRejectedQuotas replaces each change that the target cannot store by a note. Any other error is
// met again when the change is made.
func (m *Mirror) dropRejectedQuotas(ctx context.Context, a *Access) {
	accepted := []transfer.QuotaChange{}
	for _, q := range a.Quotas {
		err := m.target.Do(ctx, "check it", func(ctx context.Context) error {
			return m.target.Service().AlterQuotas(ctx, admin.QuotaChange{Entity: q.Entity, Set: q.Set, Remove: q.Remove, ValidateOnly: true})
		})
		if errors.Is(err, kerr.InvalidRequest) {
			a.Notes = append(a.Notes, fmt.Sprintf("the quota %v is not copied: %v", map[string]string(q.Entity), err))
			continue
		}
		accepted = append(accepted, q)
	}
	a.Quotas = accepted
}

// noteDefaultQuotas warns of the source's defaults for producers, which throttle imports too.
func (a *Access) noteDefaultQuotas(source map[string]admin.Quota) {
	for _, key := range sortedKeys(source) {
		q := source[key]
		_, limitsProducers := q.Values[protocol.ProducerRateKey]
		namesSomebody := q.Entity[admin.QuotaUser] != admin.QuotaDefault || q.Entity[admin.QuotaClientID] != admin.QuotaDefault
		if limitsProducers && !namesSomebody {
			a.Notes = append(a.Notes, fmt.Sprintf("the producer_byte_rate of %s also limits the mirror, unless %s has a quota of its own on the target; "+
				"see: millrace cluster quotas set --help", q.Entity, a.Principal))
		}
	}
}

// compareQuotas adds the changes that give the target the source's quotas.
func (a *Access) compareQuotas(source, target map[string]admin.Quota) {
	if source == nil {
		a.Notes = append(a.Notes, "the source cannot list quotas, so the target's stay as they are")
		return
	}

	both := maps.Clone(source)
	maps.Copy(both, target)
	for _, entity := range sortedKeys(both) {
		if want, have := source[entity].Values, target[entity].Values; !maps.Equal(want, have) {
			gone := slices.DeleteFunc(sortedKeys(have), func(key string) bool { _, stays := want[key]; return stays })
			a.Quotas = append(a.Quotas, transfer.QuotaChange{Entity: both[entity].Entity, Set: want, Remove: gone})
		}
	}
}

// listUsers completes a.Users. It is only advice, and Kafka with KRaft had no stored users before 3.5.
func (m *Mirror) listUsers(ctx context.Context, a *Access) {
	stored := func(c *transfer.Cluster) (names []string) {
		names, err := c.UserNames(ctx)
		if err != nil {
			a.Notes = append(a.Notes, fmt.Sprintf("the list of users to create may be wrong: %v", err))
		}
		return names
	}

	all := append(a.Users, stored(m.source)...)
	existing := stored(m.target)

	// The mirror's own users are not the source's clients.
	own, _ := principals.Name(a.Principal)
	existing = append(existing, own, m.config.SourceUser)

	slices.Sort(all)
	a.Users = slices.DeleteFunc(slices.Compact(all), func(name string) bool { return slices.Contains(existing, name) })
}

// isEmpty reports whether both sides are equal already.
func (a *Access) isEmpty() bool {
	return len(a.Create)+len(a.Delete)+len(a.MemberOf)+len(a.Quotas)+len(a.Revoke)+a.count() == 0
}

// applyAccess changes the target's ACLs, and then its quotas. It leaves the rest to [Mirror.revoke] and
// [Mirror.applyUsers].
func (m *Mirror) applyAccess(ctx context.Context, a *Access) error {
	if len(a.Create)+len(a.Delete)+len(a.MemberOf)+len(a.Quotas) == 0 {
		return nil
	}
	if err := m.target.ChangeRights(ctx, a.rightsChange()); err != nil {
		return err
	}
	if err := m.target.ChangeQuotas(ctx, a.Quotas); err != nil {
		return err
	}

	m.notef("ACLs created: %d, deleted: %d; quotas changed: %d", len(a.Create), len(a.Delete), len(a.Quotas))
	if len(a.MemberOf) > 0 {
		m.notef("users whose groups have changed: %d", len(a.MemberOf))
	}
	return nil
}
