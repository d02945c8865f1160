package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/internal/aclrule"
	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/admin"
)

const lockOutWarning = "may lock you out"

func (p *planner) planUsers(want []declared.User) {
	var uncompared []string
	var demoted []declared.User

	for _, u := range want {
		if u.Superuser != nil {
			p.needsMillrace("user", u.Entry, "superuser")
		}

		have, exists := p.actual.Users[u.Name]
		if u.Absent || !exists {
			p.createOrDeleteUser(u, exists)
			continue
		}

		switch {
		case u.Password == nil, have.Password == PasswordSame:
		case have.Password == PasswordUnknown && !p.ResetPasswords:
			uncompared = append(uncompared, u.Name)
		default:
			setting := SetPassword{User: u.Name, Password: u.Password}
			p.add(p.passwordPhase(u.Name), Alter, "user", u.Entry, setting, detailf("password"))
		}

		switch {
		case u.Superuser == nil, *u.Superuser == have.Superuser:
		case *u.Superuser:
			p.promote(u, Alter, SetSuperuser{User: u.Name, Superuser: true}, detailf("superuser false to true"))
		default:
			demoted = append(demoted, u)
		}
	}

	// The cluster keeps its last superuser, so the new ones come first.
	for _, u := range demoted {
		p.demote(u)
	}
	if len(uncompared) > 0 {
		p.notef("only a superuser of Millrace can compare passwords, so that of %s is set only at creation or with apply --reset-passwords",
			strings.Join(uncompared, ", "))
	}
}

func (p *planner) createOrDeleteUser(u declared.User, exists bool) {
	switch {
	case u.Absent && !exists:
	case u.Absent && u.Name == p.actual.Caller:
		p.refusals.Add(u.At, "user %s is the one who has logged in, and is not deleted; log in as another", u.Name)
	case u.Absent:
		p.add(deleteUserPhase, Delete, "user", u.Entry, DeleteUser{User: u.Name})
	case u.Password == nil:
		p.refusals.Add(u.At, "user %s does not exist, and needs a password_file to be created", u.Name)
	case u.Superuser != nil && *u.Superuser:
		p.promote(u, Create, CreateUser{User: u.Name, Password: u.Password, Superuser: true}, detailf("superuser"))
	default:
		p.add(userPhase, Create, "user", u.Entry, CreateUser{User: u.Name, Password: u.Password})
	}
}

// passwordPhase puts the caller's own password last, since a new connection fails after it.
func (p *planner) passwordPhase(user string) phase {
	if user == p.actual.Caller {
		return ownPasswordPhase
	}
	return userPhase
}

// promote makes a superuser. The cluster's first one comes last, since until then it may have let anybody
// manage users and ACLs.
func (p *planner) promote(u declared.User, action Action, op Operation, detail Detail) {
	when := userPhase
	if !p.actual.hasSuperuser() && u.Name != p.actual.Caller {
		when = ownRightsPhase
		p.notef("once there is a superuser, users and ACLs can be read and changed only with the rights for it; then log in as %s", u.Name)
	}
	p.add(when, action, "user", u.Entry, op, detail)
}

func (p *planner) demote(u declared.User) {
	when := userPhase
	detail := detailf("superuser true to false")
	if u.Name == p.actual.Caller {
		when = ownRightsPhase
		detail.Warning = lockOutWarning
	}
	p.add(when, Alter, "user", u.Entry, SetSuperuser{User: u.Name}, detail)
}

// planACLs returns those that are missing.
func (p *planner) planACLs(want []declared.ACL) (missing []declared.ACL) {
	// A cluster can have one ACL in several spellings of its host.
	stored := make(map[admin.ACL][]admin.ACL, len(p.actual.ACLs))
	for _, acl := range p.actual.ACLs {
		identity := declared.ACLIdentity(acl)
		stored[identity] = append(stored[identity], acl)
	}

	var doomed []declared.ACL
	for _, acl := range want {
		spellings := stored[declared.ACLIdentity(acl.ACL)]
		if acl.Absent {
			for _, spelling := range spellings {
				doomed = append(doomed, declared.ACL{ACL: spelling, At: acl.At, Absent: true})
			}
		} else if len(spellings) == 0 {
			missing = append(missing, acl)
		}
	}

	for _, group := range slices.Concat(declared.ByResource(missing), declared.ByResource(doomed)) {
		p.changeACLs(group)
	}
	return missing
}

