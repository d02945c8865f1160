package consumergroup

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// What the parts of a group are charged, in bytes of memory beside their strings.
const (
	// memberBytes covers map entries, timers, and the group, of which it may be the only member.
	memberBytes = 2 << 10
	// partitionBytes covers a partition's entries in the target, an assignment and Group.holders.
	partitionBytes = 128
	nameBytes      = 24
	protocolBytes  = 64
)

// member is one member of a group. Its profile, target and progress each have a record.
type member struct {
	id string
	profile
	target partitionSet
	progress

	// subscribedAt is the group epoch of its last change of subscription, or 0 after a load. An
	// older target may have topics that the member no longer wants.
	subscribedAt int32
	expires      time.Time
	session      *coordinator.Timer // fires at or before expires
	deadline     *coordinator.Timer // for a revocation, or for a classic member's next join or sync
	held         *heldRequest
	connection   uint64  // of its last heartbeat that got a result, or 0 after a load
	viewer       *viewer // nil until a heartbeat has brought one
	toldToJoin   bool    // a classic member was told to join, and has not yet
	sdk          bool    // it gets the timeouts of the Go SDK; false after a load
}

// profile is what a member has said about itself. An empty string stands for none.
type profile struct {
	instance, rack string
	client         Client
	subscription   *subscription
	rebalance      time.Duration // how long it may take to give up partitions
	assignor       string
	classic        *classicProfile // nil if it uses ConsumerGroupHeartbeat
}

// Client identifies the sender of a request.
type Client struct{ ID, Host string }

// size returns the bytes of the profile's strings, without its subscription.
func (p *profile) size() int {
	n := len(p.instance) + len(p.rack) + len(p.client.ID) + len(p.client.Host) + len(p.assignor)
	if p.classic != nil {
		for _, protocol := range p.classic.protocols {
			n += protocolBytes + len(protocol.Name) + len(protocol.Metadata)
		}
	}
	return n
}

// footprint returns the bytes that a member takes in memory, without what it shares, and in its
// three records, without partitions.
func (g *Group) footprint(id string, p *profile) (memory, stored int) {
	names := len(g.id) + len(id)
	return memberBytes + names + p.size(), 3*(2*coordinator.RecordOverhead+names) + p.size() + len(p.subscription.key)
}

// admit checks that the group has room for a member with a profile, in place of old unless that is
// nil.
func (g *Group) admit(old *member, id string, p *profile) *apierror.Error {
	if old == nil && len(g.members) >= g.cfg.MaxSize {
		return failf(kerr.GroupMaxSizeReached, "the group has %d members, and group.consumer.max.size is %d",
			len(g.members), g.cfg.MaxSize)
	}
	size, stored := g.footprint(id, p)
	if g.subscriptions[p.subscription.key] == nil {
		size += p.subscription.footprint()
	}
	more := size
	if old != nil {
		oldSize, oldStored := g.footprint(old.id, &old.profile)
		more, stored = more-oldSize, stored-oldStored
	}
	if stored > 0 && g.stored+stored > g.cfg.MaxStateBytes {
		return failf(kerr.GroupMaxSizeReached, "the members of the group and their subscriptions would take "+
			"%d bytes, and millrace.group.state.max.bytes is %d", g.stored+stored, g.cfg.MaxStateBytes)
	}
	if !g.owner.Affords(more, size, old != nil) {
		return failf(kerr.CoordinatorNotAvailable, "the coordinator has no memory for this member; "+
			"try again, or raise millrace.group.memory.bytes")
	}
	return nil
}

// insert adds a member to the group's indexes and counts, and extract takes it out of them. Neither
// touches its partitions, its timers or the log.
func (g *Group) insert(m *member) {
	g.members[m.id] = m
	if m.instance != "" {
		if g.static == nil {
			g.static = map[string]*member{}
		}
		g.static[m.instance] = m
	}
	m.subscription = g.subscribe(m.subscription)
	g.count(m, 1)
}

func (g *Group) extract(m *member) {
	delete(g.members, m.id)
	delete(g.static, m.instance)
	g.unsubscribe(m.subscription)
	g.count(m, -1)
}

func (g *Group) count(m *member, sign int) {
	memory, stored := g.footprint(m.id, &m.profile)
	g.charge(sign * memory)
	g.stored += sign * stored
	g.shard.broker.members.Add(int64(sign))
	if m.classic != nil {
		g.countProtocols(m.classic, sign)
	}
}

