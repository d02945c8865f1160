package acl

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/replication/metadata"
)

// index holds one version of the ACLs, and never changes. A decision costs one lookup for the name,
// one for the wildcard, and one for each length that some prefix has.
type index struct {
	version  uint64
	patterns map[pattern]*patternEntries
	lengths  map[int8][]int      // of the prefixes, by type of resource, ascending
	writable map[writer][]string // see writableTopics
	// usesGroups says that some ACL is for a group.
	usesGroups bool
}

// patternEntries are the ACLs of one pattern.
type patternEntries struct {
	users  map[string][]entry // by principal
	groups groupEntries
}

// writer is the principal and the host of an ACL. The zero host stands for Wildcard.
type writer struct {
	principal string
	host      netip.Addr
}

// unusedName is in the name of no resource, so only a prefix or Wildcard matches a name with it.
const unusedName = "\x00"

// writableTopics returns, for each ACL that allows Write on topics, one name that it matches. Unless
// a deny matches that name, the ACL's writer may write to some topic.
func writableTopics(view *metadata.View) map[writer][]string {
	writable := map[writer][]string{}
	for acl := range view.ACLs() {
		if acl.ResourceType != int8(Topic) || acl.Permission != allow || !covers(&acl, Write) {
			continue
		}
		key, name := writer{acl.Principal, entryOf(acl).host}, acl.Resource
		if acl.PatternType == prefixed || name == Wildcard {
			name += unusedName
		}
		writable[key] = append(writable[key], name)
	}
	return writable
}

// pattern is the resource part of an ACL.
type pattern struct {
	resourceType, patternType int8
	name                      string
}

// entry is an ACL with its host parsed.
type entry struct {
	metadata.ACL
	host netip.Addr
}

func entryOf(acl metadata.ACL) entry {
	if acl.Host == Wildcard {
		return entry{ACL: acl}
	}
	return entry{acl, ParseHost(acl.Host)}
}

func newIndex(view *metadata.View) *index {
	x := &index{version: view.ACLsVersion(), patterns: map[pattern]*patternEntries{}, lengths: map[int8][]int{}, writable: writableTopics(view)}
	for acl := range view.ACLs() {
		key := pattern{acl.ResourceType, acl.PatternType, acl.Resource}
		entries := x.patterns[key]
		if entries == nil {
			entries = &patternEntries{users: map[string][]entry{}}
			x.patterns[key] = entries
			if acl.PatternType == prefixed {
				x.lengths[acl.ResourceType] = append(x.lengths[acl.ResourceType], len(acl.Resource))
			}
		}

		if group, isGroup := principals.GroupName(acl.Principal); isGroup {
			x.usesGroups = true
			entries.groups.add(group, entryOf(acl))
		} else {
			entries.users[acl.Principal] = append(entries.users[acl.Principal], entryOf(acl))
		}
	}
	for resourceType, lengths := range x.lengths {
		slices.Sort(lengths)
		x.lengths[resourceType] = slices.Compact(lengths)
	}
	return x
}

// search shows a verdict every ACL that matches the action's resource and the member.
func (x *index) search(s *member, action Action) (v verdict) {
	visit := func(patternType int8, name string) {
		named, found := x.patterns[pattern{int8(action.Type), patternType, name}]
		if !found {
			return
		}
		v.found = true
		named.groups.search(&v, s, action)
		for _, entries := range [...][]entry{named.users[s.Principal], named.users[principals.Everyone]} {
			for i := range entries {
				v.consider(&entries[i], s.Host, action.Operation)
			}
		}
	}
	visit(literal, action.Name)
	visit(literal, Wildcard)
	for _, n := range x.lengths[int8(action.Type)] {
		if n > len(action.Name) {
			break
		}
		visit(prefixed, action.Name[:n])
	}
	return v
}

// scan is search without an index.
func scan(view *metadata.View, s member, action Action) (v verdict) {
	for acl := range view.ACLs() {
		if acl.ResourceType != int8(action.Type) || !matchesName(&acl, action.Name) {
			continue
		}
		v.found = true
		if s.isNamedBy(&acl) {
			e := entryOf(acl)
			v.consider(&e, s.Host, action.Operation)
		}
	}
	return v
}

// matchesName reports whether an ACL's pattern matches the name of a resource.
func matchesName(acl *metadata.ACL, name string) bool {
	if acl.PatternType == prefixed {
		return strings.HasPrefix(name, acl.Resource)
	}
	return acl.PatternType == literal && (acl.Resource == name || acl.Resource == Wildcard)
}

// verdict gathers the ACLs that match an action. Its result does not depend on their order.
type verdict struct {
	found   bool // some ACL of any principal matches the resource
	decided bool
	acl     metadata.ACL
}

// consider takes an ACL whose resource and principal match.
func (v *verdict) consider(e *entry, host netip.Addr, op kmsg.ACLOperation) {
	if e.Host != Wildcard && (!host.IsValid() || e.host != host) || !covers(&e.ACL, op) {
		return
	}
	if !v.decided || precedence(&e.ACL, &v.acl) < 0 {
		v.decided, v.acl = true, e.ACL
	}
}

// precedence orders the ACLs that match one action: a deny first, then the more specific.
func precedence(a, b *metadata.ACL) int {
	return cmp.Or(
		cmp.Compare(a.Permission, b.Permission),
		lastIf(a.Resource == Wildcard)-lastIf(b.Resource == Wildcard),
		cmp.Compare(a.PatternType, b.PatternType), cmp.Compare(len(b.Resource), len(a.Resource)),
		lastIf(a.Principal == principals.Everyone)-lastIf(b.Principal == principals.Everyone),
		lastIf(principals.IsGroup(a.Principal))-lastIf(principals.IsGroup(b.Principal)), strings.Compare(a.Principal, b.Principal),
		strings.Compare(b.Host, a.Host), cmp.Compare(b.Operation, a.Operation))
}

func lastIf(last bool) int {
	if last {
		return 1
	}
	return 0
}
