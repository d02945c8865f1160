package consumergroup

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/assignor"
	"github.com/millrace/millrace/server/internal/wire"
)

// The member epochs that have a meaning of their own in a heartbeat.
const (
	joinEpoch  = 0
	leaveEpoch = -1
	pauseEpoch = -2 // a static member leaves, and keeps its place until its session ends
)

// maxString is the most bytes that a string in one of Kafka's records may have.
const maxString = wire.MaxStringBytes

// Heartbeat is a checked ConsumerGroupHeartbeat request. A field that is empty has not changed since
// the member's last heartbeat.
type Heartbeat struct {
	// MayDescribe reports whether the sender may describe a topic. The caller sets it while
	// Settings.HidesTopics.
	MayDescribe func(topic string) bool
	// LoginVersion changes when a new login on the same connection has replaced MayDescribe.
	LoginVersion uint64
	// Software is the name that the sender gave in ApiVersions. The caller sets it.
	Software string

	member         string
	epoch          int32
	instance, rack string
	client         Client
	connection     uint64
	rebalance      time.Duration // negative if unchanged
	names          []string      // nil if unchanged
	pattern        *pattern
	assignor       string
	owned          claim
}

// NewHeartbeat checks a request without looking at its group. It needs no lock, and keeps no
// reference to the request's slices. connection is the number of the one that it came on, from 1.
func NewHeartbeat(r *kmsg.ConsumerGroupHeartbeatRequest, client Client, connection uint64) (*Heartbeat, *apierror.Error) {
	if problem := cmp.Or(checkStrings(r), checkEpoch(r)); problem != "" {
		return nil, apierror.New(kerr.InvalidRequest, problem)
	}
	h := &Heartbeat{
		member: r.MemberID, epoch: r.MemberEpoch, instance: wire.Text(r.InstanceID), rack: wire.Text(r.RackID), client: client,
		rebalance: millis(r.RebalanceTimeoutMillis), assignor: wire.Text(r.ServerAssignor),
		names: sortedNames(slices.Clone(r.SubscribedTopicNames)), connection: connection,
	}
	if _, known := assignor.Named(h.assignor); !known && r.ServerAssignor != nil {
		return nil, failf(kerr.UnsupportedAssignor, "there is no assignor %.80q; set group.remote.assignor to one of %s",
			h.assignor, strings.Join(assignor.Names(), ", "))
	}
	if r.SubscribedTopicRegex != nil && h.epoch >= 0 { // a bad pattern keeps no member from leaving
		p, err := compilePattern(*r.SubscribedTopicRegex)
		if err != nil {
			return nil, failf(kerr.InvalidRegularExpression, "the pattern %.200q is not accepted (the syntax is RE2's): %.300v",
				*r.SubscribedTopicRegex, err)
		}
		h.pattern = &p
	}
	var owned []entry
	for _, t := range r.Topics {
		owned = appendTopic(owned, t.TopicID, t.Partitions)
	}
	h.owned = claim{newSet(owned), r.Topics != nil}
	if h.member == "" && h.Joins() {
		var id [16]byte
		rand.Read(id[:]) // never fails since Go 1.24
		h.member = base64.RawURLEncoding.EncodeToString(id[:])
	}
	return h, nil
}

// checkStrings returns what is wrong with the request's strings, or "".
func checkStrings(r *kmsg.ConsumerGroupHeartbeatRequest) string {
	id := &r.MemberID
	if r.Version == 0 && r.MemberEpoch == joinEpoch && *id == "" { // the coordinator chooses one
		id = nil
	}
	for _, field := range []struct {
		name  string
		value *string
	}{{"MemberId", id}, {"GroupId", &r.Group}, {"InstanceId", r.InstanceID}, {"RackId", r.RackID}} {
		switch {
		case field.value == nil:
		case strings.TrimSpace(*field.value) == "":
			return field.name + " must not be empty"
		case len(*field.value) > maxString:
			return field.name + " must not have more than 32767 bytes"
		}
	}
	if slices.ContainsFunc(r.SubscribedTopicNames, func(name string) bool { return len(name) > maxString }) {
		return "a name in SubscribedTopicNames has more than 32767 bytes"
	}
	return ""
}

