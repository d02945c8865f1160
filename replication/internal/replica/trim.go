package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/segment"
)

// Trim moves the start of the partition's log to an offset, which must not be above
// the high watermark, on all replicas. It returns the log start once the trim is
// committed and applied here: not below start then, and above it if it was already.
//
// The records below it cannot be read any more from then on. Their bytes go, segment
// by segment, as far as every member of the group has acknowledged them to this leader
// in its term, so that no follower that is there ever asks for an entry that is gone;
// what has to stay for one that is away goes with a later trim (see retainer). The files
// that may go are gone when it returns, on this node and on the followers in sync whose disks are
// not full (reclaimed.go).
//
// The errors are those of a proposal; ctx ending is ErrUnknownOutcome.
func (p *Replica) Trim(ctx context.Context, start segment.Offset) (segment.Offset, error) {
	role := p.Leadership()
	if !role.Ready {
		return 0, ErrNotLeader
	}
	if p.Log().StartOffset() >= start {
		return p.Log().StartOffset(), p.awaitReclaimed(ctx, role.Term, start)
	}
	// A follower that is a moment behind is not to keep the files until retention looks again.
	var through segment.Index
	applied := p.Log().Applied()
	moment, cancel := context.WithTimeout(ctx, trimPatience)
	defer cancel()
	_ = syncutil.Poll(moment, trimPoll, func() bool { // without it, less is freed
		through, _ = p.acknowledged(role.Term)
		return through >= applied
	})
	proposal := p.proposeTrim(ctx, role.Term, segment.Trim{Start: start, Through: through})
	select {
	case <-proposal.Done():
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: %w", ErrUnknownOutcome, ctx.Err())
	}
	_, err := proposal.Result()
	if err == nil {
		err = p.awaitReclaimed(ctx, role.Term, start)
	}
	return p.Log().StartOffset(), err
}

const (
	// trimPatience is how long Trim waits for all members to hold what it is to remove.
	trimPatience = 100 * time.Millisecond
	// trimPoll is the pause between two looks of Trim at what it waits for.
	trimPoll = 5 * time.Millisecond
)

// proposeTrim puts a trim into the queue, to be appended in this term or not at all: in
// a later one, what was acknowledged before may be news to nobody and still not be what
// this leader's log holds.
func (p *Replica) proposeTrim(ctx context.Context, term segment.Term, t segment.Trim) *Proposal {
	return p.proposeInternal(ctx, term, segment.EncodeTrim(0, t))
}

// proposeInternal is proposeTrim of any internal frame.
func (p *Replica) proposeInternal(ctx context.Context, term segment.Term, frame []byte) *Proposal {
	header, err := segment.DecodeHeader(frame)
	if err != nil {
		return failedProposal(err)
	}
	return p.enqueue(ctx, newProposal(frame, header, Guard{Term: term}))
}

// acknowledged is the last entry of which this leader knows, in its term, that every
// member of the group holds it, learners included, and that is committed; and the
// member that has acknowledged least, none where this replica is alone. What a member
// acknowledged to an earlier leader says nothing about this one's log, so it is 0 as
// long as one has acknowledged nothing in this term.
//
// A member that has acknowledged nothing for longer than patience is not waited for: one
// broker that is gone must not fill the disks of all others. It is seeded when it is
// back, with what is committed (seed.go), and counts for nothing that is not there. Nor is
// one whose volume is full: it is the trim that it waits for (shed.go).
func (p *Replica) acknowledged(term segment.Term) (through segment.Index, slowest raft.ServerID) {
	return p.HeldByAll(term, func(member raft.ServerID, silent time.Duration) bool {
		return silent > p.config.Patience || p.config.Space.Full(member)
	})
}

// HeldByAll is acknowledged with any rule for who is not waited for.
func (p *Replica) HeldByAll(term segment.Term, excused func(member raft.ServerID, silent time.Duration) bool) (through segment.Index, slowest raft.ServerID) {
	in, since := p.current(), p.ledSince.Load()
	if in == nil || since == nil {
		return 0, ""
	}
	members := in.raft.GetConfiguration()
	if members.Error() != nil {
		return 0, ""
	}
	// The log hears of the entries of an election only with the next one, which may be this trim.
	through = max(p.Log().Applied(), segment.Index(in.raft.CommitIndex()))
	matches, now := in.transport.Matches(term), time.Now()
	for _, member := range members.Configuration().Servers {
		match := matches[member.ID]
		heard := match.At
		if heard.Before(*since) {
			heard = *since
		}
		if member.ID == p.config.Local || excused(member.ID, now.Sub(heard)) {
			continue
		}
		if match.Index < through || slowest == "" {
			through, slowest = min(through, match.Index), member.ID
		}
	}
	return through, slowest
}

// tryPropose is proposeInternal that does not wait for room in the queue.
func (p *Replica) tryPropose(term segment.Term, frame []byte) *Proposal {
	full, cancel := context.WithCancel(context.Background())
	cancel()
	return p.proposeInternal(full, term, frame)
}

// ProposeHorizon proposes a clean horizon in a term of this leader, if the queue has room. It does
// not wait for the outcome.
func (p *Replica) ProposeHorizon(term segment.Term, horizon segment.Horizon) {
	p.tryPropose(term, segment.EncodeHorizon(0, horizon))
}
