package transport

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// Errors of a campaign. Test with errors.Is.
var (
	// ErrNotVoter is a campaign of a replica without a vote: raft would depose the
	// leader for it, and then not elect it.
	ErrNotVoter = errors.New("the replica has no vote in its group")
	// ErrNotStarted is a campaign before Bind.
	ErrNotStarted = errors.New("the raft instance is not bound yet")
	// ErrStaleTerm is a request to campaign that an election overtook, or another one.
	ErrStaleTerm = errors.New("the request to campaign was overtaken")
)

// Campaign makes this replica stand for election now, without the pre-vote and without waiting for
// a time-out (docs/internals/failover.md#forced-elections): it injects raft's TimeoutNow. A leader
// stays what it is, and nil is returned; a replica without a vote, or one whose votes are withheld,
// does not campaign. It returns once raft has begun, not once it has won.
//
// The role is looked at before, and raft may change it in between; a leader that
// was elected in that moment is deposed, which costs an election and no record.
func (g *GroupTransport) Campaign(ctx context.Context) error {
	instance := g.instance()
	if instance == nil {
		return ErrNotStarted
	}
	if b := g.voteFilter.Load(); b != nil && !b.open {
		return ErrVotesWithheld
	}
	leader := g.leader.Load() // before whatever takes time
	if role, member := g.suffrage(g.config.LocalID); !member || role != raft.Voter {
		return ErrNotVoter
	}
	if instance.State() == raft.Candidate {
		term := instance.CurrentTerm() + 1
		if err := g.cancelCandidacy(ctx, term); err != nil {
			return err
		}
		// Raft may have been slow, and others not.
		if now := instance.CurrentTerm(); instance.State() == raft.Follower && now != term {
			return fmt.Errorf("%w: %d, this replica is in %d", ErrStaleTerm, term, now)
		}
	}
	if state := instance.State(); state == raft.Leader || state == raft.Candidate {
		return nil // a candidate began by itself
	}
	if err := g.inject(ctx, instance, leader); err != nil {
		return fmt.Errorf("campaign: %w", err)
	}
	return nil
}

// busyPause and maxBusyPause bound the pause between two looks whether raft takes a
// TimeoutNow.
const (
	busyPause    = time.Millisecond
	maxBusyPause = 16 * time.Millisecond
)

// inject gives raft a TimeoutNow, unless its term has changed since, or its leader. Where
// disks are slow, raft's main goroutine is busy for as long as a sync takes, and what came
// meanwhile waits in line: the first entries of a leader that the others have elected,
// say, and behind them this request, which would depose it, since raft asks nothing when
// it takes one. So it does not wait in line: it is handed over in a moment in which raft
// waits for something to do, and has done all that came before.
func (g *GroupTransport) inject(ctx context.Context, instance Instance, leader *raft.ServerID) error {
	answers := make(chan raft.RPCResponse, 1)
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}}
	rpc := raft.RPC{Command: request, RespChan: answers}
	term := instance.CurrentTerm()
	for wait := busyPause; ; wait = min(2*wait, maxBusyPause) {
		if now := g.leader.Load(); instance.CurrentTerm() != term || now != leader && now != nil && *now != "" {
			return ErrStaleTerm
		}
		if ctx.Err() != nil { // nobody waits for it any more
			return ctx.Err()
		}
		select {
		case g.consumer <- rpc:
			select {
			case answer := <-answers:
				return answer.Error
			case <-g.ctx.Done():
				return ErrGroupClosed
			case <-ctx.Done():
				return ctx.Err()
			}
		default:
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-g.ctx.Done():
			timer.Stop()
			return ErrGroupClosed
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		}
	}
}

// cancelCandidacy makes a candidate, which ignores TimeoutNow until its election has timed
// out, a follower in a term that nobody leads: an empty AppendEntries without
// sender, entries or commit index, which claims nothing and proves nothing.
func (g *GroupTransport) cancelCandidacy(ctx context.Context, term uint64) error {
	request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}, Term: term}
	if _, err := g.deliver(ctx, raft.RPC{Command: request}); err != nil {
		return fmt.Errorf("end the election under way: %w", err)
	}
	return nil
}

// WithholdVotes puts the group's votes on or off probation (docs/internals/repair.md#probation):
// while on, this replica neither gives nor asks for votes and pre-votes, and is not made to
// campaign. A group whose only voter it is elects it all the same, since it asks nobody.
func (g *GroupTransport) WithholdVotes(on bool) {
	if on {
		g.voteFilter.Store(&voteFilter{})
	} else {
		g.voteFilter.Store(nil)
	}
}

// VoteFrom lets a replica on probation take part in the election of a log that ends with
// an entry, or further on: it gives votes and pre-votes to no other candidate, and asks
// for them only while its own log ends there. WithholdVotes ends that.
func (g *GroupTransport) VoteFrom(term segment.Term, index segment.Index) {
	g.voteFilter.Store(&voteFilter{open: true, term: uint64(term), index: uint64(index)})
}

// voteFilter says for whom a replica on probation votes: for nobody, or, if it is open, for
// candidates whose logs end with an entry or further on.
type voteFilter struct {
	open        bool
	term, index uint64
}

// withholds reports whether votes for a candidate are withheld, given its last entry.
func (g *GroupTransport) withholds(term, index uint64) bool {
	b := g.voteFilter.Load()
	return b != nil && (!b.open || term < b.term || term == b.term && index < b.index)
}

// MayVote reports whether this replica has a vote in its group that is not withheld from
// everybody: only then may it campaign, and count where a majority must agree.
func (g *GroupTransport) MayVote() bool {
	role, _ := g.suffrage(g.config.LocalID)
	b := g.voteFilter.Load()
	return role == raft.Voter && (b == nil || b.open)
}

