//go:build differential

package differential

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRandomGroups(t *testing.T) {
	sequences(t, 10, 150, func(s *scene) []func() {
		g := &randomGroup{s: s, id: s.name("g"), topics: []string{s.createTopic("a", 3), s.createTopic("b", 1)}}
		g.create()
		return append(g.probes(), g.deleteOffsets, g.addMember, g.addMember, g.joinAgain, g.restartStatic, g.sync, g.sync, g.leave, g.delete)
	})
}

// randomGroup drives one group. A rebalance is one step, so that the order in which the brokers
// read the joins of several connections decides nothing. Between steps no request is in flight.
type randomGroup struct {
	s          *scene
	id         string
	topics     []string
	members    []*randomMember // the first is the leader
	former     []string        // ids of members that left or were replaced
	generation int32
	stable     bool
}

type randomMember struct {
	conn *client
	join *kmsg.JoinGroupRequest // with its member id once it has one
}

// create makes the group exist, by a commit.
func (g *randomGroup) create() { g.s.do(commitOf(g.s, 9, g.id, g.topics[0], 1, 0)) }

// probes are the requests that neither block nor change the members, and fit every state.
func (g *randomGroup) probes() []func() {
	return []func(){
		g.commit, g.commit, g.commit, g.fetch, g.fetch, g.heartbeat, g.describe, g.list,
		g.rejectedJoin, g.rejectedSync, g.rejectedLeave,
	}
}

func (g *randomGroup) anyGroup() string { return mostly(g.s, g.id, g.s.name("unknown")) }

func (g *randomGroup) anyTopic() string {
	return mostly(g.s, pick(g.s, g.topics...), g.s.name("missing"), "", "no topic!")
}

func (g *randomGroup) anyPartition() int32 {
	return mostly(g.s, pick[int32](g.s, 0, 0, 1, 2), -1, 3, math.MaxInt32, math.MinInt32)
}

func (g *randomGroup) stranger() string {
	return pick(g.s, append([]string{"stranger"}, g.former...)...)
}

// anyIdentity is mostly that of a member, or that of a client outside the group.
func (g *randomGroup) anyIdentity() (member string, instance *string, generation int32) {
	s := g.s
	generation = -1
	if len(g.members) > 0 && s.chance(85) {
		join := pick(s, g.members...).join
		member, instance, generation = join.MemberID, join.InstanceID, g.generation
	}
	return mostly(s, member, "", g.stranger()), mostly(s, instance, nil, new(""), new("i0"), new("i1")),
		mostly(s, generation, -1, -2, 0, g.generation-1, g.generation+1, math.MaxInt32, math.MinInt32)
}

func (g *randomGroup) commit() {
	s := g.s
	req := &kmsg.OffsetCommitRequest{Group: g.id, RetentionTimeMillis: pick[int64](s, -1, 86_400_000)}
	if req.MemberID, req.InstanceID, req.Generation = g.anyIdentity(); req.Generation >= 0 {
		req.Group = g.anyGroup()
	}
	req.Topics = some(s, 3, func() kmsg.OffsetCommitRequestTopic {
		topic := g.anyTopic()
		return kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: mostly(s, s.topicID(topic), [16]byte{}),
			Partitions: some(s, 3, func() kmsg.OffsetCommitRequestTopicPartition {
				return kmsg.OffsetCommitRequestTopicPartition{
					Partition:   g.anyPartition(),
					Offset:      mostly(s, s.rand.Int64N(100), -1, -2, math.MinInt64, math.MaxInt64),
					LeaderEpoch: mostly[int32](s, -1, 0, 7, -2, math.MaxInt32),
					Metadata:    pick(s, nil, new(""), new("note"), new(strings.Repeat("ü", 4096)), new(strings.Repeat("m", 4097))),
				}
			})}
	})
	s.do(s.anyVersion(req))
}

func (g *randomGroup) fetch() {
	s := g.s
	req := &kmsg.OffsetFetchRequest{Group: g.anyGroup(), RequireStable: s.chance(50)}
	req.Topics = some(s, 3, func() kmsg.OffsetFetchRequestTopic {
		return kmsg.OffsetFetchRequestTopic{Topic: g.anyTopic(), Partitions: some(s, 4, g.anyPartition)}
	})
	req.Groups = some(s, 3, func() kmsg.OffsetFetchRequestGroup {
		member, _, generation := g.anyIdentity()
		group := kmsg.OffsetFetchRequestGroup{Group: g.anyGroup(), MemberID: pick(s, nil, &member), MemberEpoch: generation}
		if s.chance(70) {
			group.Topics = some(s, 3, func() kmsg.OffsetFetchRequestGroupTopic {
				topic := g.anyTopic()
				return kmsg.OffsetFetchRequestGroupTopic{
					Topic: topic, TopicID: mostly(s, s.topicID(topic), [16]byte{}), Partitions: some(s, 4, g.anyPartition),
				}
			})
		}
		return group
	})
	s.do(s.anyVersion(req))
}