// noteUnknownUsers names the principals of new ACLs that may be mistyped.
func (p *planner) noteUnknownUsers(created []declared.ACL, users []declared.User) {
	if len(p.actual.Users)+len(users) == 0 {
		// The cluster has no logins by password, or its users were not read.
		return
	}

	unknown := map[string]bool{}
	for _, acl := range created {
		name, _ := principals.Name(acl.Principal)
		_, exists := p.actual.Users[name]
		isCertificate := strings.Contains(name, "=")
		if !exists && !isCertificate && acl.Principal != principals.Everyone && acl.Principal != principals.Anonymous {
			unknown[name] = true
		}
	}
	for _, u := range users {
		delete(unknown, u.Name)
	}

	if len(unknown) > 0 {
		names := strings.Join(slices.Sorted(maps.Keys(unknown)), ", ")
		p.notef("there is no user %.200s, which is fine for a certificate or a token", names)
	}
}

// changeACLs creates or deletes ACLs that differ only in their operation.
func (p *planner) changeACLs(group []declared.ACL) {
	first := group[0]
	var acls []admin.ACL
	for _, acl := range group {
		acls = append(acls, acl.ACL)
	}

	var when phase
	switch {
	case first.Absent && first.Deny:
		when = deleteDenyPhase
	case first.Absent:
		when = deleteAllowPhase
	case first.Deny:
		when = denyPhase
	default:
		when = allowPhase
	}

	detail := Detail{Text: describeACLs(acls)}
	takesRights := when == denyPhase || when == deleteAllowPhase
	if takesRights && slices.ContainsFunc(acls, p.governsCaller) {
		when = ownRightsPhase
		detail.Warning = lockOutWarning
	}

	about := declared.Entry{At: first.At, Name: first.Principal}
	if first.Absent {
		p.add(when, Delete, "acl", about, DeleteACLs{ACLs: acls}, detail)
	} else {
		p.add(when, Create, "acl", about, CreateACLs{ACLs: acls}, detail)
	}
}

// governsCaller reports whether an ACL is about the caller's right to read and change ACLs.
func (p *planner) governsCaller(acl admin.ACL) bool {
	caller := p.actual.Caller
	if p.actual.Users[caller].Superuser || acl.ResourceType != kmsg.ACLResourceTypeCluster {
		return false
	}

	needed := []kmsg.ACLOperation{kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationAll}
	isCaller := acl.Principal == principals.Everyone || acl.Principal == principals.Of(caller)
	return isCaller && slices.Contains(needed, acl.Operation)
}

// describeACLs is such as "allow read, describe on topic prefix shop.".
func describeACLs(acls []admin.ACL) string {
	first := acls[0]
	permission := "allow"
	if first.Deny {
		permission = "deny"
	}

	var operations []string
	for _, acl := range acls {
		operations = append(operations, aclrule.Dashed(acl.Operation))
	}

	resource := aclrule.Dashed(first.ResourceType)
	if first.Prefixed {
		resource += " prefix"
	}
	if first.ResourceType != kmsg.ACLResourceTypeCluster {
		resource += " " + first.Resource
	}
	if first.Host != "*" {
		resource += " from " + first.Host
	}
	return fmt.Sprintf("%s %s on %s", permission, strings.Join(operations, ", "), resource)
}

func (p *planner) planQuotas(want []declared.Quota) {
	stored := map[string]admin.Quota{}
	for _, q := range p.actual.Quotas {
		stored[declared.QuotaName(q.Entity)] = q
	}

	for _, q := range want {
		have, exists := stored[q.Name]
		if !exists {
			have.Entity = q.Entity
		}

		change, details := compareLimits(q, have)
		switch {
		case len(details) == 0:
		case q.Absent:
			p.add(quotaPhase, Delete, "quota", q.Entry, change)
		case exists:
			p.add(quotaPhase, Alter, "quota", q.Entry, change, details...)
		default:
			p.add(quotaPhase, Create, "quota", q.Entry, change, details...)
		}
	}
}

func compareLimits(q declared.Quota, have admin.Quota) (change AlterQuotas, details []Detail) {
	change.Entity = have.Entity
	change.Set = map[string]float64{}

	limits := q.Limits
	if q.Absent {
		for _, key := range slices.Sorted(maps.Keys(have.Values)) {
			limits = append(limits, declared.Limit{Entry: declared.Entry{Name: key, Absent: true}})
		}
	}

	for _, limit := range limits {
		value, isSet := have.Values[limit.Name]
		before := declared.LimitText(limit.Name, value)
		after := declared.LimitText(limit.Name, limit.Value)

		switch {
		case limit.Absent && isSet:
			change.Remove = append(change.Remove, limit.Name)
			details = append(details, detailf("%s %s to none", limit.Name, before))
		case limit.Absent, value == limit.Value:
		case isSet:
			change.Set[limit.Name] = limit.Value
			details = append(details, detailf("%s %s to %s", limit.Name, before, after))
		default:
			change.Set[limit.Name] = limit.Value
			details = append(details, detailf("%s %s", limit.Name, after))
		}
	}
	return change, details
}
