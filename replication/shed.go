package replication

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// A follower that has no room for records never comes to the trims behind them. So it asks its
// leaders where their logs begin, which only committed trims have moved, and frees what it has
// applied below that. It cannot be elected before it holds those trims.
//
// That leaves the segment being written. Once the leader's log begins behind its end, it is
// seeded; and where the seed has no room beside the old log, first with the empty seed at the
// leader's base, which takes the place of the old log like any other (seed.go).

// logStart is where a leader's log begins. MethodLogStart asks with a list of them, and is
// answered with those that the node leads, filled in. The fields travel in this order,
// big-endian.
type logStart struct {
	// Group is the partition.
	Group transport.GroupID
	// Replica is the incarnation that asks: one that a recovery has left out has another history.
	Replica uint64
	// Start is the log start.
	Start segment.Offset
	// Base is the last entry that was removed.
	Base segment.Index
	// BaseTerm is its term.
	BaseTerm segment.Term
}

// startsTogether is how many are asked for in one message.
const startsTogether = 1024

func encodeStarts(starts []logStart) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, starts) // fails only for types of no fixed size
	return b
}

func decodeStarts(b []byte) ([]logStart, error) {
	size := binary.Size(logStart{})
	if len(b)%size != 0 || len(b)/size > startsTogether {
		return nil, fmt.Errorf("a list of log starts of %d bytes", len(b))
	}
	starts := make([]logStart, len(b)/size)
	_, err := binary.Decode(b, binary.BigEndian, starts)
	return starts, err
}

func (h *Host) handleLogStart(r *transport.Request) {
	asked, err := decodeStarts(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	var known []logStart
	for _, s := range asked {
		p, ok := h.Partition(s.Group.Topic, s.Group.Partition)
		if !ok || !p.Leadership().Ready || !slices.Contains(serverIDs(p.assigned()), transport.ServerID(r.Peer.Node, s.Replica)) {
			continue
		}
		l := p.Log()
		s.Base, s.Start = l.FirstIndex()-1, l.StartOffset()
		if info, err := l.Info(s.Base); err == nil && s.Base > 0 {
			s.BaseTerm = info.Term
			known = append(known, s)
		}
	}
	r.Reply(encodeStarts(known))
}

// askStarts asks a node about replicas of this one. Who gets no answer asks again later.
func askStarts(ctx context.Context, node metadata.NodeID, of ...*Partition) []logStart {
	var asked []logStart
	for _, p := range of {
		asked = append(asked, logStart{Group: p.group, Replica: p.options.Identity.Incarnation})
	}
	ctx, cancel := context.WithTimeout(ctx, gossipTimeout)
	defer cancel()
	var known []logStart
	answer, err := of[0].network.Call(ctx, node, transport.Control, transport.MethodLogStart, encodeStarts(asked))
	if err == nil {
		known, err = decodeStarts(answer)
	}
	if err != nil {
		of[0].logger.Debug("a leader did not say where its logs begin", "peer", node, "err", err)
	}
	return known
}

// shedLoop sheds while the volume is full, and keeps the spare space, until the host stops.
// It waits for disks and peers, which spaceLoop must not.
func (h *Host) shedLoop() {
	tick := time.NewTicker(spaceInterval)
	defer tick.Stop()
	for {
		select {
		case <-h.stop:
			return
		case <-tick.C:
		}
		h.keepSpare()
		poke(h.retainer.poke) // for what had no space to be freed
		if h.space.level.Load() == spaceFull {
			h.shed()
		}
	}
}

// shed frees what the leaders of this node's replicas have freed.
func (h *Host) shed() {
	led := map[metadata.NodeID][]*Partition{}
	for _, p := range h.allPartitions() {
		if info, known := h.Leader(p.group.Topic, p.group.Partition); known && p.starved.Load() {
			led[info.Node] = append(led[info.Node], p)
		}
	}
	for node, all := range led {
		for some := range slices.Chunk(all, startsTogether) {
			for _, s := range askStarts(h.context, node, some...) {
				h.shedBelow(s)
			}
		}
	}
}

func (h *Host) shedBelow(s logStart) {
	p, ok := h.Partition(s.Group.Topic, s.Group.Partition)
	if !ok || p.options.Identity.Incarnation != s.Replica {
		return
	}
	h.space.makeRoom(0)
	if err := p.Log().TrimAhead(segment.Trim{Start: s.Start, Through: s.Base}); diskFailed(err) {
		p.fatal(err)
		return
	}
	h.retainer.tidy(p)
	if s.Base > p.Log().LastIndex() {
		h.askAgain(p) // the leader finds that it has to seed
	}
}

// shedAll gives up a log of which the leader that asks for a seed has removed every entry.
func (p *Partition) shedAll(ctx context.Context, r transport.SeedRequest) error {
	for _, s := range askStarts(ctx, r.Node, p) {
		if s.Group == p.group && s.Base > p.Log().LastIndex() && s.Base < r.Index {
			r.Index, r.IndexTerm = s.Base, s.BaseTerm
			return p.seed(ctx, r)
		}
	}
	return nil
}
