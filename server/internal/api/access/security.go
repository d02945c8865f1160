package access

import (
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

const guardedNote = "In every mode, once there is a superuser."

// The rules of the APIs about ACLs and users.
var (
	DescribeACLs                 = inEveryMode(whole(describeGuarded, guardedNote, describeCluster))
	DescribeUserSCRAMCredentials = inEveryMode(whole(describeUsers, guardedNote+" A backup of the credentials needs a superuser.", describeCluster))
	CreateACLs                   = inEveryMode(newRule(createACLs, guardedNote, alterCluster))
	DeleteACLs                   = inEveryMode(newRule(deleteACLs, guardedNote, alterCluster))
	// The metadata's state machine protects superusers, since a user may become one at any moment.
	AlterUserSCRAMCredentials = inEveryMode(newRule(alterUsers, guardedNote+" Changing or making a superuser, or restoring users, needs a superuser.", alterCluster))
)

func (c *Caller) guarded(op kmsg.ACLOperation) *apierror.Error {
	if c.rejection != nil {
		return c.rejection
	}
	return failure(c.authorizer.Guard(c.subject(), acl.OnCluster(op)))
}

func describeGuarded(c *Caller, _ kmsg.Request) *apierror.Error { return c.guarded(acl.Describe) }

func describeUsers(c *Caller, r *kmsg.DescribeUserSCRAMCredentialsRequest) *apierror.Error {
	if f := c.guarded(acl.Describe); f != nil || !tags.Has(&r.UnknownTags, tags.Verifiers) {
		return f
	}
	return c.RequireSuperuser("back up the users' credentials")
}

func createACLs(c *call[kmsg.CreateACLsRequest, *kmsg.CreateACLsResponse]) *kmsg.CreateACLsResponse {
	f := c.guarded(acl.Alter)
	if f == nil {
		return c.serve()
	}
	c.blank.Results = rejectAll(c.body.Creations, f, func(_ *kmsg.CreateACLsRequestCreation, f *apierror.Error) kmsg.CreateACLsResponseResult {
		return kmsg.CreateACLsResponseResult{ErrorCode: f.Code, ErrorMessage: f.Text()}
	})
	return c.blank
}

func deleteACLs(c *call[kmsg.DeleteACLsRequest, *kmsg.DeleteACLsResponse]) *kmsg.DeleteACLsResponse {
	f := c.guarded(acl.Alter)
	if f == nil {
		return c.serve()
	}
	c.blank.Results = rejectAll(c.body.Filters, f, func(_ *kmsg.DeleteACLsRequestFilter, f *apierror.Error) kmsg.DeleteACLsResponseResult {
		return kmsg.DeleteACLsResponseResult{ErrorCode: f.Code, ErrorMessage: f.Text()}
	})
	return c.blank
}

func alterUsers(c *call[kmsg.AlterUserSCRAMCredentialsRequest, *kmsg.AlterUserSCRAMCredentialsResponse]) *kmsg.AlterUserSCRAMCredentialsResponse {
	f, restores := c.guarded(acl.Alter), tags.Has(&c.body.UnknownTags, tags.RestoreUsers)
	if f == nil && restores {
		f = c.RequireSuperuser("restore users")
	}
	if f == nil {
		return c.serve()
	}
	names := slices.Concat(
		each(c.body.Deletions, func(d *kmsg.AlterUserSCRAMCredentialsRequestDeletion) string { return d.Name }),
		each(c.body.Upsertions, func(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) string { return u.Name }))
	c.body.UnknownTags.Each(func(tag uint32, value []byte) {
		if options := new(tags.UserOptions); tag == tags.AlterUser && json.Unmarshal(value, options) == nil {
			names = append(names, options.Name)
		}
	})
	if restores { // one result stands for all, since the field is not decoded for a denied caller
		names = append(names, "")
	}
	slices.Sort(names)
	c.blank.Results = rejectAll(slices.Compact(names), f, func(name *string, f *apierror.Error) kmsg.AlterUserSCRAMCredentialsResponseResult {
		return kmsg.AlterUserSCRAMCredentialsResponseResult{User: *name, ErrorCode: f.Code, ErrorMessage: f.Text()}
	})
	return c.blank
}
