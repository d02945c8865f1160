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
	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/admin"
)

// Access is what makes the target's ACLs and quotas equal to the source's.
type Access struct {
	// Principal is the mirror's own on the target, whose ACLs and quotas stay as they are.
	Principal string        `json:"principal"`
	Create    []admin.ACL   `json:"create_acls"`
	Delete    []admin.ACL   `json:"delete_acls"`
	Quotas    []QuotaChange `json:"quotas"`
	// Users are stored by the source or named by its ACLs, and not stored by the target.
	Users []string `json:"users_to_create"`
	// Notes say what is not copied, and why.
	Notes []string `json:"notes"`
}

// QuotaChange alters the quotas of one entity.
type QuotaChange struct {
	Entity admin.QuotaEntity  `json:"entity"`
	Set    map[string]float64 `json:"set,omitempty"`
	Remove []string           `json:"remove,omitempty"`
}

func (c *cluster) service() *admin.Service { return admin.New(admin.KgoTransport(c.Kgo())) }

// access is the ACLs and quotas of one side.
type access struct {
	acls         []admin.ACL
	noAuthorizer bool
	quotas       map[string]admin.Quota
}

func entityKey(entity map[string]string) string { return fmt.Sprintf("%q", entity) }

// readAccess leaves out what belongs to one principal.
func (c *cluster) readAccess(ctx context.Context, except string) (a access, err error) {
	err = c.do(ctx, "read ACLs and quotas", func(ctx context.Context) error {
		acls, err := c.service().ACLs(ctx, admin.ACLFilter{})
		if a.noAuthorizer = errors.Is(err, kerr.SecurityDisabled); err != nil && !a.noAuthorizer {
			return err
		}
		a.acls = slices.DeleteFunc(acls, func(acl admin.ACL) bool { return acl.Principal == except })
		quotas, err := c.service().Quotas(ctx, nil)
		a.quotas = map[string]admin.Quota{}
		for _, q := range quotas {
			if principals.Of(q.Entity[admin.QuotaUser]) != except {
				a.quotas[entityKey(q.Entity)] = q
			}
		}
		return err
	})
	return a, err
}