func (g *randomGroup) deleteOffsets() {
	s := g.s
	s.do(&kmsg.OffsetDeleteRequest{Group: g.anyGroup(), Topics: some(s, 2, func() kmsg.OffsetDeleteRequestTopic {
		return kmsg.OffsetDeleteRequestTopic{Topic: g.anyTopic(), Partitions: some(s, 3, func() kmsg.OffsetDeleteRequestTopicPartition {
			return kmsg.OffsetDeleteRequestTopicPartition{Partition: g.anyPartition()}
		})}
	})})
}

func (g *randomGroup) heartbeat() {
	req := &kmsg.HeartbeatRequest{Group: mostly(g.s, g.anyGroup(), "")}
	req.MemberID, req.InstanceID, req.Generation = g.anyIdentity()
	g.s.do(g.s.anyVersion(req))
}

func (g *randomGroup) describe() {
	s := g.s
	s.do(s.anyVersion(&kmsg.DescribeGroupsRequest{Groups: some(s, 3, g.anyGroup), IncludeAuthorizedOperations: s.chance(50)}))
}

func (g *randomGroup) list() {
	s := g.s
	filter := func(values ...string) []string {
		return pick(s, nil, some(s, 3, func() string { return pick(s, values...) }))
	}
	s.do(s.anyVersion(&kmsg.ListGroupsRequest{
		StatesFilter: filter("Empty", "STABLE", " stable ", "PreparingRebalance", "completingrebalance", "Dead", "", "odd"),
		TypesFilter:  filter("classic", "Classic", " classic", "consumer", "", "odd"),
	}))
}

func (g *randomGroup) rejectedJoin() {
	s := g.s
	req := joinOf(pick(s, versions(kmsg.JoinGroup)...), g.id)
	faults := []func(){
		func() { req.SessionTimeoutMillis = pick[int32](s, 0, -1, 5999, 1_800_001, math.MaxInt32) },
		func() { req.Group = "" },
		func() { req.Protocols = nil },
		func() { req.ProtocolType = "" },
		func() { req.MemberID, req.Group, req.InstanceID = g.stranger(), g.anyGroup(), pick(s, nil, new("i0")) },
	}
	if len(g.members) > 0 {
		faults = append(faults, func() { req.ProtocolType = "connect" })
	}
	for range 1 + s.rand.IntN(2) {
		pick(s, faults...)()
	}
	s.do(req)
}

func (g *randomGroup) rejectedSync() {
	s := g.s
	req := &kmsg.SyncGroupRequest{Group: g.anyGroup(), ProtocolType: new("consumer"), Protocol: new("range")}
	s.anyVersion(req)
	req.MemberID, req.InstanceID, req.Generation = g.anyIdentity()
	if req.Generation == g.generation && req.Version < 5 {
		req.MemberID = g.stranger()
	} else if req.Generation == g.generation {
		req.Protocol = new("other")
	}
	s.do(req)
}

func (g *randomGroup) rejectedLeave() {
	s := g.s
	s.do(s.anyVersion(&kmsg.LeaveGroupRequest{Group: mostly(s, g.anyGroup(), ""), MemberID: pick(s, "", g.stranger()),
		Members: some(s, 3, func() kmsg.LeaveGroupRequestMember {
			return pick(s, kmsg.LeaveGroupRequestMember{MemberID: g.stranger(), InstanceID: pick(s, nil, new("i0"))},
				kmsg.LeaveGroupRequestMember{InstanceID: pick(s, nil, new("nobody"))})
		})}))
}

// subscribe gives a join a subscription that differs from every earlier one. Every member prefers
// the same protocol, since Kafka breaks a tie by the order of a hash map.
func (g *randomGroup) subscribe(join *kmsg.JoinGroupRequest) {
	s := g.s
	metadata := func() []byte {
		topics := some(s, 2, g.anyTopic)
		return (&kmsg.ConsumerMemberMetadata{Topics: topics, UserData: []byte{byte(s.requests), byte(s.requests >> 8)}}).AppendTo(nil)
	}
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: metadata()}}
	if s.chance(50) {
		join.Protocols = append(join.Protocols, kmsg.JoinGroupRequestProtocol{Name: "sticky", Metadata: metadata()})
	}
}

