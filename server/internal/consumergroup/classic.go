package consumergroup

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/wire"
)

// A classic member of a consumer group rebalances alone. Its generation is its member epoch, and no
// member is the leader. Heartbeat tells it to join when it must give or can take partitions,
// JoinGroup reconciles it with what it says that it owns, and SyncGroup returns its assignment.

// Protocol is an assignment strategy that a classic member offers, with its subscription.
type Protocol struct {
	Name     string
	Metadata []byte
}

// ClassicMember is what a classic member says in a JoinGroup request.
type ClassicMember struct {
	// Instance is empty for a dynamic member.
	ID, Instance       string
	Client             Client
	Session, Rebalance time.Duration
	// Protocols are in the order of preference. The group keeps them.
	Protocols []Protocol
}

// classicProfile is the part of a profile that only classic members have.
type classicProfile struct {
	session   time.Duration
	protocols []Protocol // at least one
}

// profile returns the member's profile, and what it says that it owns under any of its protocols: a
// client may say that only in the cooperative one. ok is false unless it is a consumer.
func (c *ClassicMember) profile(topics Topics) (p profile, owned claim, ok bool) {
	p = profile{instance: c.Instance, client: c.Client, rebalance: c.Rebalance, classic: &classicProfile{c.Session, c.Protocols}}
	var entries []entry
	for i, protocol := range c.Protocols {
		s, ok := decodeSubscription(protocol.Metadata, topics)
		if !ok {
			return p, owned, false
		}
		if entries = append(entries, s.owned...); i == 0 {
			p.rack, p.subscription = s.rack, newSubscription(sortedNames(s.names), pattern{})
		}
	}
	return p, claim{newSet(entries), true}, len(c.Protocols) > 0
}

func (g *Group) countProtocols(c *classicProfile, sign int) {
	if g.classic += sign; g.protocols == nil {
		g.protocols = map[string]int{}
	}
	names := make([]string, len(c.protocols))
	for i, p := range c.protocols {
		names[i] = p.Name
	}
	for _, name := range sortedNames(names) {
		if g.protocols[name] += sign; g.protocols[name] == 0 {
			delete(g.protocols, name)
		}
	}
}

// sharedProtocol returns the index of the first of protocols that all classic members offer, or -1.
func (g *Group) sharedProtocol(protocols []Protocol) int {
	return slices.IndexFunc(protocols, func(p Protocol) bool { return g.protocols[p.Name] == g.classic })
}

// CanOffer reports whether a classic member with these protocols may join. All classic members must
// share one, with which they continue when the group becomes classic again.
func (g *Group) CanOffer(protocolType string, protocols []Protocol) bool {
	return protocolType == ProtocolType && g.sharedProtocol(protocols) >= 0
}

// JoinResult is the outcome of a JoinGroup request.
type JoinResult struct {
	Code       int16
	Generation int32
	Protocol   string
}

// Join handles a JoinGroup request that passes CanOffer, and calls respond now or later, with the
// lock held. fresh says that the request had no member id, so that the caller has chosen one: only
// then does a static member replace its previous instance.
func (g *Group) Join(c ClassicMember, fresh bool, respond func(JoinResult)) {
	reject := func(failure *apierror.Error) { respond(JoinResult{Code: failure.Code, Generation: -1}) }
	p, owned, ok := c.profile(g.cfg.Topics())
	m, failure := g.place(c.ID, c.Instance)
	if c.Instance != "" && !fresh {
		m, failure = g.find(c.ID, c.Instance)
	}
	switch {
	case failure != nil:
	case !ok:
		failure = apierror.New(kerr.InconsistentGroupProtocol, "")
	case m != nil && m.id == c.ID && m.classic == nil:
		failure = unknownMember(g.id, c.ID)
	case g.shard.QueueFull():
		failure = errQueueFull
	}
	replaces := fresh && m != nil && m.classic == nil
	if failure == nil {
		m, failure = g.update(m, c.ID, p)
	}
	if failure != nil {
		reject(failure)
		return
	}
	if m.epoch <= joinEpoch {
		owned.partitions = nil // it has not been given anything yet
	}
	m.toldToJoin = false
	m.stopDeadline()
	g.afterTarget(m, func(failure *apierror.Error) {
		if failure != nil {
			reject(failure)
			return
		}
		g.reconcile(m, owned)
		g.flush()
		g.startDeadline(m, "it did not sync within its rebalance timeout")
		result := JoinResult{Generation: m.epoch, Protocol: c.Protocols[0].Name}
		g.afterDurable(func(failure *apierror.Error) {
			if failure != nil {
				reject(failure)
			} else {
				respond(result)
			}
		})
	})
	if replaces { // perhaps the last member that used the new protocol
		g.settle()
	}
}

