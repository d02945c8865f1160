package replica

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/segment"
)

// maxElections is enough elections to share the syncs of their votes and first entries.
const maxElections = 64

// ElectionSlots bounds the elections that group-up messages start on a node. Thousands at once delay
// each other until leaders take their disks for hung and brokers their peers for dead, which starts
// more elections. The failure detector and raft's own timeouts take no slot.
type ElectionSlots chan struct{}

// NewElectionSlots returns the slots of one node.
func NewElectionSlots() ElectionSlots { return make(ElectionSlots, maxElections) }

// takeSlot reports whether the replica may campaign now. If not, it campaigns when a slot is free,
// provided that it is still in term and still the first choice.
func (p *Replica) takeSlot(term segment.Term) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.config.Elections == nil || p.election.slot != nil {
		return true
	}
	if p.closed || p.election.queued {
		return false
	}
	select {
	case p.config.Elections <- struct{}{}:
		p.holdSlotLocked()
		return true
	default:
		p.election.queued = true
		p.background.Go(func() { p.awaitSlot(term) })
		return false
	}
}

func (p *Replica) awaitSlot(term segment.Term) {
	select {
	case p.config.Elections <- struct{}{}:
	case <-p.stop:
		return
	}
	p.mu.Lock()
	p.election.queued = false
	p.holdSlotLocked()
	p.mu.Unlock()
	if own, _ := p.Status(); own.Term != term || !p.campaignIfFirst(func(raft.ServerID) bool { return false }) {
		p.releaseSlot()
	}
}

// holdSlotLocked keeps a slot until the replica is a ready leader, or its election has had its time.
func (p *Replica) holdSlotLocked() {
	p.election.slot = time.AfterFunc(raftutil.LeaderlessTimeout, p.releaseSlot)
}

func (p *Replica) releaseSlot() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.election.slot != nil {
		p.election.slot.Stop()
		p.election.slot = nil
		<-p.config.Elections
	}
}
