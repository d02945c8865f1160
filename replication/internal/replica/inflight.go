package replica

import (
	"sync"

	"github.com/hashicorp/raft"
)

// maxInflight is how many proposals raft may have and not have answered before
// the next one waits.
const maxInflight = 4 * maxAppendEntries

// inflightProposal is a proposal that raft has.
type inflightProposal struct {
	proposal *Proposal
	future   raft.Future
}

// inflightProposals holds the proposals that raft has, in the order in which it got them.
// One goroutine answers them while there are any: a partition without traffic
// costs neither its stack nor a buffer.
type inflightProposals struct {
	complete func(inflightProposal) // waits for the future and resolves the proposal

	mu       sync.Mutex
	queued   []inflightProposal
	first    *Proposal     // the one that is being answered, nil if none is
	applying *Proposal     // the one that raft is being given, nil if none is
	released bool          // nobody waits for room any more
	room     chan struct{} // closed and made anew when a proposal was answered, nil if nobody waits
	idle     chan struct{} // closed when the goroutine ends, nil while none runs
}

// beginApply notes which proposal raft is about to be given. While its main goroutine
// waits for the disk it takes none, and the call that gives it this one hangs.
func (u *inflightProposals) beginApply(p *Proposal) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.applying = p
}

// all are the proposals that raft has, or is being given.
func (u *inflightProposals) all() []*Proposal {
	u.mu.Lock()
	defer u.mu.Unlock()
	var all []*Proposal
	if u.first != nil {
		all = append(all, u.first)
	}
	for _, p := range u.queued {
		all = append(all, p.proposal)
	}
	if u.applying != nil {
		all = append(all, u.applying)
	}
	return all
}

// add takes a proposal, once fewer than maxInflight are there. One caller at a
// time: the order of the calls is the order of the answers.
func (u *inflightProposals) add(p inflightProposal) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for len(u.queued) >= maxInflight && !u.released {
		if u.room == nil {
			u.room = make(chan struct{})
		}
		room := u.room
		u.mu.Unlock()
		<-room
		u.mu.Lock()
	}
	u.queued, u.applying = append(u.queued, p), nil
	if u.idle == nil {
		u.idle = make(chan struct{})
		go u.run()
	}
}

// run answers proposals until there are none.
func (u *inflightProposals) run() {
	for {
		next, ok := u.next()
		if !ok {
			return
		}
		u.complete(next)
	}
}

// next takes the first proposal, or ends the goroutine.
func (u *inflightProposals) next() (inflightProposal, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.first = nil
	u.makeRoomLocked()
	if len(u.queued) == 0 {
		u.queued = nil // a burst's memory goes back
		close(u.idle)
		u.idle = nil
		return inflightProposal{}, false
	}
	next := u.queued[0]
	u.queued[0] = inflightProposal{}
	u.queued = u.queued[1:]
	u.first = next.proposal
	return next, true
}

func (u *inflightProposals) makeRoomLocked() {
	if u.room != nil {
		close(u.room)
		u.room = nil
	}
}

// release lets whoever waits for room go on, now and later. Raft was shut down: what
// it has it may never answer.
func (u *inflightProposals) release() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.released = true
	u.makeRoomLocked()
}

// done is closed when everything was answered; nil if it is so now.
func (u *inflightProposals) done() <-chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.idle
}
