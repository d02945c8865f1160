package groups

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/consumergroup"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/wire"
)

// State is the state of a group in the rebalance protocol.
//
//	        first join            all members joined, or timeout
//	Empty ------------> Preparing ------------------------> Completing
//	  ^                  ^   ^  |                            |  |
//	  | no member joined |   |  |   join, leave, timeout     |  | the leader's
//	  +------------------|---|--+ <--------------------------+  | assignment
//	                     |   |                                  v is durable
//	                     |   +------------------------------- Stable
//	                     +--- join with other metadata, leave, timeout
type State string

// The states, as DescribeGroups and ListGroups name them.
const (
	Empty      State = "Empty"               // no members; may have committed offsets
	Preparing  State = "PreparingRebalance"  // members are asked to join again
	Completing State = "CompletingRebalance" // the generation is fixed, its leader assigns
	Stable     State = "Stable"              // every member has its assignment
	Dead       State = "Dead"                // there is no such group
)

// consumerType is the protocol type whose metadata names topics.
const consumerType = consumergroup.ProtocolType

// group is one group, with its committed offsets and the state of the classic protocol. All of it
// is guarded by the lock of its shard.
type group struct {
	s  *shard
	id string

	consumer *consumergroup.Group // nil in a classic group; see consumer.go
	share    *sharegroup.Group    // nil in other kinds of group; see share.go

	state        State
	since        time.Time // when state was entered
	protocolType string    // "" until a member has joined
	protocol     string    // chosen for the generation, "" in Empty
	generation   int32
	rebalances   int64  // generations begun since it was loaded
	leader       string // member id, "" for none
	members      map[string]*member
	static       map[string]string             // instance id -> member id
	pending      map[string]*coordinator.Timer // member ids given out with MEMBER_ID_REQUIRED
	joined       int64                         // the last member.number given out
	awaiting     int                           // members whose join waits for a response

	joinTimer   *coordinator.Timer // ends Preparing
	collecting  bool               // joinTimer is the initial delay, which nothing ends early
	newcomer    bool               // a member joined during that delay
	syncTimer   *coordinator.Timer // ends Completing for members that do not sync
	pendingSync map[string]struct{}
	storing     bool // the leader's assignment is on its way to the log
	assigned    int  // the bytes of its last assignment in Coordinator.footprints

	offsets  map[topicPartition]offsetEntry    // durable, and so visible
	inFlight map[topicPartition]pendingCommits // queued commits; nil when there are none
	deleting bool                              // tombstones for all of it are queued

	hadOffsets  bool // it has or had a durable offset, so only a sweep or a request removes it
	offsetCount int  // its share of Coordinator.offsetCount
	abandoned   bool
}

// pendingCommits describes the commits for one partition that are not durable yet.
type pendingCommits struct {
	commits int
	created uint64      // the largest Topic.Created among them
	last    offsetEntry // the latest of them
}

func newGroup(s *shard, id string) *group {
	return &group{
		s: s, id: id, state: Empty, since: s.c.cfg.date(),
		members: make(map[string]*member), static: make(map[string]string), pending: make(map[string]*coordinator.Timer),
		pendingSync: make(map[string]struct{}),
		offsets:     make(map[topicPartition]offsetEntry),
	}
}

// restore sets the group's state from its record. A group without a chosen protocol or a known
// leader cannot continue, and rebalances.
func (g *group) restore(v kmsg.GroupMetadataValue) {
	g.protocolType, g.generation = v.ProtocolType, v.Generation
	g.protocol, g.leader = wire.Text(v.Protocol), wire.Text(v.Leader)
	if at := time.UnixMilli(v.CurrentStateTimestamp); v.CurrentStateTimestamp >= 0 && at.Before(g.since) {
		g.since = at // a future time is from another broker's clock
	}
	for i := range v.Members {
		g.restoreMember(&v.Members[i])
	}
	if len(g.members) == 0 {
		return
	}
	g.state = Stable
	if g.members[g.leader] == nil {
		g.leader = g.ordered()[0].id
		g.prepareRebalance("the stored leader is not a member")
	} else if g.protocol == "" || len(g.members) > g.s.c.cfg.MaxGroupSize {
		g.prepareRebalance("the stored generation cannot go on")
	}
}

func (g *group) restoreMember(v *kmsg.GroupMetadataValueMember) {
	cfg := &g.s.c.cfg
	session := time.Duration(v.SessionTimeoutMillis) * time.Millisecond
	rebalance := time.Duration(v.RebalanceTimeoutMillis) * time.Millisecond
	m := &member{
		id: v.MemberID, instance: v.InstanceID, clientID: v.ClientID, host: v.ClientHost,
		session:    min(max(session, cfg.MinSessionTimeout), cfg.MaxSessionTimeout),
		rebalance:  rebalance,
		protocols:  []protocol{{g.protocol, v.Subscription}},
		assignment: v.Assignment,
	}
	if m.rebalance <= 0 { // version 0 has none
		m.rebalance = m.session
	}
	g.insert(m)
	g.countAssigned(g.assigned + len(m.assignment))
	g.touch(m)
}

