package apitest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Group is the group "big", whose members each have a connection. The first one leads.
type Group struct {
	conns      []*Client
	ids        []string
	generation int32
}

// JoinGroup lets members with the same subscription join one generation.
func JoinGroup(t *testing.T, addr string, members int, subscription []byte) *Group {
	t.Helper()
	g := &Group{}
	join := &kmsg.JoinGroupRequest{
		Version: 5, Group: "big", ProtocolType: "consumer", SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 300_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
	}
	var resp *kmsg.JoinGroupResponse
	for range members {
		c := Dial(t, addr)
		t.Cleanup(func() { c.Close() })
		Eventually(t, "the coordinator gives out a member id", func() bool {
			resp = c.Request(t, join).(*kmsg.JoinGroupResponse)
			return resp.ErrorCode == kerr.MemberIDRequired.Code
		})
		g.conns, g.ids = append(g.conns, c), append(g.ids, resp.MemberID)
	}
	join.Protocols[0].Metadata = subscription
	join.MemberID = g.ids[0]
	g.conns[0].Request(t, join) // generation 1; the next waits for every pending member id
	join.Protocols = append(join.Protocols, kmsg.JoinGroupRequestProtocol{Name: "other"})
	for i, c := range g.conns {
		join.MemberID = g.ids[i]
		c.Send(t, join)
	}
	for _, c := range g.conns {
		_, body := c.Receive(t)
		if resp = DecodeResponse(t, join, body).(*kmsg.JoinGroupResponse); resp.ErrorCode != 0 {
			t.Fatalf("join: %v", kerr.ErrorForCode(resp.ErrorCode))
		}
	}
	g.generation = resp.Generation
	return g
}

// Assign sends the leader's SyncGroup, with the same assignment for every member.
func (g *Group) Assign(t *testing.T, assignment []byte) error {
	t.Helper()
	req := &kmsg.SyncGroupRequest{Version: 3, Group: "big", MemberID: g.ids[0], Generation: g.generation}
	for _, id := range g.ids {
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: assignment})
	}
	return kerr.ErrorForCode(g.conns[0].Request(t, req).(*kmsg.SyncGroupResponse).ErrorCode)
}

// Leave removes all members from the group.
func (g *Group) Leave(t *testing.T) {
	t.Helper()
	leave := &kmsg.LeaveGroupRequest{Version: 3, Group: "big"}
	for _, id := range g.ids {
		leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: id})
	}
	g.conns[0].Request(t, leave)
}
