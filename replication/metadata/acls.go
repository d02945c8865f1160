package metadata

import "iter"

const (
	// MaxACLs is the most ACLs that a cluster holds.
	MaxACLs = 100_000
	// MaxACLText is the longest resource name, principal or host of an ACL in bytes.
	MaxACLText = 1024
)

// ACL is one rule, with the numbers of Kafka's protocol. The state machine checks only its size:
// what the numbers mean is the authorizer's business.
type ACL struct {
	// ResourceType and PatternType say what Resource names, and how.
	ResourceType, PatternType int8
	// Resource is a name or prefix, Principal is such as "User:alice", and Host an address or "*".
	Resource, Principal, Host string
	// Operation is what Permission allows or denies.
	Operation, Permission int8
}

const aclSize = 4 + 3*4

// codeACL codes an ACL:
//
//	i8 resource type | i8 pattern type | 3 x (u32 length, text): resource, principal, host |
//	i8 operation | i8 permission
func codeACL(c *coder, a *ACL) {
	code8(c, &a.ResourceType)
	code8(c, &a.PatternType)
	c.text(&a.Resource)
	c.text(&a.Principal)
	c.text(&a.Host)
	code8(c, &a.Operation)
	code8(c, &a.Permission)
}

// key returns bytes that no other ACL has.
func (a ACL) key() []byte {
	var c coder
	codeACL(&c, &a)
	return c.buf
}

// CreateACLs adds ACLs, all or none. One that exists stays as it is.
//
//	u32 n, n x ACL
type CreateACLs struct {
	// ACLs are the new rules.
	ACLs []ACL
}

func (*CreateACLs) number() number    { return numberCreateACLs }
func (a *CreateACLs) fields(c *coder) { list(c, &a.ACLs, aclSize, codeACL) }

func (a *CreateACLs) apply(d *draft) Result {
	if r := d.needSecurity("an ACL"); r.Code != OK {
		return r
	}
	s := &d.security
	for _, acl := range a.ACLs {
		if n := max(len(acl.Resource), len(acl.Principal), len(acl.Host)); n > MaxACLText {
			return reject(Malformed, "an ACL with a name of %d bytes, at most %d", n, MaxACLText)
		}
		if s.acls = tablePut(s.acls, acl.key(), acl); tableSize(s.acls) > MaxACLs {
			return reject(LimitReached, "the cluster would have more than %d ACLs, which is the limit: "+
				"delete some, or use prefixes", MaxACLs)
		}
	}
	s.aclsVersion = d.index
	return Result{}
}

// DeleteACLs removes exactly these ACLs, as far as they exist.
//
//	u32 n, n x ACL
type DeleteACLs struct {
	// ACLs are rules, not filters.
	ACLs []ACL
}

func (*DeleteACLs) number() number    { return numberDeleteACLs }
func (a *DeleteACLs) fields(c *coder) { list(c, &a.ACLs, aclSize, codeACL) }

func (a *DeleteACLs) apply(d *draft) Result {
	if r := d.needSecurity("an ACL"); r.Code != OK {
		return r
	}
	for _, acl := range a.ACLs {
		d.security.acls = tableRemove(d.security.acls, acl.key())
	}
	d.security.aclsVersion = d.index
	return Result{}
}

// ACLs yields all ACLs, in an order that is the same on every broker.
func (v *View) ACLs() iter.Seq[ACL] { return tableValues(v.security.acls) }

// ACLsVersion returns a number that changes whenever the ACLs do.
func (v *View) ACLsVersion() uint64 { return v.security.aclsVersion }
