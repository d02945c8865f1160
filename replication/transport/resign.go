package transport

import (
	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// Leading reports whether the facade's instance leads, and in which term. It does
// not wait, so it answers while raft's main goroutine sits in a call to the disk.
func (g *GroupTransport) Leading() (term segment.Term, leads bool) {
	instance := g.instance()
	if instance == nil || instance.State() != raft.Leader {
		return 0, false
	}
	return segment.Term(instance.CurrentTerm()), true
}

// Resign ends everything that this instance says as the leader of a term, for good: heartbeats and
// entries, under way and to come, fail with ErrNotLeading. Raft itself cannot step down while its
// main goroutine waits for the disk, but its heartbeats go on from other goroutines, and would
// keep the followers from electing anybody (docs/internals/failover.md#hung-disks). What peers ask
// of the instance still reaches it, and RequestCampaign still goes out. It does not wait.
//
// When raft goes on it learns of the next leader, or finds that its lease is over;
// in a later term it may lead again.
func (g *GroupTransport) Resign(term segment.Term) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.resigned = max(g.resigned, uint64(term))
	if g.leading.term <= g.resigned {
		g.endTermLocked()
	}
	g.wakeLocked()
}
