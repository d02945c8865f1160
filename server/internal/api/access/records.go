package access

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// The rules of the two APIs that carry records.
var (
	Produce = inHandler("With a transactional id, also Write on that. A schedule also needs Write on its target. An import also needs Alter and Delete on the topic.", Permission{acl.Write, acl.Topic})
	Fetch   = inHandler("", Permission{acl.Read, acl.Topic})
)

// A connection keeps this many grants of each kind. Beyond that it asks the authorizer each time.
const (
	maxTopicGrants       = 1024
	maxTransactionGrants = 4
)

// grants holds the names on which one operation has passed in one version of the ACLs and of the
// token's groups.
type grants struct {
	version       acl.Version
	groupsVersion uint64
	names         map[string]struct{}
}

// has reports whether a name needs no check. It forgets all names of an earlier version.
func (g *grants) has(c *Caller, name string) bool {
	version := c.authorizer.Version()
	if version != g.version || c.session.GroupsVersion != g.groupsVersion {
		g.version = version
		g.groupsVersion = c.session.GroupsVersion
		clear(g.names)
	}
	_, granted := g.names[name]
	return granted
}

// add keeps a name that has passed since has was called.
func (g *grants) add(name string, limit int) {
	if g.names == nil {
		g.names = map[string]struct{}{}
	}
	if len(g.names) < limit {
		g.names[name] = struct{}{}
	}
}

// WriteTopic checks Write on a topic, named by id unless that is zero. The handler must use the same
// view: an id that is not in it passes, to be rejected as unknown. Only the connection's reader may
// call it. Once a topic has passed, it neither locks nor allocates.
func (c *Caller) WriteTopic(view *metadata.View, name string, id segment.TopicID) *apierror.Error {
	return c.cached(&c.writes, acl.Write, view, name, id)
}

// ImportTopic checks what an import needs beyond WriteTopic: it chooses offsets, and deletes records.
func (c *Caller) ImportTopic(view *metadata.View, name string, id segment.TopicID) *apierror.Error {
	name, known := topicName(view, name, id)
	if !known {
		return nil
	}
	if failure := c.resolved(acl.Alter, name, id); failure != nil {
		return failure
	}
	return c.resolved(acl.Delete, name, id)
}

// EraseFrom checks what an erasure needs.
func (c *Caller) EraseFrom(topic *metadata.Topic) *apierror.Error {
	for _, op := range erasureRights {
		if failure := c.resolved(op, topic.Name, topic.ID); failure != nil {
			return failure
		}
	}
	return nil
}

var erasureRights = []kmsg.ACLOperation{acl.Read, acl.Alter, acl.Delete}

// MayEraseFrom reports whether EraseFrom would pass. It reports no denial.
func (c *Caller) MayEraseFrom(topic *metadata.Topic) bool {
	for _, op := range erasureRights {
		if !c.may(op, acl.Topic, topic.Name) {
			return false
		}
	}
	return true
}

// DeleteKeysOf checks what an erasure's tombstones need beyond EraseFrom.
func (c *Caller) DeleteKeysOf(topic *metadata.Topic) *apierror.Error {
	return c.resolved(acl.Write, topic.Name, topic.ID)
}

// ReadTopic is WriteTopic for Read. Only the connection's writer may call it.
func (c *Caller) ReadTopic(view *metadata.View, name string, id segment.TopicID) *apierror.Error {
	return c.cached(&c.reads, acl.Read, view, name, id)
}

// MayRead reports whether ReadTopic would pass. It reports no denial.
func (c *Caller) MayRead(view *metadata.View, name string, id segment.TopicID) bool {
	name, known := topicName(view, name, id)
	return !known || c.may(acl.Read, acl.Topic, name)
}

// topicName returns the name of a topic that is named by id unless that is zero.
func topicName(view *metadata.View, name string, id segment.TopicID) (_ string, known bool) {
	if id.IsZero() {
		return name, true
	}
	t, known := view.Topic(id)
	if !known {
		return "", false
	}
	return t.Name, true
}

func (c *Caller) cached(g *grants, op kmsg.ACLOperation, view *metadata.View, name string, id segment.TopicID) *apierror.Error {
	if c.authorizer.Mode() == metadata.AuthorizerOff {
		return nil
	}
	name, known := topicName(view, name, id)
	if !known || g.has(c, name) {
		return nil
	}
	if failure := c.resolved(op, name, id); failure != nil {
		return failure
	}
	t, exists := view.TopicNamed(name)
	if target, named := protocol.ScheduleTarget(name); exists && named && op == acl.Write {
		if !t.IsSchedule() {
			return nil // no grant is kept, since a schedule may take the name
		} else if failure := c.need(op, acl.Topic, target); failure != nil {
			return failure
		}
	}
	if exists { // its name takes no memory of the connection
		g.add(t.Name, maxTopicGrants)
	}
	return nil
}

// WriteTransaction checks Write on the transactional id of a Produce request. Only the connection's
// reader may call it.
func (c *Caller) WriteTransaction(id string) *apierror.Error {
	if c.authorizer.Mode() == metadata.AuthorizerOff || c.transactions.has(c, id) {
		return nil
	}
	failure := c.need(acl.Write, acl.TransactionalID, id)
	if failure == nil && len(id) <= metadata.MaxACLText {
		c.transactions.add(id, maxTransactionGrants)
	}
	return failure
}
