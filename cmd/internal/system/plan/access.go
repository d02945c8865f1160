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

// planACLs returns those that are missing.
func (p *planner) planACLs(want []declared.ACL) (missing []declared.ACL) {
	// A cluster can have one ACL in several spellings of its host.
	stored := make(map[admin.ACL][]admin.ACL, len(p.actual.ACLs))
	for _, acl := range p.actual.ACLs {
		identity := declared.ACLIdentity(acl)
		stored[identity] = append(stored[identity], acl)
	}

	var toDelete []declared.ACL
	for _, acl := range want {
		spellings := stored[declared.ACLIdentity(acl.ACL)]
		if acl.Absent {
			for _, spelling := range spellings {
				toDelete = append(toDelete, declared.ACL{ACL: spelling, At: acl.At, Absent: true})
			}
		} else if len(spellings) == 0 {
			missing = append(missing, acl)
		}
	}

	for _, group := range slices.Concat(declared.ByResource(missing), declared.ByResource(toDelete)) {
		p.changeACLs(group)
	}
	return missing
}

// changeACLs creates or deletes ACLs that differ only in their operation.
func (p *planner) changeACLs(group []declared.ACL) {
	first := group[0]
	acls := plainACLs(group)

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
	if takesRights && p.appliesToCaller(first.ACL) {
		switch {
		case first.ResourceType != kmsg.ACLResourceTypeCluster:
			p.takesResourceRight = true
		case slices.ContainsFunc(acls, governsACLs):
			when = ownRightsPhase
			detail.Warning = lockOutWarning
		default:
			p.takesClusterRight = true
		}
	}

	about := declared.Entry{At: first.At, Name: first.Principal}
	if first.Absent {
		p.add(when, Delete, "acl", about, DeleteACLs{ACLs: acls}, detail)
	} else {
		p.add(when, Create, "acl", about, CreateACLs{ACLs: acls}, detail)
	}
}

// appliesToCaller reports whether an ACL is known to restrict or permit the caller.
func (p *planner) appliesToCaller(acl admin.ACL) bool {
	caller := p.actual.Caller
	isCaller := acl.Principal == principals.Everyone || acl.Principal == principals.Of(caller)
	return isCaller && !p.actual.Users[caller].Superuser
}

// governsACLs reports whether an ACL on the cluster is about the right to read and change ACLs.
func governsACLs(acl admin.ACL) bool {
	needed := []kmsg.ACLOperation{kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationAll}
	return slices.Contains(needed, acl.Operation)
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

// planQuotas returns the users who get their first quota.
func (p *planner) planQuotas(want []declared.Quota) (users []string) {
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
			// The entity is as declared.
		case q.Absent:
			p.add(quotaPhase, Delete, "quota", q.Entry, change)
		case exists:
			p.add(quotaPhase, Alter, "quota", q.Entry, change, details...)
		default:
			p.add(quotaPhase, Create, "quota", q.Entry, change, details...)
			if user := q.Entity[admin.QuotaUser]; user != admin.QuotaDefault {
				users = append(users, user)
			}
		}
	}
	return users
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
		case limit.Absent:
			// There is nothing to remove.
		case value == limit.Value:
			// The limit is as declared.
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
