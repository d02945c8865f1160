package metadata

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func setGroupsOf(name string, groups ...string) *AlterUsers {
	return alterUser(UserChange{Name: name, SetGroups: true, Groups: groups})
}

func TestGroupsOfUsersNeedTheirLevel(t *testing.T) {
	m := secure(t)
	for _, cmd := range []Command{setGroupsOf("alice", "a"), &CreateACLs{ACLs: []ACL{someACL, {Principal: "Group:a"}}}} {
		_, err := m.View().EncodeCommand(Origin{}, cmd)
		wantRefusal(t, err, LevelTooLow, "millrace cluster upgrade finalize")
	}
	m.want(LevelTooLow, setGroupsOf("alice", "a"))

	encoded, err := m.View().EncodeCommand(goldenOrigin, securityCommands["alter_users"])
	if err != nil || !bytes.Equal(encoded, goldenBytes(t, "command_alter_users")) {
		t.Errorf("users are not written in the released layout: %v", err)
	}
}

func TestGroupsBelongToTheName(t *testing.T) {
	m := trio(t)
	m.want(OK, &SetLevel{Level: userGroupsLevel})
	m.want(OK, setGroupsOf("alice", "b", "a", "b"))

	// A tool replaces the password by deleting it first.
	m.want(OK, newUser("alice", KeepMark))
	m.want(OK, alterUser(UserChange{Name: "alice", Remove: []Mechanism{ScramSHA256}}))
	m.want(OK, newUser("alice", KeepMark))

	// What is rejected changes no group.
	m.want(UserExists, alterUser(UserChange{Name: "alice", MustBeNew: true, SetGroups: true}))
	for _, bad := range []string{"", "*", "a\n", "\xff", strings.Repeat("a", 1001)} {
		m.want(Malformed, setGroupsOf("alice", bad))
	}

	if err := m.Restore(bytes.NewReader(golden(t, "snapshot_v16", m.bytes()))); err != nil {
		t.Fatal(err)
	}
	if got := m.View().MemberOf("alice"); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("alice is in %v, want a and b", got)
	}

	most := make([]string, MaxMemberships)
	for i := range most {
		most[i] = fmt.Sprintf("%06d", i)
	}
	m.want(LimitReached, setGroupsOf("bob", most...))
	m.want(OK, setGroupsOf("alice"))
	m.want(OK, setGroupsOf("bob", most...))
}

func markGroupsOf(name string, mark Mark) *AlterUsers {
	return alterUser(UserChange{Name: name, GroupsComplete: mark})
}

func TestCompleteGroupsNeedTheirLevel(t *testing.T) {
	_, err := (&View{level: 9, targetLevel: 9}).EncodeCommand(Origin{}, markGroupsOf("job", SetMark))
	wantRefusal(t, err, LevelTooLow, "needs cluster level 10")

	m := trio(t)
	m.want(OK, &SetLevel{Level: userGroupsLevel})
	m.want(LevelTooLow, markGroupsOf("job", SetMark))
}

func TestMarkOfCompleteGroupsBelongsToTheName(t *testing.T) {
	m := trio(t)
	m.want(OK, &SetLevel{Level: completeGroupsLevel})
	m.want(Malformed, markGroupsOf("*", SetMark))
	m.want(Malformed, markGroupsOf("job", ClearMark+1))

	m.want(OK, markGroupsOf("job", SetMark))
	m.want(OK, setGroupsOf("job", "a"))
	m.want(OK, setGroupsOf("job"))
	m.want(OK, setGroupsOf("alice", "a"))
	if err := m.Restore(bytes.NewReader(golden(t, "snapshot_v17", m.bytes()))); err != nil {
		t.Fatal(err)
	}
	if got := m.View().NamesWithCompleteGroups(); !slices.Equal(got, []string{"job"}) {
		t.Errorf("%v are marked, want job", got)
	}

	m.want(OK, markGroupsOf("job", ClearMark))
	if stored := m.View().security; tableSize(stored.members) != 1 || stored.memberships != 1 {
		t.Errorf("a name without groups and without the mark still takes room")
	}
}
