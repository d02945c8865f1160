package transport

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
)

// An idle group costs its heartbeats and nothing else. So they are rarer than raft would have them,
// and those of many groups to a peer travel in one message
// (docs/internals/transport.md#heartbeats): each by itself would cost both sides a goroutine, a
// place in the tables of calls, and most of a system call.
//
//	raft's heartbeat goroutines ──> Heartbeats ── one message a tick ──> Router ──> each facade's raft
//
// Raft sends one at a fifth of the followers' time-out after the last at the latest, and
// cannot be told to wait longer, but its call can: until the tick of its group, which comes
// once in a period. The groups are spread over the ticks, since raft's goroutines on both
// sides have to run for each: thousands at once would hold up everything else.
//
// The peer's answer waits for no group for long. One whose raft is busy, or that is not
// there, is left out of it, and its heartbeat is sent once more, by itself: that waits as
// long as it must, and has its own error.

const (
	// heartbeatTick is the time between two messages to a peer, if the period is longer.
	heartbeatTick = 250 * time.Millisecond
	// maxHeartbeats bounds those of one message.
	maxHeartbeats = 4096
	// heartbeatGrace is how long the answer to a message waits for the groups.
	heartbeatGrace = 10 * time.Millisecond
)

// Heartbeats gathers the heartbeats that the groups of a node send. All methods may be
// called concurrently.
type Heartbeats struct {
	network  Network
	tick     time.Duration
	interval time.Duration // the longest between two of a group, if all is well
	begun    time.Time
	ctx      context.Context
	cancel   context.CancelFunc
	work     sync.WaitGroup

	mu      sync.Mutex
	waiting []map[metadata.NodeID][]heartbeat // by the ticks of a period
	timer   *time.Timer                       // runs while some wait
	next    int64                             // the tick at which it ends
}

// heartbeat is one that waits for its message, and then for its answer.
type heartbeat struct {
	ctx      context.Context // ends when it may not be sent any more
	body     []byte          // of an AppendEntries
	response chan []byte     // capacity 1; nil says that there was none
}

// NewHeartbeats sends those of each group once in a period, for instances of raft with a
// HeartbeatTimeout. Their followers are to hear two in that time, and their leaders to have
// answers to one in their lease. It must be closed.
func NewHeartbeats(network Network, timeout, period time.Duration) *Heartbeats {
	ctx, cancel := context.WithCancel(context.Background())
	ticks := max(1, int(period/heartbeatTick))
	return &Heartbeats{network: network, tick: period / time.Duration(ticks), interval: timeout/5 + period, begun: time.Now(),
		ctx: ctx, cancel: cancel, waiting: make([]map[metadata.NodeID][]heartbeat, ticks)}
}

// Close ends what is under way; heartbeats are sent one by one after that.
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

// place is the tick of a group in each period. Partitions of one topic, and topics of one
// partition, are spread.
func (h *Heartbeats) place(group GroupID) int {
	return int((uint64(uint32(group.Partition)) + binary.BigEndian.Uint64(group.Topic[:])) % uint64(len(h.waiting)))
}

// send returns the answer to a heartbeat, or nil if it must be sent by itself.
func (h *Heartbeats) send(ctx context.Context, node metadata.NodeID, group GroupID, body []byte) []byte {
	b, place := heartbeat{ctx: ctx, body: body, response: make(chan []byte, 1)}, h.place(group)
	h.mu.Lock()
	if h.ctx.Err() != nil {
		h.mu.Unlock()
		return nil
	}
	if h.waiting[place] == nil {
		h.waiting[place] = map[metadata.NodeID][]heartbeat{}
	}
	h.waiting[place][node] = append(h.waiting[place][node], b)
	h.armLocked(int64(time.Since(h.begun)/h.tick) + 1)
	h.mu.Unlock()
	select {
	case reply := <-b.response:
		return reply
	case <-ctx.Done():
		return nil
	}
}

// armLocked has the timer end at the next tick for which some wait, from next on.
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

// flush sends those that waited for this tick, and for others that have passed: where the
// processor is busy, the timer may be late.
func (h *Heartbeats) flush() {
	defer h.work.Done()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.timer = nil
	now, ticks := int64(time.Since(h.begun)/h.tick), int64(len(h.waiting))
	for next := max(h.next, now-ticks+1); next <= now; next++ { // at most a period of them
		h.sendLocked(int(next % ticks))
	}
	h.next = max(h.next, now+1)
	if h.ctx.Err() == nil {
		h.armLocked(h.next) // which may have begun by now: skipped, its groups would wait for a whole period
	}
}

// sendLocked sends all that wait for a tick.
func (h *Heartbeats) sendLocked(place int) {
	for node, all := range h.waiting[place] {
		delete(h.waiting[place], node)
		all = slices.DeleteFunc(all, func(b heartbeat) bool { return b.ctx.Err() != nil }) // nobody waits
		for part := range slices.Chunk(all, maxHeartbeats) {
			h.work.Go(func() { h.exchange(node, part) })
		}
	}
}

// exchange sends one message and hands the answers out.
func (h *Heartbeats) exchange(node metadata.NodeID, sent []heartbeat) {
	bodies := make([][]byte, len(sent))
	for i, b := range sent {
		bodies[i] = b.body
	}
	var answers [][]byte
	if reply, err := h.network.Call(h.ctx, node, Control, MethodHeartbeats, encodeHeartbeats(bodies)); err == nil {
		answers, _ = decodeHeartbeats(reply) // what cannot be read is no answer
	}
	for i, b := range sent {
		if i < len(answers) && len(answers[i]) > 0 {
			b.response <- answers[i]
		} else {
			b.response <- nil
		}
	}
}

// encodeHeartbeats writes the bodies of at most maxHeartbeats AppendEntries, or of their
// answers, of which some may be empty.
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

// decodeHeartbeats reads them; they alias b. Its error is ErrMalformed.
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

// handleHeartbeats answers a peer's heartbeats: all are with their groups before the
// first answer is waited for.
func (r *Router) handleHeartbeats(req *Request) {
	bodies, err := decodeHeartbeats(req.Body)
	if err != nil {
		req.ReplyError(coded(err))
		return
	}
	transports, answers := make([]*GroupTransport, len(bodies)), make([]chan raft.RPCResponse, len(bodies))
	for i, body := range bodies {
		transports[i], answers[i] = r.offer(req.Peer, body)
	}
	grace := time.NewTimer(heartbeatGrace)
	defer grace.Stop()
	replies, late := make([][]byte, len(bodies)), false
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

// offer hands a heartbeat to its group's raft, if that waits for something to do.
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
	answer := make(chan raft.RPCResponse, 1) // raft must not wait for us
	select {
	case g.consumer <- raft.RPC{Command: args, RespChan: answer}:
		return g, answer
	default:
		return nil, nil
	}
}

// heartbeatReply is raft's answer on its way back, nil where it does not count, see
// serve.
func (g *GroupTransport) heartbeatReply(answer raft.RPCResponse) []byte {
	resp, ok := answer.Response.(*raft.AppendEntriesResponse)
	if !ok || answer.Error != nil || g.ctx.Err() != nil {
		return nil
	}
	return encodeAppendReply(resp)
}
