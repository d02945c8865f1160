package transport

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
)

// Most of a heartbeat's cost is waking raft's goroutines, which learn nothing from it. So the
// transports at both ends exchange batched heartbeats by themselves while nothing changes. The
// argument is in docs/internals/transport.md#idle-groups.

// restFactor multiplies the timeouts of a raft instance whose heartbeats the transport takes.
const restFactor = 32

// followerRest is the state of a follower whose transport takes its heartbeats.
type followerRest struct {
	mu     sync.Mutex
	timer  *time.Timer           // ends the rest when the heartbeats stop; nil unless raft rests
	normal raft.ReloadableConfig // raft's own timeouts

	last atomic.Pointer[knownHeartbeat]
}

// knownHeartbeat is a heartbeat that was decoded and checked. Its repeats need neither.
type knownHeartbeat struct {
	from   metadata.NodeID
	body   []byte
	sender raft.ServerID
	term   uint64
}

// acceptRepeat returns the response to a heartbeat that equals its group's last one, or nil if raft
// must get it.
func (r *Router) acceptRepeat(from metadata.NodeID, body []byte) []byte {
	message := wireReader{rest: body}
	message.version()
	g := r.lookup(message.group())
	if g == nil || g.ctx.Err() != nil {
		return nil
	}
	if last := g.rest.last.Load(); last != nil && last.from == from && bytes.Equal(last.body, body) {
		return g.acceptForRaft(last.sender, last.term)
	}
	return nil
}

// acceptForRaft returns the response to a batched heartbeat if raft is idle and already follows its
// sender in its term. Otherwise it returns nil, and raft must get the heartbeat.
func (g *GroupTransport) acceptForRaft(sender raft.ServerID, term uint64) []byte {
	r, ok := g.instance().(*raft.Raft)
	if !ok || g.config.Lease == 0 || g.inbound.Load() > 0 {
		return nil
	}
	rest := &g.rest
	rest.mu.Lock() // before the role is read: a later change of it then finds the rest, and ends it
	defer rest.mu.Unlock()
	if _, leader := r.LeaderWithID(); leader != sender || r.State() != raft.Follower || r.CurrentTerm() != term {
		return nil
	}
	if rest.timer == nil {
		rest.normal = r.ReloadableConfig()
		long := rest.normal
		long.HeartbeatTimeout *= restFactor
		long.ElectionTimeout *= restFactor
		if r.ReloadConfig(long) == nil {
			rest.timer = time.AfterFunc(randomTimeout(rest.normal.HeartbeatTimeout), g.endRest)
		}
		return nil // raft may have read its old timeout just now
	}
	if !rest.timer.Reset(randomTimeout(rest.normal.HeartbeatTimeout)) ||
		time.Since(r.LastContact()) > restFactor/2*rest.normal.HeartbeatTimeout {
		return nil
	}
	return encodeAppendReply(&raft.AppendEntriesResponse{Term: term, LastLog: r.LastIndex(), Success: true})
}

// randomTimeout returns one to two times timeout, as raft does. The steps are coarse, so that the
// timers of many groups wake the process together.
func randomTimeout(timeout time.Duration) time.Duration {
	const steps = 64
	return timeout + timeout/steps*rand.N[time.Duration](steps)
}

// endRest gives raft its own timeouts back. A follower then checks its last contact at once.
func (g *GroupTransport) endRest() {
	rest := &g.rest
	rest.mu.Lock()
	defer rest.mu.Unlock()
	if rest.timer != nil {
		rest.timer.Stop()
		rest.timer = nil
		_ = g.instance().(*raft.Raft).ReloadConfig(rest.normal) // raft has run with it, so it is valid
	}
}

// keepFromRaft records the response to a batched heartbeat and reports true, if raft does not need
// it. The heartbeat is then repeated at the group's next tick.
func (g *GroupTransport) keepFromRaft(p *replica, term uint64, reply []byte) bool {
	var resp raft.AppendEntriesResponse
	if decodeAppendReply(reply, "", &resp) != nil || !resp.Success || resp.Term != term || !g.leaseLasts(p) {
		return false
	}
	g.noteContact(p, term, &resp)
	return true
}

// leaseLasts reports whether raft's lease lasts, without p's response, until the next heartbeat and
// for most of another period. If not, the caller must give raft the response.
func (g *GroupTransport) leaseLasts(p *replica) bool {
	period, now := g.config.Heartbeats.period, time.Now()
	if g.config.Heartbeats.interval > 2*period {
		return false // raft's own pause is the longer part, so repeats would add heartbeats
	}
	recent := func(p *replica) bool { return p != nil && now.Sub(p.contact) < g.config.Lease-period*15/8 }
	g.mu.Lock()
	defer g.mu.Unlock()
	if recent(p) {
		return true
	}
	voters, missing := g.otherVoters()
	for _, id := range voters {
		if recent(g.replicas[id]) {
			missing--
		}
	}
	if missing <= 0 && slices.Contains(voters, p.id) { // a removed follower's call has to end
		return true
	}
	p.contact = now
	return false
}
