package replication

import (
	"fmt"
	"maps"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// What groups do about members that are short of space; space.go has the levels.
//
// A trim stands behind records in the log, so a majority must be able to take every record that
// a leader has accepted. Therefore nodes tell each other that they are low, a leader refuses
// records unless a majority has room, and followers go on into their reserve for what was under
// way. One that is low alone holds nobody up: at half of its reserve it stops taking records,
// keeps its vote, and frees what its leader has trimmed (shed.go).
//
// None of this bears on safety: a refusal comes before raft has seen anything.

const (
	// spaceInterval is how often the volume is measured at least, and how often a node says that
	// it is low.
	spaceInterval = time.Second
	// spaceBelieved is how long that holds without being said again.
	spaceBelieved = 5 * spaceInterval
)

// nodeSpace is what the replicas of a node know of space, here and on its peers. All methods
// may be called concurrently.
type nodeSpace struct {
	spaceMeter
	spare spareSpace
	node  metadata.NodeID

	hearing sync.Mutex                                   // held while short is replaced
	short   atomic.Pointer[map[metadata.NodeID]shortage] // the peers that are; a map never changes
}

// shortage is what a peer has said last.
type shortage struct {
	level spaceLevel
	at    time.Time
}

func newNodeSpace(c *Config) *nodeSpace {
	s := &nodeSpace{
		spaceMeter: spaceMeter{fs: c.FS, dir: filepath.Join(c.DataDir, "topics"), setting: c.DiskReserve, changed: make(chan struct{}, 1)},
		spare:      spareSpace{fs: c.FS, path: filepath.Join(c.DataDir, spareName)}, node: c.Node,
	}
	s.short.Store(&map[metadata.NodeID]shortage{})
	return s
}

// levelOf is that of any node, as far as it is known here.
func (s *nodeSpace) levelOf(node metadata.NodeID) spaceLevel {
	if node == s.node {
		return s.level.Load()
	}
	if said, ok := (*s.short.Load())[node]; ok && time.Since(said.at) < spaceBelieved {
		return said.level
	}
	return spaceEnough
}

func (s *nodeSpace) low(node metadata.NodeID) bool { return s.levelOf(node) != spaceEnough }

// full reports a member of a group that takes no records.
func (s *nodeSpace) full(id raft.ServerID) bool {
	node, _, err := transport.ParseServerID(id)
	return err == nil && s.levelOf(node) == spaceFull
}

// handleLevel takes a peer's level, which is one byte.
func (s *nodeSpace) handleLevel(r *transport.Request) {
	if len(r.Body) != 1 || spaceLevel(r.Body[0]) > spaceFull {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: "no level of space"})
		return
	}
	defer r.Reply()
	s.hearing.Lock()
	defer s.hearing.Unlock()
	level, before := spaceLevel(r.Body[0]), s.levelOf(r.Peer.Node)
	short := maps.Clone(*s.short.Load())
	if short[r.Peer.Node] = (shortage{level, time.Now()}); level == spaceEnough {
		delete(short, r.Peer.Node)
	}
	if s.short.Store(&short); level != before {
		poke(s.changed)
	}
}

// makeRoom gives up spare space if the volume lacks room for n bytes and a few small files.
func (s *nodeSpace) makeRoom(n int64) {
	if s.spare.size.Load() == 0 {
		return
	}
	if d := s.look(); d.Low && d.Free < n+sparePiece/2 {
		s.spare.giveUp(n + sparePiece)
	}
}

// aboveFloor reports whether bytes that may use the reserve leave what trims need.
func (s *nodeSpace) aboveFloor(cost int64) bool {
	if !s.low(s.node) {
		return true
	}
	return s.look().Free+s.spare.size.Load()-cost >= spaceFloor
}

// refusal is the error for what this node has no room for.
func (s *nodeSpace) refusal() error {
	return fmt.Errorf("%w: on broker %d %v: %s", vfs.ErrNoSpace, s.node, s.look(), spaceAdvice)
}

// beforeStore is called with the entries that raft is about to store. What has come so far may
// use the spare space. The volume may have been filled since the last look, which costs a batch
// of records another try, and must not fail a trim or an election.
func (s *nodeSpace) beforeStore(entries []*raft.Log) {
	if size, others := recordBytes(entries); others || s.low(s.node) {
		s.makeRoom(int64(size))
	}
}

