package groups

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An admin client keeps its connection while consumers come and go, and then resets their offsets:
// as a member, like kafkajs, or without a generation.
func TestOldConnectionMayResetOffsetsOfAnEarlierGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := startLogged(t, func(*Config) {})
		const admin, consumer = 1, 2 // connections
		var member *kmsg.JoinGroupResponse
		join := func() {
			member = c.Handle(t.Context(), joinRequestOf("g", "", "range"), ClientInfo{}).(*kmsg.JoinGroupResponse)
			c.Handle(t.Context(), &kmsg.SyncGroupRequest{Group: "g", MemberID: member.MemberID, Generation: member.Generation}, ClientInfo{})
		}
		leave := func() {
			c.Handle(t.Context(), &kmsg.LeaveGroupRequest{Group: "g", MemberID: member.MemberID}, ClientInfo{})
			member = &kmsg.JoinGroupResponse{Generation: -1}
		}
		commit := func(connection uint64, offset int64, want int16) {
			t.Helper()
			r := commitRequest("g", offset, 0)
			r.MemberID, r.Generation = member.MemberID, member.Generation
			if code := commitCode(c.Handle(t.Context(), r, ClientInfo{Connection: connection})); code != want {
				t.Errorf("commit of %d: %s, want %s", offset, codeName(code), codeName(want))
			}
		}
		join()
		commit(consumer, 100, codeNone)
		commit(admin, 90, codeNotCoordinator) // in the same generation it may be late
		leave()
		join()
		commit(admin, -2, codeNone)
		commit(consumer, 100, codeNone)
		leave()
		commit(admin, 50, codeNone)
		commit(admin, 40, codeNone)
	})
}
