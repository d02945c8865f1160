package raftgroup

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/notices"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// Heartbeats are the only cost of an idle group. So they are sent less often than raft would, and
// those of many groups to one peer share a message (docs/internals/transport.md#heartbeats). Sent
// alone, each would cost both sides a goroutine, an entry in the call table, and most of a system
// call.
//
//	each leader's transport ─> Heartbeats ─ one message a tick ─> Router ─> each follower's
//
// A group's tick comes once per period. A transport that keeps raft's time is visited then
// (timeouts.go); in any other, raft's call blocks until then. The groups are spread over the ticks,
// because thousands at once would delay everything else.
//
// The peer's response waits only briefly for each group. A group that is absent, or whose raft is
// busy, is left out, and its heartbeat is resent by itself. That call waits as long as needed and
// has its own error.

const (
	// heartbeatTick is the time between two messages to a peer, if the period is longer.
	heartbeatTick = 250 * time.Millisecond
	// maxHeartbeats bounds the heartbeats in one message.
	maxHeartbeats = 4096
	// heartbeatGrace is how long the response to a message waits for the groups.
	heartbeatGrace = 10 * time.Millisecond
)

// Heartbeats batches the heartbeats that the groups of a node send. It is safe for concurrent use.
type Heartbeats struct {
	network  transport.Network
	timeout  time.Duration
	period   time.Duration
	tick     time.Duration
	interval time.Duration // the longest normal gap between a group's heartbeats
	begun    time.Time
	ctx      context.Context
	cancel   context.CancelFunc
	work     sync.WaitGroup
	notices  *notices.Budget

	mu      sync.Mutex
	started bool // run has been started
	// Both are indexed by tick within the period.
	waiting []heartbeatsByNode
	visited [][]*timekeeper
}

type heartbeatsByNode map[metadata.NodeID][]*heartbeat

// heartbeat is one heartbeat that waits for its message, and then for its response.
type heartbeat struct {
	ctx      context.Context // ends when it may not be sent any more
	body     []byte          // of an AppendEntries
	response chan []byte     // capacity 1; nil means no response

	// A transport's own heartbeat has these in place of response, and serves for a whole term.
	to       *follower
	term     uint64
	inFlight atomic.Bool
}

// NewHeartbeats returns a batcher that sends each group's heartbeat once per period, for raft
// instances whose HeartbeatTimeout is timeout. Choose period so that followers get two heartbeats
// within the timeout, and leaders get responses to one within their lease. The caller must close
// it.
func NewHeartbeats(network transport.Network, timeout, period time.Duration) *Heartbeats {
	ctx, cancel := context.WithCancel(context.Background())
	ticks := max(1, int(period/heartbeatTick))
	return &Heartbeats{network: network, period: period, tick: period / time.Duration(ticks), interval: timeout/5 + period, begun: time.Now(),
		ctx: ctx, cancel: cancel, timeout: timeout, waiting: make([]heartbeatsByNode, ticks), visited: make([][]*timekeeper, ticks),
		notices: notices.NewBudget()}
}

// noticeBudget returns what the node's groups share for commit notices, or nil if h is nil.
func (h *Heartbeats) noticeBudget() *notices.Budget {
	if h == nil {
		return nil
	}
	return h.notices
}

// Close cancels the messages in flight. Later heartbeats are sent individually.
func (h *Heartbeats) Close() {
	h.mu.Lock()
	h.cancel()
	h.mu.Unlock()
	h.work.Wait()
}

// place returns a group's tick within the period. It spreads both the partitions of one topic, and
// topics with one partition.
func (h *Heartbeats) place(group transport.GroupID) int {
	return int((uint64(uint32(group.Partition)) + binary.BigEndian.Uint64(group.Topic[:])) % uint64(len(h.waiting)))
}

// send returns the response to raft's heartbeat, or nil if it must be sent by itself.
func (h *Heartbeats) send(ctx context.Context, node metadata.NodeID, group transport.GroupID, body []byte) []byte {
	b, place := &heartbeat{ctx: ctx, body: body, response: make(chan []byte, 1)}, h.place(group)
	h.mu.Lock()
	if h.startLocked() {
		if h.waiting[place] == nil {
			h.waiting[place] = heartbeatsByNode{}
		}
		h.waiting[place][node] = append(h.waiting[place][node], b)
	}
	h.mu.Unlock()
	select {
	case reply := <-b.response:
		return reply
	case <-ctx.Done():
	case <-h.ctx.Done():
	}
	return nil
}

// add has a transport visited once per period, until it is closed.
func (h *Heartbeats) add(k *timekeeper) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if place := h.place(k.local.config.Group); h.startLocked() {
		h.visited[place] = append(h.visited[place], k)
	}
}

// startLocked starts run at the first use. It reports false after Close.
func (h *Heartbeats) startLocked() bool {
	if h.ctx.Err() != nil {
		return false
	}
	if !h.started {
		h.started = true
		first := h.currentTick() + 1
		h.work.Go(func() { h.run(first) })
	}
	return true
}

func (h *Heartbeats) currentTick() int64 { return int64(time.Since(h.begun) / h.tick) }

// run serves the ticks from next on. On a busy processor it catches up with those that it has
// missed, for at most one period.
func (h *Heartbeats) run(next int64) {
	for ticks := int64(len(h.waiting)); ; next++ {
		select {
		case <-h.ctx.Done():
			return
		case <-time.After(time.Duration(next)*h.tick - time.Since(h.begun)):
		}
		next = max(next, h.currentTick()-ticks+1)
		h.flush(int(next % ticks))
	}
}

