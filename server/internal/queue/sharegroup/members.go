package sharegroup

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/wire"
)

const (
	// MaxID bounds the id of a share group, which each of its many records repeats, and that of a member.
	MaxID = 1024
	// maxTopics bounds a subscription, and maxTopicName is Kafka's limit.
	maxTopics, maxTopicName = 10_000, 249
	// missingTopicInterval is the longest heartbeat interval of a member whose topic does not exist yet.
	missingTopicInterval = time.Second
	// The member epochs that have a meaning of their own.
	joinEpoch, leaveEpoch = 0, -1
)

// Client is the sender of a heartbeat.
type Client struct {
	ID, Host string
	// Connection is the number of the connection that it came on. It is not stored.
	Connection uint64
}

// member is assigned all partitions of its topics: locks keep workers apart, so no partition need wait for
// a slow one. Its epoch rises only when its own assignment changes.
type member struct {
	id, rack        string
	client          Client
	epoch, previous int32
	topics          []string
	assigned        uint64 // a hash of the assignment
	timer           *coordinator.Timer
}

func (m *member) size() int {
	n := 1<<10 + len(m.id) + len(m.rack) + len(m.client.ID)
	for _, name := range m.topics {
		n += 16 + len(name)
	}
	return n
}

// CheckIDs rejects a request whose group or member has no usable id.
func CheckIDs(group, member string) *apierror.Error {
	for _, id := range [][2]string{{"MemberId", member}, {"GroupId", group}} {
		if strings.TrimSpace(id[1]) == "" || len(id[1]) > MaxID {
			return apierror.New(kerr.InvalidRequest, fmt.Sprintf("%s must have 1 to %d bytes in a share group", id[0], MaxID))
		}
	}
	return nil
}

// CheckHeartbeat checks a request without looking at its group.
func CheckHeartbeat(r *kmsg.ShareGroupHeartbeatRequest) *apierror.Error {
	var problem string
	switch names := r.SubscribedTopicNames; {
	case r.RackID != nil && (strings.TrimSpace(*r.RackID) == "" || len(*r.RackID) > MaxID):
		problem = fmt.Sprintf("RackId must have 1 to %d bytes, or be null", MaxID)
	case r.MemberEpoch < leaveEpoch:
		problem = "MemberEpoch must be the member's epoch, 0 to join, or -1 to leave"
	case r.MemberEpoch == joinEpoch && len(names) == 0:
		problem = "a member that joins must send SubscribedTopicNames"
	case len(names) > maxTopics || slices.ContainsFunc(names, func(name string) bool { return len(name) > maxTopicName }):
		problem = fmt.Sprintf("a member can subscribe to %d topics, with names of up to %d bytes", maxTopics, maxTopicName)
	default:
		return CheckIDs(r.GroupID, r.MemberID)
	}
	return apierror.New(kerr.InvalidRequest, problem)
}

// Heartbeat handles a request that has passed CheckHeartbeat. One that fails has changed nothing.
func (g *Group) Heartbeat(r *kmsg.ShareGroupHeartbeatRequest, client Client, resp *kmsg.ShareGroupHeartbeatResponse) *apierror.Error {
	m, known := g.members[r.MemberID]
	switch {
	case !known && r.MemberEpoch != joinEpoch:
		return apierror.New(kerr.UnknownMemberID, fmt.Sprintf("member %q is not in the group; join again", r.MemberID))
	case !known && g.Len() >= g.settings.MaxSize:
		return apierror.New(kerr.GroupMaxSizeReached, fmt.Sprintf("the share group has %d members; raise group.share.max.size", g.Len()))
	case !known:
		m = &member{id: strings.Clone(r.MemberID)}
	case r.MemberEpoch == leaveEpoch:
		g.remove(m)
		resp.MemberID, resp.MemberEpoch = &r.MemberID, leaveEpoch
		return nil
	case r.MemberEpoch != joinEpoch && r.MemberEpoch != m.epoch && r.MemberEpoch != m.previous:
		return apierror.New(kerr.FencedMemberEpoch, fmt.Sprintf("the heartbeat has epoch %d, and member %q is at %d; join again", r.MemberEpoch, m.id, m.epoch))
	}
	next, before := *m, 0
	if known {
		before = m.size()
	}
	client.ID = strings.Clone(client.ID)
	next.client, next.rack = client, cmp.Or(wire.Text(r.RackID), m.rack)
	if r.SubscribedTopicNames != nil {
		next.topics = slices.Compact(slices.Sorted(slices.Values(r.SubscribedTopicNames)))
	}
	if !g.owner.Affords(next.size()-before, next.size(), known) {
		return apierror.New(kerr.CoordinatorNotAvailable, "the coordinator has no memory for the member (millrace.group.memory.bytes)")
	}
	g.owner.Charge(next.size() - before)
	topics, hash := g.assignment(&next)
	if !known || hash != m.assigned || !slices.Equal(next.topics, m.topics) {
		g.raiseEpoch()
		next.epoch, next.previous, next.assigned = g.epoch, r.MemberEpoch, hash
		g.put(g.memberKey(m.id), next.encode())
	}
	if r.MemberEpoch != next.epoch || r.SubscribedTopicNames != nil || client.Connection != m.client.Connection {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for _, t := range topics {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.ID, Partitions: numbers(t)})
		}
	}
	*m, g.members[m.id] = next, m
	interval := g.touch(m)
	if len(topics) < len(m.topics) {
		interval = min(interval, missingTopicInterval)
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &r.MemberID, m.epoch, int32(interval.Milliseconds())
	return nil
}

// assignment returns the member's topics that exist, and a hash of their partitions.
func (g *Group) assignment(m *member) (topics []*metadata.Topic, hash uint64) {
	view, sum := g.settings.View(), fnv.New64a()
	for _, name := range m.topics {
		if t, exists := view.TopicNamed(name); exists {
			topics = append(topics, t)
			sum.Write(kbin.AppendInt32(kbin.AppendUuid(nil, t.ID), int32(t.Announced())))
		}
	}
	return topics, sum.Sum64()
}

func numbers(t *metadata.Topic) []int32 {
	all := make([]int32, t.Announced())
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

// touch starts a member's session anew, and returns the heartbeat interval.
func (g *Group) touch(m *member) time.Duration {
	session, interval := g.settings.Timeouts(g.id)
	m.timer.Stop()
	m.timer = g.shard.AfterFunc(session, func() {
		g.shard.Logger().Info("the session of a share group's member has timed out", "group", g.id, "member", m.id)
		g.remove(m)
		g.flush()
	})
	return interval
}

func (g *Group) remove(m *member) {
	m.timer.Stop()
	g.owner.Charge(-m.size())
	g.put(g.memberKey(m.id), nil)
	g.raiseEpoch()
	if delete(g.members, m.id); g.Len() == 0 {
		g.owner.Emptied()
	}
}

// Describe fills in the group's part of a response.
func (g *Group) Describe(out *kmsg.ShareGroupDescribeResponseGroup) {
	out.GroupState, out.GroupEpoch, out.AssignmentEpoch, out.Assignor = g.State(), g.epoch, g.epoch, "simple"
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		described := kmsg.ShareGroupDescribeResponseGroupMember{MemberID: id, RackID: wire.Nullable(m.rack), MemberEpoch: m.epoch,
			ClientID: m.client.ID, ClientHost: m.client.Host, SubscribedTopicNames: m.topics}
		topics, _ := g.assignment(m)
		for _, t := range topics {
			described.Assignment.TopicPartitions = append(described.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: t.ID, Topic: t.Name, Partitions: numbers(t)})
		}
		out.Members = append(out.Members, described)
	}
}
