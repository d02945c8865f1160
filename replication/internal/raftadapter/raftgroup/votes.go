package raftgroup

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// voteFilter says for whom a replica on probation votes: for no candidate or, if open is set, for
// candidates whose logs reach at least the given entry.
type voteFilter struct {
	open        bool
	term, index uint64
}

// WithholdVotes starts or ends probation (docs/internals/repair.md#probation). On probation, this
// replica neither grants nor requests votes and pre-votes, and cannot be made to campaign. If it is
// the only voter it is still elected, because it needs no other vote.
func (g *Transport) WithholdVotes(on bool) {
	g.elections.withholdVotes(on)
}

// withholdVotes implements Transport.WithholdVotes.
func (e *elections) withholdVotes(on bool) {
	if on {
		e.voteFilter.Store(&voteFilter{})
	} else {
		e.voteFilter.Store(nil)
	}
}

// VoteFrom lets a replica on probation take part in electing a log that reaches at least the given
// entry. It grants votes and pre-votes to no other candidate, and requests them only if its own log
// reaches that far. WithholdVotes ends this.
func (g *Transport) VoteFrom(term segment.Term, index segment.Index) {
	g.elections.voteFrom(term, index)
}

// voteFrom implements Transport.VoteFrom.
func (e *elections) voteFrom(term segment.Term, index segment.Index) {
	e.voteFilter.Store(&voteFilter{open: true, term: uint64(term), index: uint64(index)})
}

// withholds reports whether votes for a candidate are withheld, given its last entry.
func (e *elections) withholds(term, index uint64) bool {
	b := e.voteFilter.Load()
	return b != nil && (!b.open || term < b.term || term == b.term && index < b.index)
}

// MayVote reports whether this replica is a voter whose vote is not withheld from all candidates.
// Only then may it campaign, or count toward a majority.
func (g *Transport) MayVote() bool {
	return g.elections.mayVote()
}

// mayVote implements Transport.MayVote.
func (e *elections) mayVote() bool {
	role, _ := e.local.suffrage(e.local.config.LocalID)
	b := e.voteFilter.Load()
	return role == raft.Voter && (b == nil || b.open)
}

// RequestVote implements raft.Transport. It fails at once if the peer is down.
func (g *Transport) RequestVote(id raft.ServerID, _ raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return g.elections.requestVote(id, args, resp)
}

// requestVote implements Transport.RequestVote.
func (e *elections) requestVote(id raft.ServerID, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	term, granted, err := e.askVote(id, transport.MethodRaftVote, args.Term, args.LastLogIndex, args.LastLogTerm, args.LeadershipTransfer)
	if err != nil {
		return err
	}
	if !granted {
		e.refusals.note(id, args.Term)
	}
	*resp = raft.RequestVoteResponse{RPCHeader: rpcHeader(id), Term: term, Granted: granted}
	return nil
}

// RequestPreVote implements raft.WithPreVote. It fails at once if the peer is
// down.
func (g *Transport) RequestPreVote(id raft.ServerID, _ raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return g.elections.requestPreVote(id, args, resp)
}

// requestPreVote implements Transport.RequestPreVote.
func (e *elections) requestPreVote(id raft.ServerID, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	term, granted, err := e.askVote(id, transport.MethodRaftPreVote, args.Term, args.LastLogIndex, args.LastLogTerm, false)
	if err != nil {
		// Hide the peer's text: raft treats any error that contains "unexpected command" as a vote
		// granted by an old server (raft.go, preElectSelf).
		return fmt.Errorf("pre-vote of %s failed: %w", id, opaque{err})
	}
	*resp = raft.RequestPreVoteResponse{RPCHeader: rpcHeader(id), Term: term, Granted: granted}
	return nil
}

// askVote asks a peer for a vote or a pre-vote.
func (e *elections) askVote(id raft.ServerID, method transport.Method, term, lastIndex, lastTerm uint64, transfer bool) (uint64, bool, error) {
	if e.withholds(lastTerm, lastIndex) {
		return 0, false, ErrVotesWithheld
	}
	e.asking.Add(1)
	defer e.asking.Add(-1)

	body := encodeVote(e.local.envelope(id), term, lastIndex, lastTerm, transfer)
	reply, err := e.leadership.callWithTimeout(context.Background(), id, method, body)
	if err != nil {
		return 0, false, fmt.Errorf("ask %s for a vote: %w", id, err)
	}
	if e.withholds(lastTerm, lastIndex) { // probation began during the call
		return 0, false, ErrVotesWithheld
	}
	return decodeVoteReply(reply)
}