// classicSender returns the classic member that sent a request in a generation, or an error code.
func (g *Group) classicSender(id string, instance *string, generation int32) (*member, int16) {
	switch m, failure := g.find(id, wire.Text(instance)); {
	case failure != nil:
		return nil, failure.Code
	case m.classic == nil:
		return nil, kerr.UnknownMemberID.Code
	case generation != m.epoch:
		return nil, kerr.IllegalGeneration.Code
	default:
		return m, 0
	}
}

// SyncGroup handles that request, and calls respond now or later, with the lock held.
func (g *Group) SyncGroup(r *kmsg.SyncGroupRequest, respond func(code int16, protocol string, assignment []byte)) {
	m, code := g.classicSender(r.MemberID, r.InstanceID, r.Generation)
	if code != 0 {
		respond(code, "", nil)
		return
	}
	// A member that joined before the group was converted may have been told any of its protocols.
	protocol := m.classic.protocols[0].Name
	if r.Protocol != nil {
		protocol = *r.Protocol
	}
	offered := slices.ContainsFunc(m.classic.protocols, func(p Protocol) bool { return p.Name == protocol })
	if !offered || r.ProtocolType != nil && *r.ProtocolType != ProtocolType {
		respond(kerr.InconsistentGroupProtocol.Code, "", nil)
		return
	}
	if !m.toldToJoin {
		m.stopDeadline()
	}
	g.touch(m)
	assignment := encodeAssignment(m, g.cfg.Topics())
	g.afterDurable(func(failure *apierror.Error) {
		if failure != nil {
			respond(failure.Code, "", nil)
		} else {
			respond(0, protocol, assignment)
		}
	})
}

// ClassicHeartbeat handles a Heartbeat request and returns its error code.
func (g *Group) ClassicHeartbeat(r *kmsg.HeartbeatRequest) int16 {
	m, code := g.classicSender(r.MemberID, r.InstanceID, r.Generation)
	if code != 0 {
		return code
	}
	g.touch(m)
	g.plan()
	if !m.toldToJoin {
		if !g.mustJoin(m) {
			return 0
		}
		m.toldToJoin = true
		g.startDeadline(m, "it did not join within its rebalance timeout")
	}
	return kerr.RebalanceInProgress.Code
}

// mustJoin reports whether a classic member must give up partitions, or can take all that it lacks.
func (g *Group) mustJoin(m *member) bool {
	if g.reconciled(m) {
		return false
	}
	_, give := m.assigned.split(m.target)
	_, lacks := m.target.split(m.assigned)
	return m.state == revoking || len(give) > 0 || !slices.ContainsFunc(lacks, func(e entry) bool { return !g.mayTake(m, e) })
}

// Leave handles a LeaveGroup request, and returns an error code for each member. An administrator
// may remove members of either protocol with it, and a static one by its instance id alone.
func (g *Group) Leave(members []kmsg.LeaveGroupRequestMember) []int16 {
	codes, before := make([]int16, len(members)), len(g.members)
	for i, leaving := range members {
		id, instance := leaving.MemberID, wire.Text(leaving.InstanceID)
		if m := g.static[instance]; m != nil && id == "" {
			id = m.id
		}
		m, failure := g.find(id, instance)
		if failure != nil {
			codes[i] = failure.Code
			continue
		}
		g.remove(m, "it has left, or was removed")
		g.flush() // all of them together might not fit a write
	}
	if len(g.members) < before {
		g.settle()
	}
	return codes
}
