package transport

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/notices"
	"github.com/millrace/millrace/replication/metadata"
)

// Heartbeats are the only cost of an idle group. So they are sent less often than raft would, and
// those of many groups to one peer share a message (docs/internals/transport.md#heartbeats). Sent
// alone, each would cost both sides a goroutine, an entry in the call table, and most of a system
// call.
//
//	raft's heartbeat goroutines ─> Heartbeats ─ one message a tick ─> Router ─> each group's raft
//
// Raft sends a heartbeat at most a fifth of the followers' timeout after the last one, and cannot
// be configured to wait longer. But its call can block until the group's tick, which comes once per
// period. The groups are spread over the ticks, because each heartbeat runs raft's goroutines on
// both sides, and thousands at once would delay everything else.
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
	network  Network
	period   time.Duration
	tick     time.Duration
	interval time.Duration // the longest normal gap between a group's heartbeats
	begun    time.Time
	ctx      context.Context
	cancel   context.CancelFunc
	work     sync.WaitGroup
	notices  *notices.Budget

	mu      sync.Mutex
	waiting []map[metadata.NodeID][]*heartbeat // indexed by tick within the period
	timer   *time.Timer                        // runs while heartbeats wait
	next    int64                              // the tick at which the timer fires
}

// heartbeat is one heartbeat that waits for its message, and then for its response.
type heartbeat struct {
	ctx      context.Context // ends when it may not be sent any more
	body     []byte          // of an AppendEntries
	response chan []byte     // capacity 1; nil means no response

	from *GroupTransport
	to   *replica
	term uint64
}

// NewHeartbeats returns a batcher that sends each group's heartbeat once per period, for raft
// instances whose HeartbeatTimeout is timeout. Choose period so that followers get two heartbeats
// within the timeout, and leaders get responses to one within their lease. The caller must close
// it.
func NewHeartbeats(network Network, timeout, period time.Duration) *Heartbeats {
	ctx, cancel := context.WithCancel(context.Background())
	ticks := max(1, int(period/heartbeatTick))
	return &Heartbeats{network: network, period: period, tick: period / time.Duration(ticks), interval: timeout/5 + period, begun: time.Now(),
		ctx: ctx, cancel: cancel, waiting: make([]map[metadata.NodeID][]*heartbeat, ticks), notices: notices.NewBudget()}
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
	if h.timer != nil && h.timer.Stop() {
		h.timer = nil
		h.work.Done()
	}
	for i := range h.waiting {
		h.sendLocked(i)
	}
	h.mu.Unlock()
	h.work.Wait()
}

// place returns a group's tick within the period. It spreads both the partitions of one topic, and
// topics with one partition.
func (h *Heartbeats) place(group GroupID) int {
	return int((uint64(uint32(group.Partition)) + binary.BigEndian.Uint64(group.Topic[:])) % uint64(len(h.waiting)))
}

// send returns the response to a heartbeat, or nil if it must be sent by itself. It repeats the
// heartbeat until there is a response that raft needs.
func (h *Heartbeats) send(ctx context.Context, from *GroupTransport, to *replica, term uint64, body []byte) []byte {
	b := &heartbeat{ctx: ctx, body: body, response: make(chan []byte, 1), from: from, to: to, term: term}
	h.enqueue(b)
	select {
	case reply := <-b.response:
		return reply
	case <-ctx.Done():
		return nil
	}
}

// enqueue makes a heartbeat wait for its group's next tick.
func (h *Heartbeats) enqueue(b *heartbeat) {
	node, place := b.to.node, h.place(b.from.config.Group)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() != nil {
		b.response <- nil
		return
	}
	if h.waiting[place] == nil {
		h.waiting[place] = map[metadata.NodeID][]*heartbeat{}
	}
	h.waiting[place][node] = append(h.waiting[place][node], b)
	h.armLocked(int64(time.Since(h.begun)/h.tick) + 1)
}