// LastLeader is the last leader that the instance has followed, or been, also when
// it knows of none any more; empty before the first.
func (g *GroupTransport) LastLeader() raft.ServerID {
	if id := g.led.Load(); id != nil {
		return *id
	}
	return ""
}

// TimeoutNow implements raft.Transport. It fails at once if the peer is down.
func (g *GroupTransport) TimeoutNow(id raft.ServerID, _ raft.ServerAddress, _ *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	var term segment.Term
	if instance := g.instance(); instance != nil {
		term = segment.Term(instance.CurrentTerm())
	}
	if err := g.RequestCampaign(context.Background(), id, term); err != nil {
		return err
	}
	resp.RPCHeader = rpcHeader(id)
	return nil
}

// handOverToken is the last mark that was given out.
type handOverToken struct {
	value  uint64 // random, never 0
	issued time.Time
}

// RequestCampaign asks another replica to campaign, see Campaign, which is how
// leadership is moved to it: raft's own transfer refuses every Apply for up to
// the election time-out. Nil says that it has begun, or that it leads already.
// Term is the one whose leadership is to end; a target that has seen a later one
// refuses, with CodeStaleRequest, because it would depose whoever was elected since.
//
// The target does not begin once half of the time until ctx ends has passed, at most
// half of VoteTimeout: the caller may go on as the leader when ctx ends, and what
// the network delays, or a slow sync, must not depose it then. The other half is for
// the votes.
//
// The two have no clock in common. So the replica first gives out a mark, and may
// begin for a while after it did, by its own clock; the caller has waited since
// before, by its own.
func (g *GroupTransport) RequestCampaign(ctx context.Context, target raft.ServerID, term segment.Term) error {
	ctx, cancel := context.WithTimeout(ctx, g.config.VoteTimeout)
	defer cancel()
	request := handOver{term: uint64(term)}
	token, err := g.callHandOver(ctx, target, request)
	var remote *RemoteError
	if errors.As(err, &remote) && remote.Code == CodeUnknownMethod { // an older broker
		_, err = g.callEvenIfClosed(ctx, target, MethodRaftTimeoutNow, encodeTimeoutNow(g.envelope(target), request.term))
	} else if err == nil {
		deadline, _ := ctx.Deadline()
		request.token, request.within = token, max(0, time.Until(deadline)/2)
		_, err = g.callHandOver(ctx, target, request)
	}
	if err != nil {
		return fmt.Errorf("ask %s to campaign: %w", target, err)
	}
	return nil
}

// callEvenIfClosed makes a call until ctx ends, also when the facade was silenced: that says nothing
// about a log, and a leader that cannot append any more has to find its successor.
func (g *GroupTransport) callEvenIfClosed(ctx context.Context, id raft.ServerID, method Method, body []byte) ([]byte, error) {
	node, _, err := ParseServerID(id)
	if err != nil {
		return nil, err
	}
	return g.config.Network.Call(ctx, node, Control, method, body)
}

// callHandOver makes one of RequestCampaign's two requests.
func (g *GroupTransport) callHandOver(ctx context.Context, target raft.ServerID, request handOver) (token uint64, err error) {
	reply, err := g.callEvenIfClosed(ctx, target, MethodRaftHandOver, encodeHandOver(g.envelope(target), request))
	if err != nil {
		return 0, err
	}
	return decodeHandOverReply(reply)
}

// receiveHandOver is a leader's request to campaign: it gets a mark, or names it.
func (g *GroupTransport) receiveHandOver(ctx context.Context, r *wireReader) ([]byte, error) {
	request, err := decodeHandOver(r)
	if err != nil {
		return nil, err
	}
	if request.token == 0 {
		return encodeHandOverReply(g.issueToken()), nil
	}
	given, ok := g.redeemToken(request.token)
	if !ok { // of an instance before this one, or another leader asked since
		return nil, fmt.Errorf("%w: mark %x", ErrStaleTerm, request.token)
	}
	if err := g.campaignFor(ctx, request.term, time.Until(given.Add(request.within))); err != nil {
		return nil, err
	}
	return encodeHandOverReply(request.token), nil
}

// issueToken makes a mark, which ends the last one.
func (g *GroupTransport) issueToken() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.token = handOverToken{value: rand.Uint64() | 1, issued: time.Now()}
	return g.token.value
}

// redeemToken says when a mark was given out, once.
func (g *GroupTransport) redeemToken(token uint64) (given time.Time, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.token.value != token {
		return time.Time{}, false
	}
	given, g.token = g.token.issued, handOverToken{}
	return given, true
}

// legacyCampaignWait is how long a broker that sends TimeoutNow waits for the election.
const legacyCampaignWait = 500 * time.Millisecond

// receiveTimeoutNow is the request of an older broker.
func (g *GroupTransport) receiveTimeoutNow(ctx context.Context, r *wireReader) ([]byte, error) {
	term, err := decodeTimeoutNow(r)
	if err != nil {
		return nil, err
	}
	if err := g.campaignFor(ctx, term, legacyCampaignWait); err != nil {
		return nil, err
	}
	return []byte{wireVersion}, nil
}

// campaignFor campaigns at the request of a leader in a term. One of an earlier term
// was overtaken by an election, whose leader it would depose.
func (g *GroupTransport) campaignFor(ctx context.Context, term uint64, within time.Duration) error {
	if instance := g.instance(); instance != nil && term < instance.CurrentTerm() {
		return fmt.Errorf("%w: %d, this replica is in %d", ErrStaleTerm, term, instance.CurrentTerm())
	}
	ctx, cancel := context.WithTimeout(ctx, min(within, g.config.VoteTimeout))
	defer cancel()
	return g.Campaign(ctx)
}