// checkEpoch returns what the request lacks for its epoch, or "".
func checkEpoch(r *kmsg.ConsumerGroupHeartbeatRequest) string {
	switch {
	case r.MemberEpoch < pauseEpoch:
		return "MemberEpoch must be the member's epoch, 0 to join, -1 to leave, or -2 to leave and come back"
	case r.RebalanceTimeoutMillis < -1:
		return "RebalanceTimeoutMs must not be negative, except for -1 if it has not changed"
	case r.MemberEpoch != joinEpoch:
		return ""
	case r.RebalanceTimeoutMillis == -1:
		return "a member that joins must send RebalanceTimeoutMs"
	case r.Topics == nil || len(r.Topics) > 0:
		return "a member that joins must send an empty list of TopicPartitions"
	case r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil:
		return "a member that joins must send SubscribedTopicNames or SubscribedTopicRegex"
	}
	return ""
}

// Joins reports whether the sender asks to join the group.
func (h *Heartbeat) Joins() bool { return h.epoch == joinEpoch }

// Continues reports whether the heartbeat is of a member that has joined, and does not leave.
func (h *Heartbeat) Continues() bool { return h.epoch > joinEpoch }

// UnknownIn returns the error that makes the sender join a group again.
func (h *Heartbeat) UnknownIn(group string) *apierror.Error { return unknownMember(group, h.member) }

// full reports whether the heartbeat has every field that it could leave out. A client sends such a
// one after an error, when it may have missed a response.
func (h *Heartbeat) full() bool {
	return h.rebalance >= 0 && (h.names != nil || h.pattern != nil) && h.owned.made
}

// mayRepeat reports whether the heartbeat may repeat one whose response was lost with its
// connection. librdkafka sends that again as it was, and not a full one.
func (h *Heartbeat) mayRepeat(m *member) bool { return h.connection != m.connection }

// Result is the outcome of a heartbeat.
type Result struct {
	// Failure is nil if the heartbeat was accepted.
	Failure *apierror.Error

	member   string
	epoch    int32
	interval time.Duration
	assigned *partitionSet // nil if the member knows it
}

// Fill writes the result into a response. It needs no lock.
func (r Result) Fill(resp *kmsg.ConsumerGroupHeartbeatResponse) {
	if r.Failure != nil {
		resp.ErrorCode, resp.ErrorMessage = r.Failure.Code, r.Failure.Text()
		return
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &r.member, r.epoch, int32(r.interval.Milliseconds())
	if r.assigned == nil {
		return
	}
	resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
	for topic, numbers := range r.assigned.topics() {
		resp.Assignment.Topics = append(resp.Assignment.Topics,
			kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: topic, Partitions: numbers})
	}
}

// Heartbeat handles a heartbeat, and sends its result to reply, now or later; reply must have room
// for it. A heartbeat that is not accepted has changed nothing.
func (g *Group) Heartbeat(h *Heartbeat, reply chan<- Result) (accepted bool) {
	respond := func(r Result) {
		g.afterDurable(func(failure *apierror.Error) {
			r.Failure = cmp.Or(failure, r.Failure)
			reply <- r
		})
	}
	m, failure := g.sender(h)
	switch {
	case failure != nil:
	case g.shard.QueueFull():
		if failure = errQueueFull; m != nil && m.id == h.member {
			g.touch(m)
		}
	case h.epoch < 0:
		g.leave(m, h.epoch)
		respond(Result{member: h.member, epoch: h.epoch})
		return true
	default:
		m, failure = g.update(m, h.member, h.profile(m))
	}
	if failure != nil {
		respond(Result{Failure: failure})
		return false
	}
	m.sdk = h.Software == protocol.SDKSoftware && m.instance == "" // a static member's session must outlast its restart
	g.noteViewer(m, h)
	g.afterTarget(m, func(failure *apierror.Error) {
		if failure != nil {
			reply <- Result{Failure: failure}
		} else {
			respond(g.finishHeartbeat(m, h))
		}
	})
	return true
}

