package mirror

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/server/admin"
)

var guestsDeny = admin.ACL{Principal: "Group:guests", Host: "*", Deny: true, Operation: kmsg.ACLOperationRead, ResourceType: kmsg.ACLResourceTypeTopic, Resource: "t"}

func TestGroupsOfUsersAreCopiedWithTheirACLs(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	secure := millracetest.Start(t, millracetest.Secure())
	operator := secure.CreateUser("mirror", millracetest.Right{{Operation: kmsg.ACLOperationAll, ResourceType: kmsg.ACLResourceTypeCluster}})
	m := r.mirror(func(c *Config) { c.Target = secure.Client(operator.Login()) })

	r.Must(m.source.Service().CreateACLs(ctx, guestsDeny))
	r.Must(m.source.Service().SetMemberOf(ctx, "alice", "guests"))
	r.Must(m.target.Service().SetMemberOf(ctx, "stale", "staff"))

	r.Must(m.target.Service().SetMemberOf(ctx, "mirror", "guests"))
	_, err := m.planAccess(ctx, &survey{})
	r.Fails(err, "could lock User:mirror out")

	r.Must(m.target.Service().SetMemberOf(ctx, "mirror", "own"))
	r.Must(m.applyAccess(ctx, got(m.planAccess(ctx, &survey{}))))

	copied := got(m.target.ReadAccess(ctx, ""))
	want := transfer.Memberships{"alice": {"guests"}, "mirror": {"own"}}
	if !maps.EqualFunc(copied.MemberOf, want, slices.Equal) || !slices.Contains(copied.ACLs, guestsDeny) {
		t.Errorf("the target has %+v", copied)
	}

	withoutMembers := transfer.StoredAccess{ACLs: copied.ACLs}
	r.Fails(new(Access).compareACLs(copied, transfer.StoredAccess{}), "the target has no groups")
	r.Fails(new(Access).compareACLs(withoutMembers, transfer.StoredAccess{MemberOf: want}), "does not tell who is in the group")
	r.Must(new(Access).compareACLs(withoutMembers, copied))
}

func TestMarksOfCompleteGroupsAreCopied(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	m := r.mirror(func(*Config) {})

	r.Must(m.source.Service().SetGroups(ctx, "job", nil, true))
	r.Must(m.source.Service().SetMemberOf(ctx, "stale", "staff"))
	r.Must(m.target.Service().SetGroups(ctx, "stale", []string{"staff"}, true))
	r.Must(m.applyAccess(ctx, got(m.planAccess(ctx, &survey{}))))

	copied := got(m.target.ReadGroups(ctx))
	if !slices.Equal(copied.Complete, []string{"job"}) || !slices.Equal(copied.MemberOf["stale"], []string{"staff"}) {
		t.Errorf("the target has %+v", copied)
	}
	if again := got(m.planAccess(ctx, &survey{})); !again.isEmpty() {
		t.Errorf("a second pass would change %+v", again)
	}
}