// armLocked sets the timer to the first tick, from next on, that has waiting heartbeats.
func (h *Heartbeats) armLocked(next int64) {
	ticks := int64(len(h.waiting))
	end := next + ticks
	for ; next < end && len(h.waiting[next%ticks]) == 0; next++ {
	}
	if next == end || h.timer != nil && h.next <= next {
		return
	}
	if h.timer == nil || h.timer.Stop() {
		if h.timer == nil {
			h.work.Add(1)
		}
		h.next = next
		h.timer = time.AfterFunc(time.Duration(next)*h.tick-time.Since(h.begun), h.flush)
	}
}

// flush sends the heartbeats of this tick and of any missed ticks, since the timer may be late on a
// busy processor.
func (h *Heartbeats) flush() {
	defer h.work.Done()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.timer = nil
	now, ticks := int64(time.Since(h.begun)/h.tick), int64(len(h.waiting))
	for next := max(h.next, now-ticks+1); next <= now; next++ { // at most one period
		h.sendLocked(int(next % ticks))
	}
	h.next = max(h.next, now+1)
	if h.ctx.Err() == nil {
		h.armLocked(h.next) // it may have begun by now; skipping it would delay a whole period
	}
}

// sendLocked sends all that wait for a tick.
func (h *Heartbeats) sendLocked(place int) {
	for node, all := range h.waiting[place] {
		delete(h.waiting[place], node)
		// Their callers gave up.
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
	if reply, err := h.network.Call(h.ctx, node, Control, MethodHeartbeats, encodeHeartbeats(bodies)); err == nil {
		answers, _ = decodeHeartbeats(reply) // an undecodable response counts as none
	}
	for i, b := range sent {
		switch {
		case i >= len(answers) || len(answers[i]) == 0:
			b.response <- nil
		case b.from.keepFromRaft(b.to, b.term, answers[i]):
			h.enqueue(b)
		default:
			b.response <- answers[i]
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
func (r *Router) handleHeartbeats(req *Request) {
	bodies, err := decodeHeartbeats(req.Body)
	if err != nil {
		req.ReplyError(coded(err))
		return
	}
	transports, answers := make([]*GroupTransport, len(bodies)), make([]chan raft.RPCResponse, len(bodies))
	replies, late := make([][]byte, len(bodies)), false
	for i, body := range bodies {
		if replies[i] = r.acceptRepeat(req.Peer.Node, body); replies[i] == nil {
			transports[i], answers[i] = r.offer(req.Peer, body)
		}
	}
	grace := time.NewTimer(heartbeatGrace)
	defer grace.Stop()
	for i, answer := range answers {
		if answer == nil {
			continue
		}
		if !late {
			select {
			case a := <-answer:
				replies[i] = transports[i].heartbeatReply(a)
				continue
			case <-grace.C:
				late = true
			}
		}
		select {
		case a := <-answer:
			replies[i] = transports[i].heartbeatReply(a)
		default:
		}
	}
	req.Reply(encodeHeartbeats(replies))
}

// offer hands a heartbeat to its group's raft, if that is idle.
func (r *Router) offer(from Peer, body []byte) (*GroupTransport, chan raft.RPCResponse) {
	message := &wireReader{rest: body}
	e := readEnvelope(message)
	if message.err != nil || sentBy(from, e.sender) != nil {
		return nil, nil
	}
	g := r.lookup(e.group)
	if g == nil || e.target != g.config.LocalID || g.ctx.Err() != nil {
		return nil, nil
	}
	args, form, err := decodeAppend(message, e.sender)
	if err != nil || form != g.form() || !isHeartbeat(args) {
		return nil, nil
	}
	g.rest.last.Store(&knownHeartbeat{from.Node, slices.Clone(body), e.sender, args.Term})
	answer := make(chan raft.RPCResponse, 1) // raft must not wait for us
	select {
	case g.consumer <- raft.RPC{Command: args, RespChan: answer}:
		return g, answer
	default:
		return nil, nil
	}
}

// heartbeatReply encodes raft's response, or returns nil if it must not count; see serve.
func (g *GroupTransport) heartbeatReply(answer raft.RPCResponse) []byte {
	resp, ok := answer.Response.(*raft.AppendEntriesResponse)
	if !ok || answer.Error != nil || g.ctx.Err() != nil {
		return nil
	}
	return encodeAppendReply(resp)
}
