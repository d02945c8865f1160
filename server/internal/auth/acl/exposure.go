package acl

import (
	"net/netip"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/replication/metadata"
)

// CopyExposes reports whether somebody who may not read the topic source may read the topic target,
// other than by an ACL that names exactly target. Mode log counts, since copies outlast it.
//
// A token can put anybody into any groups. But if there is such a reader, two principals are enough
// to make one: the first is allowed the target, and the second is denied the source.
func (a *Authorizer) CopyExposes(source, target string) bool {
	if a.Mode() == metadata.AuthorizerOff {
		return false
	}

	// The first of each stands for all that no ACL names.
	allowed := map[string]bool{principals.Everyone: true}
	denied := map[string]bool{principals.Everyone: true}
	hosts := map[netip.Addr]bool{{}: true}
	for acl := range a.View().ACLs() {
		switch {
		case acl.ResourceType != int8(Topic) || !covers(&acl, Read):
			continue
		case acl.Permission == allow && matchesName(&acl, target):
			allowed[acl.Principal] = true
		case acl.Permission == deny && matchesName(&acl, source):
			denied[acl.Principal] = true
		default:
			continue
		}
		hosts[ParseHost(acl.Host)] = true
	}

	for host := range hosts {
		for first := range allowed {
			withUnknownGroups := subjectOf(host, first)
			withUnknownGroups.Groups.Unknown = true
			if a.readsOnlyCopy(withUnknownGroups, source, target) {
				return true
			}

			for second := range denied {
				if a.readsOnlyCopy(subjectOf(host, first, second), source, target) {
					return true
				}
			}
		}
	}
	return false
}

// readsOnlyCopy is CopyExposes for one subject.
func (a *Authorizer) readsOnlyCopy(s Subject, source, target string) bool {
	d := a.Decide(s, Action{Read, Topic, target})
	return d.Allowed && d.ACL.Resource != target && !a.Decide(s, Action{Read, Topic, source}).Allowed
}

// subjectOf returns a subject that is in the groups among some principals, and is the last user among
// them. Without a user, it is somebody whom no ACL names.
func subjectOf(host netip.Addr, named ...string) Subject {
	s := Subject{Principal: principals.Everyone, Host: host}

	var groups []string
	for _, principal := range named {
		if group, isGroup := principals.GroupName(principal); isGroup {
			groups = append(groups, group)
		} else if principal != principals.Everyone {
			s.Principal = principal
		}
	}

	s.Groups.Names = principals.GroupSet(groups)
	return s
}