// sender returns the member that a heartbeat is from or replaces, or nil for a new one.
func (g *Group) sender(h *Heartbeat) (*member, *apierror.Error) {
	if h.Joins() {
		m, failure := g.place(h.member, h.instance)
		// A static member that uses the classic protocol leaves without a word.
		if m != nil && m.id != h.member && m.epoch != pauseEpoch && m.classic == nil {
			return nil, failf(kerr.UnreleasedInstanceID, "member %q still has instance id %q; stop that consumer, "+
				"wait for its session to end, or use another group.instance.id", m.id, h.instance)
		}
		return m, failure
	}
	m, failure := g.find(h.member, h.instance)
	switch {
	case h.epoch == pauseEpoch && h.instance == "" && (m == nil || m.instance == ""):
		// Kafka requires the instance id even of a static member, but franz-go leaves it out.
		return nil, apierror.New(kerr.InvalidRequest, "only a member with an InstanceId can leave with MemberEpoch -2; use -1")
	case failure != nil:
		return nil, failure
	case m.classic != nil:
		return nil, failf(kerr.UnknownMemberID, "member %q has joined with the classic protocol; join again", m.id)
	case h.epoch < 0 || h.epoch == m.epoch:
		return m, nil
	}
	// The response with the current epoch may have been lost.
	_, beyond := h.owned.partitions.split(m.assigned)
	if h.epoch == m.previous && h.epoch < m.epoch && (h.owned.made || h.mayRepeat(m)) && len(beyond) == 0 {
		return m, nil
	}
	return nil, failf(kerr.FencedMemberEpoch, "the heartbeat has epoch %d, and member %q is at %d; "+
		"give up all partitions and join again", h.epoch, m.id, m.epoch)
}

// profile returns the sender's profile after the heartbeat. One that joins starts from nothing.
func (h *Heartbeat) profile(m *member) profile {
	p := profile{instance: h.instance, subscription: &noSubscription}
	if !h.Joins() {
		p = m.profile
	}
	p.client, p.rack, p.assignor = h.client, cmp.Or(h.rack, p.rack), cmp.Or(h.assignor, p.assignor)
	if h.rebalance >= 0 {
		p.rebalance = h.rebalance
	}
	names, pattern := p.subscription.names, p.subscription.pattern
	if h.names != nil {
		names = h.names
	}
	if h.pattern != nil {
		pattern = *h.pattern
	}
	if m != nil && pattern.text == m.subscription.pattern.text && (h.names == nil && !h.Joins() || slices.Equal(names, m.subscription.names)) {
		p.subscription = m.subscription
	} else {
		p.subscription = newSubscription(names, pattern)
	}
	return p
}

// finishHeartbeat reconciles the member and queues what has changed.
func (g *Group) finishHeartbeat(m *member, h *Heartbeat) Result {
	before, missed := m.assigned, h.epoch != m.epoch || h.mayRepeat(m)
	m.connection = h.connection
	g.reconcile(m, h.owned)
	g.flush()
	_, longest := g.cfg.Timeouts(g.id, m.sdk)
	waits := m.state == waiting || m.subscribedAt > g.targetEpoch
	r := Result{member: m.id, epoch: m.epoch, interval: g.shard.broker.interval(longest, waits)}
	if missed || h.full() || !m.assigned.equal(before) {
		r.assigned = new(m.assigned)
	}
	return r
}

// leave removes a member, or keeps its partitions for its next instance.
func (g *Group) leave(m *member, epoch int32) {
	if epoch == leaveEpoch {
		g.remove(m, "it has left")
		g.settle()
		return
	}
	if m.epoch != pauseEpoch {
		m.resume(failf(kerr.FencedMemberEpoch, "member %q has left", m.id))
		g.advance(m, progress{epoch: pauseEpoch, previous: m.epoch, assigned: m.assigned})
		g.flush()
	}
}

func millis(n int32) time.Duration { return time.Duration(n) * time.Millisecond }
