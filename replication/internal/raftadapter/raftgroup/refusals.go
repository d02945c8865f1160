package raftgroup

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// refusals remembers, for the latest term in which a vote was refused, the voters on the other side of
// those refusals. Raft does not tell that an election has failed: its candidate waits for a timeout.
// The zero value is ready, and it is safe for concurrent use.
type refusals struct {
	mu     sync.Mutex
	term   uint64
	voters []raft.ServerID
}

// note records that a voter has refused this replica its vote in a term, or was refused this one's.
func (r *refusals) note(voter raft.ServerID, term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if term > r.term {
		r.term = term
		r.voters = nil
	}

	// A response may come after the next election has begun.
	if term == r.term && !slices.Contains(r.voters, voter) {
		r.voters = append(r.voters, voter)
	}
}

// in returns the voters that were noted for a term.
func (r *refusals) in(term uint64) []raft.ServerID {
	r.mu.Lock()
	defer r.mu.Unlock()

	if term != r.term {
		return nil
	}
	return slices.Clone(r.voters)
}

// Refusals returns the voters that have refused this replica their vote in a term, or were refused
// this one's. It remembers only the latest term with a refusal.
func (g *Transport) Refusals(term segment.Term) []raft.ServerID {
	return g.elections.refusals.in(uint64(term))
}