// flush visits the groups of a tick, and sends their heartbeats.
func (h *Heartbeats) flush(place int) {
	h.mu.Lock()
	h.visited[place] = slices.DeleteFunc(h.visited[place], func(k *timekeeper) bool { return k.local.ctx.Err() != nil })
	groups, out := h.visited[place], h.waiting[place]
	h.waiting[place] = nil
	h.mu.Unlock()
	if out == nil {
		out = heartbeatsByNode{}
	}
	now := time.Now()
	for _, k := range groups {
		k.visit(now, out)
	}
	for node, all := range out {
		// Their terms have ended.
		all = slices.DeleteFunc(all, func(b *heartbeat) bool { return b.ctx.Err() != nil })
		for part := range slices.Chunk(all, maxHeartbeats) {
			h.work.Go(func() { h.exchange(node, part) })
		}
	}
}

// exchange sends one message and distributes the responses.
func (h *Heartbeats) exchange(node metadata.NodeID, sent []*heartbeat) {
	bodies := make([][]byte, len(sent))
	for i, b := range sent {
		bodies[i] = b.body
	}
	var answers [][]byte
	if reply, err := h.network.Call(h.ctx, node, transport.Control, transport.MethodHeartbeats, encodeHeartbeats(bodies)); err == nil {
		answers, _ = decodeHeartbeats(reply) // an undecodable response counts as none
	}
	for i, b := range sent {
		var reply []byte
		if i < len(answers) && len(answers[i]) > 0 {
			reply = answers[i]
		}
		if b.to != nil {
			b.to.heartbeatEnded(b, reply)
		} else {
			b.response <- reply
		}
	}
}

// encodeHeartbeats writes the bodies of at most maxHeartbeats AppendEntries, or of their
// responses, of which some may be empty.
func encodeHeartbeats(bodies [][]byte) []byte {
	size := 1 + 4
	for _, body := range bodies {
		size += 2 + len(body)
	}
	b := binary.BigEndian.AppendUint32(append(make([]byte, 0, size), wireVersion), uint32(len(bodies)))
	for _, body := range bodies {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(body))), body...)
	}
	return b
}

// decodeHeartbeats returns the inverse of encodeHeartbeats. The bodies alias b. Errors wrap
// ErrMalformed.
func decodeHeartbeats(b []byte) ([][]byte, error) {
	r := &wireReader{rest: b}
	r.version()
	bodies := make([][]byte, r.count(2, maxHeartbeats))
	for i := range bodies {
		if length := r.take(2); length != nil {
			bodies[i] = r.take(int(binary.BigEndian.Uint16(length)))
		}
	}
	return bodies, r.end()
}

// handleHeartbeats handles a peer's batch of heartbeats. It hands all of them to their groups
// before it waits for the first response.
func (r *Router) handleHeartbeats(req *transport.Request) {
	bodies, err := decodeHeartbeats(req.Body)
	if err != nil {
		req.ReplyError(coded(err))
		return
	}

	receivers := make([]*receiver, len(bodies))
	answers := make([]chan raft.RPCResponse, len(bodies))
	replies := make([][]byte, len(bodies))
	for i, body := range bodies {
		replies[i] = r.acceptRepeat(req.Peer.Node, body)
		if replies[i] == nil {
			receivers[i], answers[i] = r.offer(req.Peer, body)
		}
	}

	grace := time.NewTimer(heartbeatGrace)
	defer grace.Stop()
	late := false
	for i, answer := range answers {
		if answer == nil {
			continue
		}
		if !late {
			select {
			case a := <-answer:
				replies[i] = receivers[i].heartbeatReply(a)
				continue
			case <-grace.C:
				late = true
			}
		}
		select {
		case a := <-answer:
			replies[i] = receivers[i].heartbeatReply(a)
		default:
		}
	}

	req.Reply(encodeHeartbeats(replies))
}

// offer hands a heartbeat to its group's receiver. The channel for raft's response is nil if the
// heartbeat must be resent by itself.
func (r *Router) offer(from transport.Peer, body []byte) (*receiver, chan raft.RPCResponse) {
	message := &wireReader{rest: body}
	e := readEnvelope(message)
	if message.err != nil || sentBy(from, e.sender) != nil {
		return nil, nil
	}
	g := r.lookup(e.group)
	if g == nil || e.target != g.local.config.LocalID || g.local.ctx.Err() != nil {
		return nil, nil
	}
	args, form, err := decodeAppend(message, e.sender)
	if err != nil || form != g.local.form() || !isHeartbeat(args) {
		return nil, nil
	}

	known := &knownHeartbeat{from.Node, slices.Clone(body), e.sender, args.Term}
	return &g.receiver, g.receiver.offer(known, args)
}

// offer hands a checked heartbeat to raft, if that is idle and would learn from it. It returns the
// channel for the response, or nil.
func (in *receiver) offer(known *knownHeartbeat, args *raft.AppendEntriesRequest) chan raft.RPCResponse {
	in.lastHeartbeat.Store(known)
	answer := make(chan raft.RPCResponse, 1) // raft must not wait for us
	if resp, accepted := in.acceptForRaft(known.sender, args.Term); accepted {
		answer <- raft.RPCResponse{Response: &resp}
		return answer
	}

	if !in.local.tryAcquire() {
		return nil
	}
	defer in.local.release()

	select {
	case in.local.consumer <- raft.RPC{Command: args, RespChan: answer}:
		return answer
	default:
		return nil
	}
}

// heartbeatReply encodes raft's response, or returns nil if it must not count; see serve.
func (in *receiver) heartbeatReply(answer raft.RPCResponse) []byte {
	resp, ok := answer.Response.(*raft.AppendEntriesResponse)
	if !ok || answer.Error != nil || in.local.ctx.Err() != nil {
		return nil
	}
	return encodeAppendReply(resp)
}