func (g *randomGroup) addMember() {
	s := g.s
	if len(g.members) == 3 {
		return
	}
	m := &randomMember{s.connect(), joinOf(pick(s, versions(kmsg.JoinGroup)...), g.id)}
	g.subscribe(m.join)
	instance := pick(s, "i0", "i1")
	taken := slices.ContainsFunc(g.members, func(o *randomMember) bool { return o.join.InstanceID != nil && *o.join.InstanceID == instance })
	if m.join.Version >= 5 && !taken && s.chance(60) {
		m.join.InstanceID = &instance
	} else if m.join.Version >= 4 {
		m.join.MemberID = ask[*kmsg.JoinGroupResponse](s, m.join).MemberID
	}
	g.members = append(g.members, m)
	g.rebalance(m)
}

// joinAgain repeats a member's join, with or without a new subscription.
func (g *randomGroup) joinAgain() {
	if len(g.members) == 0 {
		return
	}
	switch m := pick(g.s, g.members...); {
	case g.s.chance(50):
		g.subscribe(m.join)
		g.rebalance(m)
	case g.stable && m == g.members[0]:
		g.rebalance(m)
	default:
		m.conn.do(m.join)
	}
}

func (g *randomGroup) restartStatic() {
	i := slices.IndexFunc(g.members, func(m *randomMember) bool { return m.join.InstanceID != nil })
	if i < 0 {
		return
	}
	m := g.members[i]
	g.former, m.join.MemberID = append(g.former, m.join.MemberID), ""
	if !g.stable {
		g.rebalance(m)
		return
	}
	m.join.MemberID = ask[*kmsg.JoinGroupResponse](g.s, m.join).MemberID
}

// rebalance sends the join that begins a rebalance, unless first is nil and a leave has begun it.
// It probes the group while that waits for the other members, and then lets those join.
func (g *randomGroup) rebalance(first *randomMember) {
	s := g.s
	joins := map[*randomMember]*exchange{}
	if first != nil {
		joins[first] = first.conn.send(first.join)
	}
	if len(joins) < len(g.members) {
		awaitRebalance(s, g.id)
		for range 3 {
			pick(s, g.probes()...)()
		}
	}
	for _, m := range g.members {
		if m != first {
			joins[m] = m.conn.send(m.join)
		}
	}
	for _, m := range g.members {
		joined, ok := joins[m].await().(*kmsg.JoinGroupResponse)
		if !ok || joined.ErrorCode != 0 {
			s.t.Fatalf("Kafka did not let a member join: %s", joins[m])
		}
		m.join.MemberID, g.generation = joined.MemberID, joined.Generation
	}
	g.stable = false
}

// sync lets all members sync, the leader last. Assignments may be missing, repeated or for strangers.
func (g *randomGroup) sync() {
	s := g.s
	var syncs []*exchange
	for _, m := range slices.Backward(g.members) {
		req := syncOf(0, m.join, &kmsg.JoinGroupResponse{MemberID: m.join.MemberID, Generation: g.generation}, nil)
		req.GroupAssignment = some(s, 4, func() kmsg.SyncGroupRequestGroupAssignment {
			return kmsg.SyncGroupRequestGroupAssignment{
				MemberID:         mostly(s, pick(s, g.members...).join.MemberID, "", g.stranger()),
				MemberAssignment: pick(s, []byte{}, []byte("x"), []byte("y")),
			}
		})
		syncs = append(syncs, m.conn.send(s.anyVersion(req)))
	}
	for _, e := range syncs {
		e.await()
	}
	g.stable = len(g.members) > 0
}

// leave removes members. The leader stays while two others do: Kafka would choose the next one by
// the order of a hash map.
func (g *randomGroup) leave() {
	s := g.s
	if len(g.members) == 0 {
		return
	}
	req := &kmsg.LeaveGroupRequest{Group: g.id}
	s.anyVersion(req)
	for more := true; more && len(g.members) > 0; more = req.Version >= 3 && s.chance(40) {
		i := s.rand.IntN(len(g.members))
		if len(g.members) == 3 {
			i = max(i, 1)
		}
		join := g.members[i].join
		member := kmsg.LeaveGroupRequestMember{MemberID: join.MemberID, InstanceID: join.InstanceID, Reason: pick(s, nil, new("done"))}
		if join.InstanceID != nil && s.chance(50) {
			member.MemberID = ""
		}
		req.MemberID, req.Members = join.MemberID, append(req.Members, member)
		g.members, g.former = slices.Delete(g.members, i, i+1), append(g.former, join.MemberID)
	}
	s.do(req)
	g.rebalance(nil)
}

func (g *randomGroup) delete() {
	s := g.s
	s.do(s.anyVersion(&kmsg.DeleteGroupsRequest{Groups: some(s, 3, g.anyGroup)}))
	s.do(offsetFetchOf(s, 9, g.id, ""))
	if ask[*kmsg.DescribeGroupsResponse](s, describeOf(g.id)).Groups[0].ErrorCode != 0 {
		g.create()
	}
}