// receiveVote handles a candidate's RequestVote.
func (e *elections) receiveVote(ctx context.Context, sender raft.ServerID, r *wireReader) ([]byte, error) {
	args, err := decodeVote(r, sender)
	if err != nil {
		return nil, err
	}
	defer e.leadership.campaigned(sender)
	e.admitVote(args, sender)
	answer, err := e.deliverVote(ctx, args, args)
	if err != nil {
		return nil, err
	}
	resp, ok := answer.(*raft.RequestVoteResponse)
	if !ok {
		return nil, fmt.Errorf("raft answered a RequestVote with %T", answer)
	}
	if !resp.Granted {
		e.refusals.note(sender, args.Term)
	}
	return encodeVoteReply(resp.Term, resp.Granted), nil
}

// receivePreVote handles a RequestPreVote.
func (e *elections) receivePreVote(ctx context.Context, sender raft.ServerID, r *wireReader) ([]byte, error) {
	vote, err := decodeVote(r, sender)
	if err != nil {
		return nil, err
	}
	args := &raft.RequestPreVoteRequest{RPCHeader: vote.RPCHeader, Term: vote.Term, LastLogIndex: vote.LastLogIndex, LastLogTerm: vote.LastLogTerm}
	e.admitPreVote(args, sender)
	answer, err := e.deliverVote(ctx, vote, args)
	if err != nil {
		return nil, err
	}
	resp, ok := answer.(*raft.RequestPreVoteResponse)
	if !ok {
		return nil, fmt.Errorf("raft answered a RequestPreVote with %T", answer)
	}
	return encodeVoteReply(resp.Term, resp.Granted), nil
}

// deliverVote is deliver for a candidate's requests, which probation may withhold.
func (e *elections) deliverVote(ctx context.Context, from *raft.RequestVoteRequest, command any) (any, error) {
	if e.withholds(from.LastLogTerm, from.LastLogIndex) {
		return nil, ErrVotesWithheld
	}
	answer, err := e.local.deliver(ctx, raft.RPC{Command: command})
	if e.withholds(from.LastLogTerm, from.LastLogIndex) {
		return nil, ErrVotesWithheld
	}
	return answer, err
}

// winsPreVote reports whether a majority would vote for this replica in term. If a voter is beyond
// that term, raft moves on to the voter's.
func (e *elections) winsPreVote(ctx context.Context, r timedInstance, term uint64) bool {
	// A voter that does not respond must not delay the next attempt.
	ctx, cancel := context.WithTimeout(ctx, e.local.config.Timeouts.Election)
	defer cancel()
	voters, missing := e.local.otherVoters()
	args := &raft.RequestPreVoteRequest{Term: term, LastLogIndex: r.LastIndex(), LastLogTerm: uint64(e.local.config.Timeouts.LastTerm())}
	votes := make(chan raft.RequestPreVoteResponse, len(voters))
	for _, id := range voters {
		e.local.spawn(func() {
			var vote raft.RequestPreVoteResponse
			_ = e.requestPreVote(id, args, &vote) // an error grants nothing
			votes <- vote
		})
	}
	for left := len(voters); left > 0 && missing > 0; left-- {
		select {
		case <-ctx.Done():
			return false
		case vote := <-votes:
			if vote.Term > term {
				if vote.Term > r.CurrentTerm() {
					_ = e.cancelCandidacy(ctx, vote.Term) // the next timeout tries again
				}
				return false
			}
			if vote.Granted {
				missing--
			}
		}
	}
	return missing <= 0
}

// opaque wraps an error so that its text contains nothing that a peer wrote.
type opaque struct{ err error }

func (o opaque) Error() string {
	var remote *transport.RemoteError
	if errors.As(o.err, &remote) {
		return fmt.Sprintf("peer answered with error code %d", remote.Code)
	}
	return o.err.Error()
}

func (o opaque) Unwrap() error { return o.err }
