package host

import (
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/diskspace"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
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

func (h *Host) handleLogStart(r *transport.Request) {
	asked, err := replica.DecodeStarts(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	var known []replica.LogStart
	for _, s := range asked {
		p, ok := h.Partition(s.Group.Topic, s.Group.Partition)
		if !ok || !p.Leadership().Ready || !slices.Contains(raftutil.ServerIDs(p.Assignment()), transport.ServerID(r.Peer.Node, s.Replica)) {
			continue
		}
		l := p.Log()
		s.Base, s.Start = l.FirstIndex()-1, l.StartOffset()
		if info, err := l.Info(s.Base); err == nil && s.Base > 0 {
			s.BaseTerm = info.Term
			known = append(known, s)
		}
	}
	r.Reply(replica.EncodeStarts(known))
}

// shedLoop sheds while the volume is full, and keeps the spare space, until the host stops.
// It waits for disks and peers, which spaceLoop must not.
func (h *Host) shedLoop() {
	tick := time.NewTicker(diskspace.Interval)
	defer tick.Stop()
	for {
		select {
		case <-h.stop:
			return
		case <-tick.C:
		}
		h.keepSpare()
		syncutil.Signal(h.retainer.poke) // for what had no space to be freed
		if h.space.Level() == diskspace.Full {
			h.shed()
		}
	}
}

// shed frees what the leaders of this node's replicas have freed.
func (h *Host) shed() {
	led := map[metadata.NodeID][]*replica.Replica{}
	for _, p := range h.All() {
		if info, known := h.Leader(p.ID().Topic, p.ID().Partition); known && p.Starved() {
			led[info.Node] = append(led[info.Node], p)
		}
	}
	for node, all := range led {
		for some := range slices.Chunk(all, replica.StartsTogether) {
			for _, s := range replica.AskStarts(h.context, node, some...) {
				h.shedBelow(s)
			}
		}
	}
}

func (h *Host) shedBelow(s replica.LogStart) {
	p, ok := h.Partition(s.Group.Topic, s.Group.Partition)
	if !ok || p.Options().Identity.Incarnation != s.Replica {
		return
	}
	h.space.MakeRoom(0)
	if err := p.Log().TrimAhead(segment.Trim{Start: s.Start, Through: s.Base}); diskerr.Fatal(err) {
		p.Fatal(err)
		return
	}
	h.retainer.tidy(p)
	if s.Base > p.Log().LastIndex() {
		h.askAgain(p) // the leader finds that it has to seed
	}
}
