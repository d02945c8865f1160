package replica

import (
	"bytes"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/invariants"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/state/votes"
)

// checker checks a replica's terms, votes and leaderships, in a build with the tag invariants. The log
// checks its own indexes and offsets. The checker watches what raft stores, because raft does that on
// one goroutine, and before it acts. A role that is read from outside may be over by then.
type checker struct {
	replica *Replica
	// voters returns the voters of raft's latest configuration, or false if they are not known.
	voters func() ([]raft.ServerID, bool)

	// Only raft's main goroutine uses this, and one instance ends before the next begins.
	stored storedState

	// probationEased is set once a replica on hard probation has been allowed to vote for some log. It
	// stays set, since a request that was let in may reach raft after the permission has ended.
	probationEased atomic.Bool
	resigned       atomic.Pointer[resignation] // the latest, or nil
}

// storedState is what the replica's raft instances have stored.
type storedState struct {
	term      uint64
	voteTerm  uint64
	candidate raft.ServerID // got the vote of voteTerm
	ledTerm   uint64        // the last term in which it has appended as the leader
}

// resignation says when a leader gave up a term.
type resignation struct {
	term uint64
	at   time.Time
}

func newChecker(p *Replica) *checker {
	if node, _, err := raftgroup.ParseServerID(p.config.Local); err == nil {
		invariants.NameBroker(p.Log().Identity().Incarnation, int32(node))
	}

	voters := func() ([]raft.ServerID, bool) {
		in := p.current()
		if in == nil {
			return nil, false
		}
		return raftutil.VoterIDs(in.raft.GetConfiguration().Configuration().Servers), true
	}
	return &checker{replica: p, voters: voters}
}

// require reports a violation unless a rule holds. subject is what the rule was applied to.
func (c *checker) require(holds bool, rule string, subject any) {
	if holds {
		return
	}

	l := c.replica.Log()
	id := l.Identity()
	values := struct {
		subject any
		stored  storedState
	}{subject, c.stored}
	invariants.Violated(invariants.Replica{Topic: id.Topic, Partition: id.Partition, Incarnation: id.Incarnation, Dir: l.Dir()}, rule, values)
}

// hasAlwaysWithheld reports whether the replica has been on probation, without a vote, since its start.
func (c *checker) hasAlwaysWithheld() bool {
	return c.replica.probation.withholds() && !c.probationEased.Load()
}

// voteStored checks a vote in the current term. A learner may vote for others, because it may have
// become a voter without knowing it yet.
func (c *checker) voteStored(candidate raft.ServerID) {
	isFirst := c.stored.voteTerm < c.stored.term
	c.require(isFirst || candidate == c.stored.candidate, "a replica votes for one candidate in a term", candidate)

	isOwn := candidate == c.replica.config.Local
	c.require(isOwn || !c.hasAlwaysWithheld(), "a replica on probation grants no vote", candidate)

	c.stored.voteTerm, c.stored.candidate = c.stored.term, candidate
}

// storing checks an entry that raft is about to store.
func (c *checker) storing(entry *raft.Log) {
	subject := struct{ index, term uint64 }{entry.Index, entry.Term}
	if !isOwnEntry(entry) {
		c.require(entry.Term <= c.stored.term, "a term is stored before its entries", subject)
		c.require(c.stored.ledTerm != c.stored.term, "a term has one leader", subject)
		return
	}

	c.require(entry.Term == c.stored.term, "a leader appends in its current term", subject)
	if entry.Term != c.stored.ledTerm {
		c.leadershipBegins(entry.Term)
	}
}

// leadershipBegins checks who leads, at the first entry of its term. Later it may remove itself.
func (c *checker) leadershipBegins(term uint64) {
	local := c.replica.config.Local
	c.stored.ledTerm = term
	c.require(c.stored.voteTerm == term && c.stored.candidate == local, "a leader has voted for itself", term)

	voters, known := c.voters()
	if !known {
		return // the instance is starting or closing
	}
	c.require(slices.Contains(voters, local), "only a voter leads", voters)
	c.require(len(voters) == 1 || !c.hasAlwaysWithheld(), "a replica on probation leads only as the sole voter", voters)
}

// noteResignation records that the leader of a term has resigned.
func (c *checker) noteResignation(term uint64) {
	if invariants.Enabled {
		c.resigned.Store(&resignation{term, time.Now()})
	}
}

// proposalStored checks a new proposal. One from before a resignation may have been with raft already.
func (c *checker) proposalStored(p *Proposal) {
	r := c.resigned.Load()
	if r != nil && p.offered.After(r.at) {
		c.require(c.stored.term > r.term, "a leader that has resigned takes no more batches", r.term)
	}
}

// checkedVotes shows the terms and votes that were stored to a checker.
type checkedVotes struct {
	raft.StableStore
	checker *checker
}

// SetUint64 implements raft.StableStore.
func (s checkedVotes) SetUint64(key []byte, value uint64) error {
	if !bytes.Equal(key, votes.KeyCurrentTerm) {
		return s.StableStore.SetUint64(key, value)
	}

	// The check comes first, since the file of votes would refuse an earlier term like a failing disk.
	s.checker.require(value >= s.checker.stored.term, "the term never goes back", value)
	err := s.StableStore.SetUint64(key, value)
	if err == nil {
		s.checker.stored.term = value
	}
	return err
}

// Set implements raft.StableStore. Raft uses it only for the candidate of a vote.
func (s checkedVotes) Set(key, candidate []byte) error {
	err := s.StableStore.Set(key, candidate)
	if err == nil {
		s.checker.voteStored(raft.ServerID(candidate))
	}
	return err
}