// recordBytes is the size of the batches of records among entries, and whether there are others.
func recordBytes(entries []*raft.Log) (size int, others bool) {
	for _, e := range entries {
		if e.Type == raft.LogCommand && kindOf(e.Data) == segment.KindRecords {
			size += len(e.Data)
		} else {
			others = true
		}
	}
	return size, others
}

// admit is a leader's decision about a batch of records; the error is vfs.ErrNoSpace.
func (p *Partition) admit(proposal *Proposal) error {
	cost := costOf(len(proposal.frame))
	if p.internal {
		if !p.space.aboveFloor(cost) {
			return p.space.refusal()
		}
		return nil
	}
	if !p.space.promise(cost, spaceLow) {
		return p.space.refusal()
	}
	if low := p.cramped(); low != nil {
		p.space.keep(cost)
		return fmt.Errorf("%w: brokers %v are down to millrace.disk.reserve, and the partition has no majority without them: %s", vfs.ErrNoSpace, low, spaceAdvice)
	}
	proposal.meter = &p.space.spaceMeter
	proposal.promised.Store(cost)
	return nil
}

// keepPromise ends what admit has set aside, once.
func (p *Proposal) keepPromise() {
	if cost := p.promised.Swap(0); cost > 0 {
		p.meter.keep(cost)
	}
}

// cramped are the voters that are low, if there is no majority without them; else nil.
func (p *Partition) cramped() (low []metadata.NodeID) {
	if len(*p.space.short.Load()) == 0 && !p.space.low(p.space.node) {
		return nil
	}
	voters, roomy := p.voters(), 0
	for _, r := range voters {
		if p.space.low(r.Node) {
			low = append(low, r.Node)
		} else if r.Node == p.space.node || p.up(r.Node) {
			roomy++
		}
	}
	if roomy > len(voters)/2 {
		return nil
	}
	return low
}

// takes is a follower's decision about entries; see transport.FacadeConfig.Admit. In a group that
// is cramped the leader accepts no more, and the few records that it has not committed yet
// stand before the trim that would help: those are taken by a follower that is full, too.
func (p *Partition) takes(entries []*raft.Log, committed bool) (stored func(), ok bool) {
	size, _ := recordBytes(entries)
	cost := costOf(size)
	switch {
	case size == 0:
	case !p.internal && p.space.promise(cost, spaceFull):
		return func() { p.space.keep(cost) }, true
	case (p.internal || !committed && p.cramped() != nil) && p.space.aboveFloor(cost):
	default:
		p.starved.Store(true)
		return nil, false
	}
	return func() {}, true
}

// spaceLoop measures the volume, and tells the log and the peers, until the host stops.
func (h *Host) spaceLoop() {
	tick := time.NewTicker(spaceInterval)
	defer tick.Stop()
	for wasLow := false; ; {
		d := h.space.look()
		switch {
		case d.Low && !wasLow:
			h.logger.Warn("the data volume is down to its reserve, and records are refused: "+spaceAdvice, "dir", h.config.DataDir, "free", d.Free, "reserve", d.Reserve)
			poke(h.vacate)
		case !d.Low && wasLow:
			h.logger.Info("the data volume has room again, and records are taken", "dir", h.config.DataDir, "free", d.Free, "reserve", d.Reserve)
			poke(h.poke)
		}
		if d.Low || wasLow {
			for _, link := range h.allLinks() {
				link.level.Store(true)
				poke(link.wake)
			}
		}
		wasLow = d.Low
		select {
		case <-h.stop:
			return
		case <-tick.C:
		case <-h.space.changed:
			for _, p := range h.allPartitions() {
				h.askAgain(p)
			}
		}
	}
}

// askAgain has the leader of a replica that has refused entries send them once more.
func (h *Host) askAgain(p *Partition) {
	if p.starved.Swap(false) {
		h.tellPeers(p)
	}
}

// sendLevel tells the peer this node's level. If that fails it is said again, or expires.
func (l *link) sendLevel() {
	if _, err := l.call(transport.MethodSpaceLevel, []byte{byte(l.host.space.level.Load())}); err != nil {
		l.host.logger.Debug("a broker was not told of the space here", "peer", l.peer, "err", err)
	}
}

// LowOnSpace reports whether a broker refuses records for lack of space, as far as known here.
func (h *Host) LowOnSpace(node metadata.NodeID) bool { return h.space.low(node) }
