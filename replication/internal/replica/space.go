package replica

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/diskspace"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// beforeStore is called with the entries that raft is about to store. What has come so far may
// use the spare space. The volume may have been filled since the last look, which costs a batch
// of records another try, and must not fail a trim or an election.
func beforeStore(s *diskspace.Tracker, entries []*raft.Log) {
	if size, others := recordBytes(entries); others || s.Low(s.Node()) {
		s.MakeRoom(int64(size))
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
func (p *Replica) admit(proposal *Proposal) error {
	cost := diskspace.Cost(len(proposal.frame))
	if p.config.Internal {
		if !p.config.Space.AboveFloor(cost) {
			return p.config.Space.NoSpaceError()
		}
		return nil
	}
	if !p.config.Space.Reserve(cost, diskspace.Low) {
		return p.config.Space.NoSpaceError()
	}
	if low := p.lowVoters(); low != nil {
		p.config.Space.Settle(cost)
		return fmt.Errorf("%w: brokers %v are down to millrace.disk.reserve, and the partition has no majority without them: %s", vfs.ErrNoSpace, low, diskspace.Advice)
	}
	proposal.space = p.config.Space
	proposal.reserved.Store(cost)
	return nil
}

// settleReservation ends what admit has set aside, once.
func (p *Proposal) settleReservation() {
	if cost := p.reserved.Swap(0); cost > 0 {
		p.space.Settle(cost)
	}
}

// lowVoters are the voters that are low, if there is no majority without them; else nil.
func (p *Replica) lowVoters() (low []metadata.NodeID) {
	if !p.config.Space.AnyLow() {
		return nil
	}
	voters, roomy := p.Voters(), 0
	for _, r := range voters {
		if p.config.Space.Low(r.Node) {
			low = append(low, r.Node)
		} else if r.Node == p.config.Space.Node() || p.config.Up(r.Node) {
			roomy++
		}
	}
	if roomy > len(voters)/2 {
		return nil
	}
	return low
}

// admitEntries is a follower's decision about entries; see transport.GroupConfig.Admit. In a group that
// is cramped the leader accepts no more, and the few records that it has not committed yet
// stand before the trim that would help: those are taken by a follower that is full, too.
func (p *Replica) admitEntries(entries []*raft.Log, committed bool) (stored func(), ok bool) {
	size, _ := recordBytes(entries)
	cost := diskspace.Cost(size)
	switch {
	case size == 0:
	case !p.config.Internal && p.config.Space.Reserve(cost, diskspace.Full):
		return func() { p.config.Space.Settle(cost) }, true
	case (p.config.Internal || !committed && p.lowVoters() != nil) && p.config.Space.AboveFloor(cost):
	default:
		p.starved.Store(true)
		return nil, false
	}
	return func() {}, true
}

// Starved reports whether the replica has rejected entries for lack of space, so that its leader
// waits for it.
func (p *Replica) Starved() bool { return p.starved.Load() }

// ClearStarved is Starved, and resets it. If it was set, the caller must announce the replica to
// its peers, which makes the leader send the entries again.
func (p *Replica) ClearStarved() bool { return p.starved.Swap(false) }