func (m *Mirror) planAccess(ctx context.Context, s *survey) (*Access, error) {
	a := &Access{Create: []admin.ACL{}, Delete: []admin.ACL{}, Quotas: []QuotaChange{}, Users: []string{}, Notes: []string{}}
	if promoted := s.in(Writable); len(promoted) > 0 {
		a.Notes = append(a.Notes, "ACLs and quotas are not copied once a topic is writable on the target: "+some(namesOf(promoted))+
			"; if that was not promoted, leave it out with --exclude")
		return a, nil
	}
	err := m.target.do(ctx, "ask for the mirror's principal", func(ctx context.Context) error {
		status, _, err := ops.Status(ctx, m.target.Kgo())
		if status == nil {
			return cmp.Or[error](err, kerr.ClusterAuthorizationFailed)
		}
		if a.Principal = status.Principal; status.Security != nil && status.Security.Authorizer != "enforce" {
			a.Notes = append(a.Notes, "the target does not enforce ACLs; see: millrace security status")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	source, err := m.source.readAccess(ctx, a.Principal)
	if err != nil {
		return nil, err
	}
	target, err := m.target.readAccess(ctx, a.Principal)
	if err != nil {
		return nil, err
	}
	a.compareQuotas(source.quotas, target.quotas)
	if err := a.compareACLs(source, target); err != nil {
		return nil, err
	}
	return a, m.checkLockOut(ctx, a)
}

const lockOutRemedy = "log in to the target as a superuser, or leave --acls out"

// checkLockOut rejects changes that can take the mirror's rights although they do not name it. The
// mirror could not take them back.
func (m *Mirror) checkLockOut(ctx context.Context, a *Access) error {
	if len(a.Create)+len(a.Delete) == 0 {
		return nil
	}
	var d admin.ACLDecision
	err := m.target.do(ctx, "check the mirror's rights", func(ctx context.Context) (err error) {
		d, err = m.target.service().CheckACL(ctx, admin.ACLQuestion{Principal: a.Principal,
			Operation: kmsg.ACLOperationAlter, ResourceType: kmsg.ACLResourceTypeCluster})
		return err
	})
	if err != nil || d.Mode != metadata.AuthorizerEnforce || d.Reason == a.Principal+" is a superuser" {
		return err
	}
	if d.ACL != nil && slices.Contains(a.Delete, *d.ACL) {
		return problem("%s needs the target's ACL %s, which the source lacks", a.Principal, d.ACL).advise(lockOutRemedy)
	}
	for _, acl := range a.Create {
		if byDefault := d.Allowed && d.ACL == nil; byDefault || deniesEverybody(acl) {
			return problem("the source's ACL %s could lock %s out of the target", acl, a.Principal).advise(lockOutRemedy)
		}
	}
	return nil
}

func deniesEverybody(acl admin.ACL) bool {
	return acl.Deny && acl.Principal == principals.Everyone && acl.Host == "*"
}

// isFence reports whether an ACL keeps all producers from topics. An operator adds one to the
// cluster that the producers are to leave, so each side keeps its own.
func isFence(acl admin.ACL) bool {
	return deniesEverybody(acl) && acl.Operation == kmsg.ACLOperationWrite && acl.ResourceType == kmsg.ACLResourceTypeTopic
}

// noteDeniedWrites names the target's ACLs that deny Write on the topics: the mirror cannot tell a
// fence for one producer from a revoked right, and copies both.
func (m *Mirror) noteDeniedWrites(ctx context.Context, topics []*Topic) {
	ctx, cancel := context.WithTimeout(ctx, m.config.Timeout)
	defer cancel()
	// A user who may not read the ACLs has copied none.
	acls, _ := m.target.service().ACLs(ctx, admin.ACLFilter{Permission: kmsg.ACLPermissionTypeDeny,
		Operation: kmsg.ACLOperationWrite, ResourceType: kmsg.ACLResourceTypeTopic})
	for _, acl := range acls {
		if slices.ContainsFunc(topics, func(t *Topic) bool {
			return acl.Resource == "*" || acl.Resource == t.Name || acl.Prefixed && strings.HasPrefix(t.Name, acl.Resource)
		}) {
			m.notef("the target has the ACL %s; if that was meant for the source alone, remove it after the promotion", acl)
		}
	}
}

func (a *Access) compareACLs(source, target access) error {
	if source.noAuthorizer {
		a.Notes = append(a.Notes, "the source has no authorizer, so the target's ACLs stay as they are")
		return nil
	}
	extra := map[admin.ACL]bool{}
	for _, acl := range target.acls {
		extra[acl] = true
	}
	for _, acl := range source.acls {
		switch err := acl.Validate(); {
		case err != nil && acl.Deny: // without it, the others would allow more than on the source
			return problem("the target cannot take the source's ACL %s: %v", acl, err).advise("replace it on the source, or leave --acls out")
		case err != nil:
			a.Notes = append(a.Notes, fmt.Sprintf("the ACL %s is not copied: %v", acl, err))
		case !extra[acl] && isFence(acl):
			a.Notes = append(a.Notes, fmt.Sprintf("the ACL %s is not copied, since it would stop the producers that move; "+
				"to keep it, add it after the promotion", acl))
		case !extra[acl]:
			a.Create = append(a.Create, acl)
		}
		delete(extra, acl)
		if name, ok := principals.Name(acl.Principal); ok && acl.Principal != principals.Everyone && acl.Principal != principals.Anonymous {
			a.Users = append(a.Users, name)
		}
	}
	a.Delete = append(a.Delete, slices.DeleteFunc(target.acls, func(acl admin.ACL) bool { return !extra[acl] || isFence(acl) })...)
	return nil
}

func (a *Access) compareQuotas(source, target map[string]admin.Quota) {
	both := maps.Clone(source)
	maps.Copy(both, target)
	for _, entity := range sortedKeys(both) {
		if want, have := source[entity].Values, target[entity].Values; !maps.Equal(want, have) {
			gone := slices.DeleteFunc(sortedKeys(have), func(key string) bool { _, stays := want[key]; return stays })
			a.Quotas = append(a.Quotas, QuotaChange{both[entity].Entity, want, gone})
		}
	}
}

func (c *cluster) userNames(ctx context.Context) (names []string, _ error) {
	err := c.do(ctx, "list the users", func(ctx context.Context) error {
		users, err := c.service().Users(ctx)
		for _, u := range users {
			names = append(names, u.Name)
		}
		return err
	})
	return names, err
}

// listUsers completes a.Users. It is only advice, and Kafka with KRaft had no stored users before 3.5.
func (m *Mirror) listUsers(ctx context.Context, a *Access) {
	stored := func(c *cluster) (names []string) {
		names, err := c.userNames(ctx)
		if err != nil {
			a.Notes = append(a.Notes, fmt.Sprintf("the list of users to create may be wrong: %v", err))
		}
		return names
	}
	all, existing := append(a.Users, stored(m.source)...), stored(m.target)
	slices.Sort(all)
	a.Users = slices.DeleteFunc(slices.Compact(all), func(name string) bool { return slices.Contains(existing, name) })
}

// applyAccess first takes rights away and then gives them, so that nobody ever has one that neither
// side grants.
func (m *Mirror) applyAccess(ctx context.Context, a *Access) (failure error) {
	service := m.target.service()
	remove := func(ctx context.Context, acls ...admin.ACL) error {
		var filters []admin.ACLFilter
		for _, acl := range acls {
			filters = append(filters, acl.Filter())
		}
		_, err := service.DeleteACLs(ctx, filters...)
		return err
	}
	for _, step := range []struct {
		send func(context.Context, ...admin.ACL) error
		acls []admin.ACL
		deny bool
	}{{service.CreateACLs, a.Create, true}, {remove, a.Delete, false}, {service.CreateACLs, a.Create, false}, {remove, a.Delete, true}} {
		chosen := slices.DeleteFunc(slices.Clone(step.acls), func(acl admin.ACL) bool { return acl.Deny != step.deny })
		for acls := range slices.Chunk(chosen, 1000) {
			if err := m.target.do(ctx, "copy ACLs", func(ctx context.Context) error { return step.send(ctx, acls...) }); err != nil {
				return err
			}
		}
	}
	for _, q := range a.Quotas {
		failure = cmp.Or(failure, m.target.do(ctx, "copy quotas", func(ctx context.Context) error {
			return service.AlterQuotas(ctx, admin.QuotaChange{Entity: q.Entity, Set: q.Set, Remove: q.Remove})
		}))
	}
	return failure
}
