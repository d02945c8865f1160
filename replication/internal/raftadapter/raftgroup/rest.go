package raftgroup

import (
	"bytes"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// Transports that keep raft's time (timeouts.go) also exchange its heartbeats. Raft gets one only
// if it would learn something from it.

// addHeartbeats adds a heartbeat for each member that has none in flight. If a member may have
// something to learn, it also ends the calls that wait in respondForIdle.
func (g *Transport) addHeartbeats(r timedInstance, term uint64, now time.Time, out heartbeatsByNode) {
	ctx, err := g.lead(term)
	if err != nil {
		return
	}
	for _, server := range r.GetConfiguration().Configuration().Servers {
		if server.ID == g.config.LocalID {
			continue
		}
		p, err := g.replica(server.ID)
		if err != nil {
			continue
		}
		if p.beat == nil || p.beat.term != term {
			body := encodeAppend(g.envelope(p.id), &raft.AppendEntriesRequest{Term: term}, g.form(), nil)
			p.beat = &heartbeat{ctx: ctx, body: body, from: g, to: p, term: term}
		}
		if !g.config.Network.Up(p.node) {
			g.missed(p, holdReason{})
		} else if p.beat.inFlight.CompareAndSwap(false, true) {
			out[p.node] = append(out[p.node], p.beat)
		}
		if p.resting.Load() > 0 && !g.isIdle(p, term, r.LastIndex(), r.CommitIndex(), now) {
			g.config.Timeouts.Wake()
		}
	}
}

// heartbeatEnded records the response to a heartbeat of addHeartbeats. Without one it sends the
// heartbeat by itself, unless the replica is known to be absent.
func (g *Transport) heartbeatEnded(b *heartbeat, reply []byte) {
	if len(reply) > 0 {
		g.noteHeartbeat(b, reply)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isClosed || b.to.unknown || b.ctx.Err() != nil {
		b.inFlight.Store(false)
		return
	}
	known := b.to.announced
	g.work.Go(func() {
		reply, err := g.config.Network.Call(b.ctx, b.to.node, transport.Control, transport.MethodRaftAppend, b.body)
		if gone, ok := holdReasonOf(err, known); ok && b.ctx.Err() == nil && g.announcements(b.to) == known {
			g.missed(b.to, gone)
		}
		g.noteHeartbeat(b, reply)
	})
}

func (g *Transport) noteHeartbeat(b *heartbeat, reply []byte) {
	var resp raft.AppendEntriesResponse
	if decodeAppendReply(reply, "", &resp) == nil {
		g.noteContact(b.to, b.term, &resp)
	}
	b.inFlight.Store(false)
}

// knownHeartbeat is a heartbeat that was decoded and checked. Its repeats need neither.
type knownHeartbeat struct {
	from   metadata.NodeID
	body   []byte
	sender raft.ServerID
	term   uint64
}

// acceptRepeat returns the response to a heartbeat that equals its group's last one, or nil.
func (r *Router) acceptRepeat(from metadata.NodeID, body []byte) []byte {
	message := wireReader{rest: body}
	message.version()
	g := r.lookup(message.group())
	if g == nil || g.ctx.Err() != nil {
		return nil
	}
	last := g.clock.last.Load()
	if last == nil || last.from != from || !bytes.Equal(last.body, body) {
		return nil
	}

	resp, accepted := g.acceptForRaft(last.sender, last.term)
	if !accepted {
		return nil
	}
	return encodeAppendReply(&resp)
}

// acceptForRaft returns the response to a batched heartbeat if raft is idle and already follows its
// sender in its term. Otherwise raft must get the heartbeat.
func (g *Transport) acceptForRaft(sender raft.ServerID, term uint64) (resp raft.AppendEntriesResponse, accepted bool) {
	r := g.timed()
	if r == nil || g.inbound.Load() > 0 {
		return resp, false
	}
	if _, leader := r.LeaderWithID(); leader != sender || r.CurrentTerm() != term {
		return resp, false
	}
	g.restartTimeout()
	return raft.AppendEntriesResponse{Term: term, LastLog: r.LastIndex(), Success: true}, true
}
