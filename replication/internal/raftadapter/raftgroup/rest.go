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
func (l *leadership) addHeartbeats(r timedInstance, term uint64, now time.Time, out heartbeatsByNode) {
	ctx, err := l.lead(term)
	if err != nil {
		return
	}
	for _, server := range r.GetConfiguration().Configuration().Servers {
		if server.ID == l.local.config.LocalID {
			continue
		}
		f, err := l.follower(server.ID)
		if err != nil {
			continue
		}
		if f.beat == nil || f.beat.term != term {
			body := encodeAppend(l.local.envelope(f.id), &raft.AppendEntriesRequest{Term: term}, l.local.form(), nil)
			f.beat = &heartbeat{ctx: ctx, body: body, to: f, term: term}
		}
		if !f.isUp() {
			f.missed(holdReason{})
		} else if f.beat.inFlight.CompareAndSwap(false, true) {
			out[f.node] = append(out[f.node], f.beat)
		}
		if f.resting.Load() > 0 && !f.isIdle(term, r.LastIndex(), r.CommitIndex(), now) {
			l.local.config.Timeouts.Wake()
		}
	}
}

// heartbeatEnded records the response to a heartbeat of addHeartbeats. Without one it sends the
// heartbeat by itself, unless the replica is known to be absent.
func (f *follower) heartbeatEnded(b *heartbeat, reply []byte) {
	if len(reply) > 0 {
		f.noteHeartbeat(b, reply)
		return
	}
	f.local.mu.Lock()
	defer f.local.mu.Unlock()
	if f.local.isClosed || f.unknown || b.ctx.Err() != nil {
		b.inFlight.Store(false)
		return
	}
	known := f.announced
	f.local.work.Go(func() {
		reply, err := f.local.config.Network.Call(b.ctx, f.node, transport.Control, transport.MethodRaftAppend, b.body)
		if gone, ok := holdReasonOf(err, known); ok && b.ctx.Err() == nil && f.announcements() == known {
			f.missed(gone)
		}
		f.noteHeartbeat(b, reply)
	})
}

func (f *follower) noteHeartbeat(b *heartbeat, reply []byte) {
	var resp raft.AppendEntriesResponse
	if decodeAppendReply(reply, "", &resp) == nil {
		f.noteContact(b.term, &resp)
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
	if g == nil || g.local.ctx.Err() != nil {
		return nil
	}
	return g.receiver.acceptRepeat(from, body)
}

// acceptRepeat is Router.acceptRepeat for this group.
func (in *receiver) acceptRepeat(from metadata.NodeID, body []byte) []byte {
	last := in.lastHeartbeat.Load()
	if last == nil || last.from != from || !bytes.Equal(last.body, body) {
		return nil
	}

	resp, accepted := in.acceptForRaft(last.sender, last.term)
	if !accepted {
		return nil
	}
	return encodeAppendReply(&resp)
}

// acceptForRaft returns the response to a batched heartbeat if raft is idle and already follows its
// sender in its term. Otherwise raft must get the heartbeat.
func (in *receiver) acceptForRaft(sender raft.ServerID, term uint64) (resp raft.AppendEntriesResponse, accepted bool) {
	r := in.local.timed()
	if r == nil || in.local.inbound.Load() > 0 {
		return resp, false
	}
	if _, leader := r.LeaderWithID(); leader != sender || r.CurrentTerm() != term {
		return resp, false
	}
	in.timekeeper.restartTimeout()
	return raft.AppendEntriesResponse{Term: term, LastLog: r.LastIndex(), Success: true}, true
}