// update gives a member an id and a profile, or adds a member if m is nil. With another id, a
// restarted static member takes the place of its previous instance.
func (g *Group) update(m *member, id string, p profile) (*member, *apierror.Error) {
	if m != nil && m.id == id && m.profile == p {
		return m, nil
	}
	if failure := g.admit(m, id, &p); failure != nil {
		return nil, failure
	}
	before, renamed := profile{subscription: &noSubscription}, m != nil && m.id != id
	if m == nil {
		m = &member{}
	} else {
		before = m.profile
		g.extract(m)
	}
	if renamed {
		m.stop(failf(kerr.FencedInstanceID, "another member has joined with instance id %q", m.instance))
		g.putTombstones(m)
	}
	m.id, m.profile = id, p
	g.insert(m)
	g.putProfile(m)
	if renamed {
		g.putTarget(m)
		g.advance(m, progress{assigned: m.assigned})
	}
	if p.subscription.key != before.subscription.key {
		g.raiseEpoch()
		m.subscribedAt = g.epoch
	} else if p.assignor != before.assignor {
		g.raiseEpoch()
	}
	return m, nil
}

// noSubscription is what a member has before it joins. No group holds it.
var noSubscription = *newSubscription(nil, pattern{})

// remove removes a member, whose partitions are free from then on. The caller must call settle.
func (g *Group) remove(m *member, reason string) {
	g.shard.Logger().Info("member left", "group", g.id, "member", m.id, "reason", reason)
	m.stop(unknownMember(g.id, m.id))
	g.release(m)
	g.extract(m)
	g.putTombstones(m)
	g.raiseEpoch()
}

// settle ends a step that has removed or replaced a member.
func (g *Group) settle() {
	g.flush()
	switch {
	case len(g.members) == 0:
		g.chargePartitions(0)
		g.holders = map[partition]*member{} // a map keeps its memory
		g.owner.Emptied()
	case !g.downgrade():
		g.plan()
	}
}

// stop stops the member's timers, and fails its request that waits for a target.
func (m *member) stop(failure *apierror.Error) {
	m.session.Stop()
	m.session = nil
	m.stopDeadline()
	m.resume(failure)
}

func (m *member) stopDeadline() {
	m.deadline.Stop()
	m.deadline = nil
}

// startDeadline removes the member unless it has done what it must within its rebalance timeout.
func (g *Group) startDeadline(m *member, reason string) {
	m.deadline.Stop()
	m.deadline = g.shard.AfterFunc(m.rebalance, func() {
		g.remove(m, reason)
		g.settle()
	})
}

// touch restarts the member's session. A timer that fires before the session ends sets itself
// again, so that a heartbeat does not touch the timer heap.
func (g *Group) touch(m *member) {
	timeout, _ := g.cfg.Timeouts(g.id, m.sdk)
	if m.classic != nil {
		timeout = m.classic.session
	}
	m.expires = g.cfg.Now().Add(timeout)
	if m.session == nil || m.session.Deadline().After(m.expires) {
		m.session.Stop()
		m.session = g.shard.AfterFunc(timeout, func() { g.sessionFired(m) })
	}
}

func (g *Group) sessionFired(m *member) {
	if left := m.expires.Sub(g.cfg.Now()); left > 0 {
		m.session = g.shard.AfterFunc(left, func() { g.sessionFired(m) })
		return
	}
	g.remove(m, "its session ended")
	g.settle()
}

// find returns the member that sent a request. If the request names an instance id, the member must
// be the one that has it now.
func (g *Group) find(id, instance string) (*member, *apierror.Error) {
	if instance == "" {
		if m := g.members[id]; m != nil {
			return m, nil
		}
		return nil, unknownMember(g.id, id)
	}
	switch m := g.static[instance]; {
	case m == nil:
		return nil, failf(kerr.UnknownMemberID, "group %q has no member with instance id %q; join again", g.id, instance)
	case m.id != id:
		return nil, failf(kerr.FencedInstanceID, "member %q has joined with instance id %q; "+
			"give each consumer its own group.instance.id", m.id, instance)
	default:
		return m, nil
	}
}

// unknownMember returns the error that makes a member join again.
func unknownMember(group, member string) *apierror.Error {
	return failf(kerr.UnknownMemberID, "group %q has no member %q; give up all partitions and join again", group, member)
}

// place returns the member that a joining one continues or replaces, or nil if it is new.
func (g *Group) place(id, instance string) (*member, *apierror.Error) {
	m := g.members[id]
	if m == nil {
		return g.static[instance], nil
	}
	if m.instance != instance {
		return nil, failf(kerr.InvalidRequest, "member %q has joined with instance id %q, and cannot change it to %q; "+
			"use a new member id", id, m.instance, instance)
	}
	return m, nil
}
