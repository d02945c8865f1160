package server

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// wireGroup is the group "big", whose members each have a connection. The first one leads.
type wireGroup struct {
	conns      []*rawClient
	ids        []string
	generation int32
}

// joinWireGroup lets members with the same subscription join one generation.
func joinWireGroup(t *testing.T, addr string, members int, subscription []byte) *wireGroup {
	t.Helper()
	g := &wireGroup{}
	join := &kmsg.JoinGroupRequest{
		Version: 5, Group: "big", ProtocolType: "consumer", SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 300_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
	}
	var resp *kmsg.JoinGroupResponse
	for range members {
		c := dial(t, addr)
		t.Cleanup(c.close)
		eventually(t, "the coordinator gives out a member id", func() bool {
			resp = c.request(t, join).(*kmsg.JoinGroupResponse)
			return resp.ErrorCode == kerr.MemberIDRequired.Code
		})
		g.conns, g.ids = append(g.conns, c), append(g.ids, resp.MemberID)
	}
	join.Protocols[0].Metadata = subscription
	join.MemberID = g.ids[0]
	g.conns[0].request(t, join) // generation 1; the next one waits for every id that was given out
	join.Protocols = append(join.Protocols, kmsg.JoinGroupRequestProtocol{Name: "other"})
	for i, c := range g.conns {
		join.MemberID = g.ids[i]
		c.send(t, join)
	}
	for _, c := range g.conns {
		_, body := c.receive(t)
		if resp = decodeAnswer(t, join, body).(*kmsg.JoinGroupResponse); resp.ErrorCode != 0 {
			t.Fatalf("join: %v", kerr.ErrorForCode(resp.ErrorCode))
		}
	}
	g.generation = resp.Generation
	return g
}

// assign sends the leader's SyncGroup, with the same assignment for every member.
func (g *wireGroup) assign(t *testing.T, assignment []byte) error {
	t.Helper()
	sync := &kmsg.SyncGroupRequest{Version: 3, Group: "big", MemberID: g.ids[0], Generation: g.generation}
	for _, id := range g.ids {
		sync.GroupAssignment = append(sync.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: assignment})
	}
	return kerr.ErrorForCode(g.conns[0].request(t, sync).(*kmsg.SyncGroupResponse).ErrorCode)
}

// leave takes all members out of the group.
func (g *wireGroup) leave(t *testing.T) {
	t.Helper()
	leave := &kmsg.LeaveGroupRequest{Version: 3, Group: "big"}
	for _, id := range g.ids {
		leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: id})
	}
	g.conns[0].request(t, leave)
}

// A group's state that is larger than message.max.bytes, and negative offsets, are stored and
// survive restarts and compaction.
func TestLargeGroupAndNegativeOffsetsAreKept(t *testing.T) {
	config := testConfig(t)
	var b *Broker
	restart := func(cleanerBackoff string) *kadm.Client {
		if b != nil {
			b.Kill()
		}
		config.Settings = map[string]string{
			"offsets.topic.num.partitions": "1", "message.max.bytes": "1000",
			"group.initial.rebalance.delay.ms": "0", "log.cleaner.backoff.ms": cleanerBackoff,
		}
		b = openBroker(t, config)
		return kadm.NewClient(newClient(t, []string{b.KafkaAddr()}))
	}
	admin := restart("3600000")
	createTopic1(t, newClient(t, []string{b.KafkaAddr()}), "t", 1, 1)
	for _, at := range []int64{7, -1, -2} {
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "t", At: at, LeaderEpoch: -1})
		succeeded(t, admin.CommitAllOffsets(t.Context(), "reset", offsets))
	}
	var consumer kmsg.ConsumerMemberMetadata
	for i := range 600 {
		consumer.Topics = append(consumer.Topics, fmt.Sprintf("%048d", i))
	}
	const members = 40
	subscription := consumer.AppendTo(nil)
	for _, assignment := range []string{"replaced", "assigned"} {
		g := joinWireGroup(t, b.KafkaAddr(), members, subscription)
		succeeded(t, g.assign(t, []byte(assignment)))
		if assignment == "replaced" {
			g.leave(t)
		}
	}
	restart("10")
	state := int64(members * len(subscription))
	eventually(t, "the first state is compacted away", func() bool { return bytesOf(config, offsetsTopic) < state*3/2 })

	fetched, err := restart("10").FetchOffsets(t.Context(), "reset")
	if got, ok := fetched.Lookup("t", 0); err != nil || !ok || got.Err != nil || got.At != -2 {
		t.Errorf("the committed offset is %+v, %v", got, err)
	}
	c := dial(t, b.KafkaAddr())
	defer c.close()
	big := c.request(t, &kmsg.DescribeGroupsRequest{Groups: []string{"big"}}).(*kmsg.DescribeGroupsResponse).Groups[0]
	if big.State != "Stable" || len(big.Members) != members {
		t.Fatalf("the group is %q with %d members", big.State, len(big.Members))
	}
	if m := big.Members[members-1]; !bytes.Equal(m.ProtocolMetadata, subscription) || string(m.MemberAssignment) != "assigned" {
		t.Errorf("a member has a subscription of %d bytes and the assignment %q", len(m.ProtocolMetadata), m.MemberAssignment)
	}
}

func TestGroupSettingsReachTheCoordinator(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{
		"millrace.max.groups": "2", "millrace.max.committed.offsets": "1", "millrace.group.state.max.bytes": "2000",
		"offset.metadata.max.bytes": "0", "group.initial.rebalance.delay.ms": "0",
	})
	n.topic(t, offsetsTopic, 1, nil)
	n.topic(t, "t", 2, nil)
	if err := joinWireGroup(t, n.addr, 2, make([]byte, 1000)).assign(t, nil); err != kerr.UnknownServerError {
		t.Errorf("a state over the limit: %v", err)
	}
	for _, tt := range []struct {
		partition int32
		metadata  string
		want      error
	}{
		{0, "", nil},
		{0, "x", kerr.OffsetMetadataTooLarge},
		{1, "", kerr.PolicyViolation},
	} {
		commit := &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: tt.partition, Metadata: &tt.metadata}},
		}}}
		code := n.call(t, commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		if err := kerr.ErrorForCode(code); err != tt.want {
			t.Errorf("commit %+v: %v", tt, err)
		}
	}
	third := n.call(t, &kmsg.JoinGroupRequest{Group: "third", SessionTimeoutMillis: 10_000}).(*kmsg.JoinGroupResponse)
	if third.ErrorCode != kerr.PolicyViolation.Code {
		t.Errorf("a third group: %v", kerr.ErrorForCode(third.ErrorCode))
	}
}

// The members' requests together need several times the request memory, and the leader's SyncGroup
// is longer than maxOrdinaryFrame.
func TestGroupLargerThanTheRequestMemory(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"millrace.request.memory.bytes": "1048576", "group.initial.rebalance.delay.ms": "0"})
	n.topic(t, offsetsTopic, 1, nil)
	const members = 20
	g := joinWireGroup(t, n.addr, members, make([]byte, 30_000))
	succeeded(t, g.assign(t, make([]byte, maxOrdinaryFrame/members+1)))
}

// A JoinGroup request that has returned its memory keeps nothing whose size the client chose.
func TestWaitingJoinKeepsNothingLarge(t *testing.T) {
	join := &kmsg.JoinGroupRequest{Reason: new("why"), Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
	join.UnknownTags.Set(9, []byte("tag"))
	newRequest(join).free()
	if join.Reason != nil || join.Protocols != nil || join.UnknownTags.Len() > 0 {
		t.Errorf("the request still has %+v", join)
	}
}
