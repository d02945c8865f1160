package groups

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/coordinator"
)

// protocol is an assignment strategy that a member offers, with its subscription.
type protocol struct {
	name     string
	metadata []byte
}

// member is one member of a group, guarded by the lock of the group's shard.
type member struct {
	id        string
	instance  *string // nil for a dynamic member
	clientID  string
	host      string
	number    int64 // in the order of joining
	session   time.Duration
	rebalance time.Duration
	protocols []protocol // in the order of preference

	// formerGeneration is its last epoch in the consumer group that this group was converted from,
	// which counts as its generation until the next begins. It is 0 otherwise.
	formerGeneration int32

	assignment []byte
	counted    int  // its bytes in Coordinator.footprints
	isNew      bool // its first rebalance is not over: it sends no heartbeats yet
	deadline   time.Time
	timer      *coordinator.Timer // fires at or before deadline

	join chan<- joinResult // capacity 1; not nil while a join waits
	sync chan<- syncResult // capacity 1; not nil while a sync waits
}

// joinResult is the response to a join.
type joinResult struct {
	code         int16
	memberID     string
	generation   int32
	protocolType string
	protocol     string
	leader       string
	skip         bool // the leader must not assign (KIP-814)
	members      []kmsg.JoinGroupResponseMember
}

// syncResult is the response to a sync.
type syncResult struct {
	code         int16
	protocolType string
	protocol     string
	assignment   []byte
}

// newMemberID returns an id in Kafka's form: the instance id or the client id, and a UUID.
func newMemberID(prefix string) string {
	var id [16]byte
	rand.Read(id[:]) // never fails since Go 1.24
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return fmt.Sprintf("%s-%x-%x-%x-%x-%x", prefix[:min(len(prefix), maxClientID)], id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// metadata returns what the member sent with a protocol, or nil if it does not offer it.
func (m *member) metadata(name string) []byte {
	for _, p := range m.protocols {
		if p.name == name {
			return p.metadata
		}
	}
	return nil
}

// offers reports whether protocols are exactly those that the member already has.
func (m *member) offers(protocols []protocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(a, b protocol) bool {
		return a.name == b.name && bytes.Equal(a.metadata, b.metadata)
	})
}

func (m *member) respondSync(r syncResult) {
	if m.sync != nil {
		m.sync <- r
		m.sync = nil
	}
}

// respondJoin completes the member's waiting join, if there is one.
func (g *group) respondJoin(m *member, r joinResult) {
	if m.join != nil {
		m.join <- r
		m.join = nil
		g.awaiting--
	}
}

// awaitJoin makes ch the receiver of the member's join result. It fails an earlier join of the same
// member, which waits on a connection that the client has given up.
func (g *group) awaitJoin(m *member, ch chan<- joinResult) {
	g.respondJoin(m, joinResult{code: codeRebalance, memberID: m.id, generation: -1})
	m.join = ch
	g.awaiting++
}

// awaitSync is awaitJoin for a sync.
func (m *member) awaitSync(ch chan<- syncResult) {
	m.respondSync(syncResult{code: codeRebalance})
	m.sync = ch
}

// insert adds a member to the group and charges its memory.
func (g *group) insert(m *member) {
	g.joined++
	m.number = g.joined
	g.members[m.id] = m
	g.count(m, g.footprint(m))
	if m.instance != nil {
		g.static[*m.instance] = m.id
	}
}

// remove removes a member and fails its waiting join or sync with code. It does not start a
// rebalance.
func (g *group) remove(m *member, code int16) {
	g.stopTimer(&m.timer)
	g.respondJoin(m, joinResult{code: code, memberID: m.id, generation: -1})
	m.respondSync(syncResult{code: code})
	delete(g.members, m.id)
	g.count(m, 0)
	delete(g.pendingSync, m.id)
	if m.instance != nil && g.static[*m.instance] == m.id {
		delete(g.static, *m.instance)
	}
	if g.leader != m.id {
		return
	}
	g.leader = ""
	if rest := g.ordered(); len(rest) > 0 {
		g.leader = rest[0].id
	}
}

// leave removes a member, and starts a rebalance or continues the one in progress.
func (g *group) leave(m *member, reason string) {
	g.remove(m, codeUnknownMember)
	switch g.state {
	case Stable, Completing:
		g.prepareRebalance(reason)
	case Preparing:
		g.maybeCompleteJoin()
	}
}

// addPending records a member id that was given out but has not joined yet. It delays a rebalance
// for at most its session timeout.
func (g *group) addPending(id string, session time.Duration) {
	g.s.c.footprints.bytes.Add(int64(g.pendingFootprint()))
	g.pending[id] = g.s.AfterFunc(session, func() {
		g.removePending(id)
		g.maybeCompleteJoin()
		g.s.dropIfVacant(g)
	})
}

func (g *group) removePending(id string) {
	if t, pending := g.pending[id]; pending {
		t.Stop()
		delete(g.pending, id)
		g.s.c.footprints.bytes.Add(-int64(g.pendingFootprint()))
	}
}

// touch restarts the member's session. A timer that fires before the deadline sets itself again, so
// that a heartbeat does not touch the timer heap.
func (g *group) touch(m *member) {
	g.touchFor(m, m.session)
}

func (g *group) touchFor(m *member, d time.Duration) {
	m.deadline = g.s.c.cfg.Now().Add(d)
	if m.timer != nil && !m.timer.Deadline().After(m.deadline) {
		return
	}
	g.stopTimer(&m.timer)
	m.timer = g.s.AfterFunc(d, func() { g.sessionFired(m) })
}

func (g *group) sessionFired(m *member) {
	m.timer = nil
	if left := m.deadline.Sub(g.s.c.cfg.Now()); left > 0 {
		m.timer = g.s.AfterFunc(left, func() { g.sessionFired(m) })
		return
	}
	if !m.isNew && (m.join != nil || m.sync != nil) {
		return // the member waits for a response, which restarts its session
	}
	g.s.Logger().Info("member's session ended", "group", g.id, "member", m.id, "generation", g.generation)
	g.leave(m, "a session ended")
}

// check returns the member that sent a request, or an error code if it is unknown, or is a static
// member that another process has replaced (KIP-345).
func (g *group) check(id string, instance *string) (*member, int16) {
	if instance != nil {
		current, ok := g.static[*instance]
		if !ok {
			return nil, codeUnknownMember
		}
		if current != id {
			return nil, codeFencedInstance
		}
	}
	m := g.members[id]
	if m == nil {
		return nil, codeUnknownMember
	}
	return m, codeNone
}

// checkGeneration is check for a request that must also name the current generation.
func (g *group) checkGeneration(id string, instance *string, generation int32) (*member, int16) {
	m, code := g.check(id, instance)
	if code == codeNone && generation != cmp.Or(m.formerGeneration, g.generation) {
		code = codeIllegalGeneration
	}
	return m, code
}
