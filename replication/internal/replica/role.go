package replica

import (
	"sync"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// roleWatch has the partition follow the role of an instance. Raft's main goroutine tells of
// each change and must not wait, so another one acts on it. It runs only while there is
// something to do: roles change seldom, and there may be thousands of instances.
type roleWatch struct {
	mu      sync.Mutex
	begun   bool // the instance is the partition's current one
	running bool // followRole
	changed bool // since it last looked

	led uint64 // the last term in which it was seen to lead; followRole's alone
}

// follow begins to follow the role, as it is by now.
func (in *instance) follow() {
	in.role.mu.Lock()
	in.role.begun = true
	in.role.mu.Unlock()
	in.roleChanged()
}

// roleChanged is called in raft's main goroutine after each change.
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

// next reports whether the role has changed since the last look. If not, followRole ends.
func (w *roleWatch) next() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running, w.changed = w.changed, false
	return w.running
}

// followRole tells the partition what the role is now. What it was in between does not
// matter: an instance leads in a term once.
func (in *instance) followRole() {
	for in.role.next() {
		term, leads := in.leads()
		if !leads {
			in.partition.setLeadership(Leadership{})
			continue
		}
		if term == in.role.led {
			continue // it may have resigned since
		}
		in.role.led = term
		in.partition.setLeadership(Leadership{Leader: true, Term: segment.Term(term)})
		if in.hasResigned() { // before this goroutine heard that it leads
			in.partition.setLeadership(Leadership{})
			continue
		}
		// The no-op is invisible to the state machine; a barrier behind it
		// returns once everything before was applied.
		in.partition.proposeBarrier()
	}
}

// proposeBarrier puts a barrier behind everything that was proposed.
func (p *Replica) proposeBarrier() {
	p.queue.addBarrier(&Proposal{barrier: true, done: make(chan struct{})})
}

// leads reports whether the instance leads, and in which term. Terms only grow, so it was the
// leader of one that is the same before and after; a change in between is told.
func (in *instance) leads() (term uint64, leads bool) {
	term = in.raft.CurrentTerm()
	return term, in.raft.State() == raft.Leader && in.raft.CurrentTerm() == term
}