// value returns the value of the group's record, with the given assignments.
func (g *group) value(assign func(*member) []byte) kmsg.GroupMetadataValue {
	v := kmsg.GroupMetadataValue{
		Version: groupValueV3, ProtocolType: g.protocolType, Generation: g.generation,
		Protocol: wire.Nullable(g.protocol), Leader: wire.Nullable(g.leader), CurrentStateTimestamp: g.since.UnixMilli(),
	}
	for _, m := range g.ordered() {
		v.Members = append(v.Members, kmsg.GroupMetadataValueMember{
			MemberID: m.id, InstanceID: m.instance, ClientID: m.clientID, ClientHost: m.host,
			RebalanceTimeoutMillis: int32(m.rebalance.Milliseconds()),
			SessionTimeoutMillis:   int32(m.session.Milliseconds()),
			Subscription:           m.metadata(g.protocol), Assignment: assign(m),
		})
	}
	return v
}

// store queues the group's metadata, or returns an error; done is called only in the first case.
// The size limit does not apply to a group without members.
func (g *group) store(assign func(*member) []byte, done func(error)) error {
	v, key, cfg := g.value(assign), groupKey(g.id), &g.s.c.cfg
	size := recordOverhead + len(key) + groupValueSize(&v)
	if size > cfg.MaxGroupStateBytes && len(g.members) > 0 {
		g.s.warn(g.id, "a group cannot form: its subscriptions and assignments exceed "+
			"millrace.group.state.max.bytes", "bytes", size, "limit", cfg.MaxGroupStateBytes,
			"members", len(g.members))
		return errTooLarge
	}
	if g.s.QueueFull() {
		return errQueueFull
	}
	now := cfg.date().UnixMilli()
	g.s.Enqueue(&coordinator.Write{Size: size, Done: done, Records: func() []segment.Record {
		return []segment.Record{{Timestamp: now, Key: key, Value: v.AppendTo(make([]byte, 0, size))}}
	}})
	return nil
}

func (g *group) setState(s State) {
	g.state = s
	g.since = g.s.c.cfg.date()
}

// ordered returns the members in the order in which they joined, so that the same requests lead to
// the same leader and the same bytes.
func (g *group) ordered() []*member {
	return slices.SortedFunc(maps.Values(g.members), func(a, b *member) int { return cmp.Compare(a.number, b.number) })
}

// vacant reports whether the group has no members, no offsets and no deletion in flight.
func (g *group) vacant() bool {
	return g.empty() && len(g.members)+len(g.pending)+len(g.offsets)+len(g.inFlight)+len(g.transactional()) == 0 && !g.deleting &&
		(g.share == nil || g.share.Vacant())
}

// abandon retires the group: it responds to all waiting joins and syncs with code, stops the
// timers, and releases the group's share of the limits.
func (g *group) abandon(code int16) {
	g.s.c.groupCount.Add(-1)
	g.countOffsets(-g.offsetCount)
	g.abandoned = true
	if g.consumer != nil {
		g.consumer.Close(code)
	}
	if g.share != nil {
		g.share.Close()
	}
	g.dismiss(code)
}

// dismiss responds to all waiting joins and syncs with code, stops the timers, and releases the
// memory that the members are charged.
func (g *group) dismiss(code int16) {
	g.stopTimer(&g.joinTimer)
	g.stopTimer(&g.syncTimer)
	g.countAssigned(0)
	for id := range g.pending {
		g.removePending(id)
	}
	for _, m := range g.ordered() {
		g.stopTimer(&m.timer)
		g.count(m, 0)
		g.respondJoin(m, joinResult{code: code, memberID: m.id, generation: -1})
		m.respondSync(syncResult{code: code})
	}
}

func (g *group) stopTimer(t **coordinator.Timer) {
	(*t).Stop()
	*t = nil
}

// subscribed returns the topics that the members of a consumer group subscribe to, in the chosen
// protocol once there is one. known is false if the metadata does not tell.
func (g *group) subscribed() (topics map[string]bool, known bool) {
	if g.consumer != nil {
		return g.consumer.Subscribed()
	}
	topics = make(map[string]bool)
	for _, m := range g.members {
		for _, p := range m.protocols {
			if g.state != Preparing && p.name != g.protocol {
				continue
			}
			names, ok := subscription(p.metadata)
			if !ok {
				return nil, false
			}
			for _, name := range names {
				topics[name] = true
			}
		}
	}
	return topics, g.protocolType == consumerType
}
