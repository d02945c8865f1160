package raftgroup

import (
	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// Leading reports whether the instance leads, and in which term. It does not block, so it works
// while raft's main goroutine waits for the disk.
func (g *Transport) Leading() (term segment.Term, leads bool) {
	instance := g.local.instance()
	if instance == nil || instance.State() != raft.Leader {
		return 0, false
	}
	return segment.Term(instance.CurrentTerm()), true
}

// Resign permanently stops everything that this instance sends as the leader of a term: heartbeats
// and entries, in flight or future, fail with ErrNotLeading. Raft cannot step down while its main
// goroutine waits for the disk, but its heartbeats continue from other goroutines and would keep
// the followers from holding an election (docs/internals/failover.md#hung-disks). Requests from
// peers still reach the instance, and RequestCampaign still works. Resign does not block.
//
// When raft resumes, it learns of the next leader or finds that its lease has expired. It may lead
// again in a later term.
func (g *Transport) Resign(term segment.Term) {
	g.leadership.resign(term)
}

// resign implements Transport.Resign.
func (l *leadership) resign(term segment.Term) {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	l.resigned = max(l.resigned, uint64(term))
	if l.current.term <= l.resigned {
		l.endTermLocked()
	}
	l.wakeLocked()
}
