package replica

import (
	"sync"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// roleWatch propagates an instance's role to its replica. Raft's main goroutine reports each change
// and must not block, so another goroutine acts on it. That goroutine runs only while there is
// work, because roles seldom change and there may be thousands of instances.
type roleWatch struct {
	mu      sync.Mutex
	begun   bool // the instance is the replica's current one
	running bool // followRole is running
	changed bool // the role has changed since followRole last read it

	led uint64 // last term in which it was seen to lead; only followRole uses it
}

// follow starts to propagate the role, beginning with the current one.
func (in *instance) follow() {
	in.role.mu.Lock()
	in.role.begun = true
	in.role.mu.Unlock()
	in.roleChanged()
}

// roleChanged is called on raft's main goroutine after each role change.
func (in *instance) roleChanged() {
	w := &in.role
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changed = true
	if w.begun && !w.running {
		w.running = true
		in.workers.Go(in.followRole)
	}
}

// next reports whether the role has changed since the last call. If not, followRole must end.
func (w *roleWatch) next() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running, w.changed = w.changed, false
	return w.running
}

// followRole sets the replica's role to the current one. It may skip intermediate roles, because an
// instance leads at most once in a term.
func (in *instance) followRole() {
	for in.role.next() {
		term, leads := in.leads()
		if !leads {
			in.replica.setLeadership(Leadership{})
			continue
		}
		if term == in.role.led {
			continue // it may have resigned since
		}
		in.role.led = term
		in.replica.setLeadership(Leadership{Leader: true, Term: segment.Term(term)})
		if in.hasResigned() { // it resigned before this goroutine saw it lead
			in.replica.setLeadership(Leadership{})
			continue
		}
		// The state machine does not see the no-op. A barrier after it completes once everything
		// before it is applied.
		in.replica.proposeBarrier()
	}
}

// proposeBarrier queues a barrier after everything proposed so far.
func (p *Replica) proposeBarrier() {
	p.queue.addBarrier(&Proposal{barrier: true, done: make(chan struct{})})
}

// leads reports whether the instance leads, and in which term. Terms only grow, so if the term is
// the same before and after reading the state, the instance led in that term. A change in between
// triggers roleChanged.
func (in *instance) leads() (term uint64, leads bool) {
	term = in.raft.CurrentTerm()
	return term, in.raft.State() == raft.Leader && in.raft.CurrentTerm() == term
}
