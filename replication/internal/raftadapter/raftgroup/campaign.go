package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// Errors of a campaign. Test with errors.Is.
var (
	// ErrNotVoter rejects a campaign of a non-voter: raft would depose the leader for it, and then
	// not elect it.
	ErrNotVoter = errors.New("the replica has no vote in its group")
	// ErrNotStarted rejects a campaign before Bind.
	ErrNotStarted = errors.New("the raft instance is not bound yet")
	// ErrStaleTerm rejects a request to campaign that an election or a later request has overtaken.
	ErrStaleTerm = errors.New("the request to campaign was overtaken")
)

// Campaign makes this replica start an election now, without a pre-vote or a timeout
// (docs/internals/failover.md#forced-elections), by injecting raft's TimeoutNow. On a leader it
// does nothing and returns nil. A non-voter, or a replica whose votes are withheld, does not
// campaign. Campaign returns once the election has started, not once it is won.
//
// Raft may change its role after Campaign has checked it. A leader elected in that moment is
// deposed, which costs an election but no records.
func (g *Transport) Campaign(ctx context.Context) error {
	instance := g.instance()
	if instance == nil {
		return ErrNotStarted
	}
	if b := g.voteFilter.Load(); b != nil && !b.open {
		return ErrVotesWithheld
	}
	return g.campaign(ctx, instance)
}

// campaign is Campaign, also on probation.
func (g *Transport) campaign(ctx context.Context, instance Instance) error {
	leader := g.leader.Load() // before anything that takes time
	if role, member := g.suffrage(g.config.LocalID); !member || role != raft.Voter {
		return ErrNotVoter
	}
	if g.config.MayCampaign != nil && !g.config.MayCampaign() {
		return ErrVotesWithheld
	}
	if instance.State() == raft.Candidate {
		if leader != nil && *leader != "" && ctx.Err() == nil {
			// The new term deposes that leader, so the election must follow even if the caller gives up.
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(g.ctx, g.config.VoteTimeout)
			defer cancel()
		}
		term := instance.CurrentTerm() + 1
		if err := g.cancelCandidacy(ctx, term); err != nil {
			return err
		}
		// Raft may have been slow while other replicas moved on.
		if now := instance.CurrentTerm(); instance.State() == raft.Follower && now != term {
			return fmt.Errorf("%w: %d, this replica is in %d", ErrStaleTerm, term, now)
		}
	}
	if state := instance.State(); state == raft.Leader || state == raft.Candidate {
		return nil // a candidate has started by itself
	}
	if err := g.inject(ctx, instance, leader); err != nil {
		return fmt.Errorf("campaign: %w", err)
	}
	return nil
}

// busyPause and maxBusyPause bound the backoff between attempts to hand raft a TimeoutNow.
const (
	busyPause    = time.Millisecond
	maxBusyPause = 16 * time.Millisecond
)

// inject hands raft a TimeoutNow, unless its term or leader has changed. On a slow disk, raft's
// main goroutine is busy for a whole sync, and requests queue up meanwhile. The queue might hold
// the first entries of a newly elected leader, followed by this request, which would depose that
// leader, because raft obeys a TimeoutNow unconditionally. So inject does not queue: it hands the
// request over only when raft is idle and has processed everything earlier.
func (g *Transport) inject(ctx context.Context, instance Instance, leader *raft.ServerID) error {
	answers := make(chan raft.RPCResponse, 1)
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}}
	rpc := raft.RPC{Command: request, RespChan: answers}
	term := instance.CurrentTerm()

	if err := g.acquire(ctx); err != nil {
		return err
	}
	defer g.release()

	for wait := busyPause; ; wait = min(2*wait, maxBusyPause) {
		if now := g.leader.Load(); instance.CurrentTerm() != term || now != leader && now != nil && *now != "" {
			return ErrStaleTerm
		}
		if ctx.Err() != nil { // the caller has given up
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

// cancelCandidacy turns a candidate, which ignores TimeoutNow until its election times out, into a
// follower in a term without a leader. It uses an empty AppendEntries without sender, entries or
// commit index, which claims and proves nothing.
func (g *Transport) cancelCandidacy(ctx context.Context, term uint64) error {
	request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}, Term: term}
	if _, err := g.deliver(ctx, raft.RPC{Command: request}); err != nil {
		return fmt.Errorf("end the election under way: %w", err)
	}
	return nil
}

// WithholdVotes starts or ends probation (docs/internals/repair.md#probation). On probation, this
// replica neither grants nor requests votes and pre-votes, and cannot be made to campaign. If it is
// the only voter it is still elected, because it needs no other vote.
func (g *Transport) WithholdVotes(on bool) {
	if on {
		g.voteFilter.Store(&voteFilter{})
	} else {
		g.voteFilter.Store(nil)
	}
}

// VoteFrom lets a replica on probation take part in electing a log that reaches at least the given
// entry. It grants votes and pre-votes to no other candidate, and requests them only if its own log
// reaches that far. WithholdVotes ends this.
func (g *Transport) VoteFrom(term segment.Term, index segment.Index) {
	g.voteFilter.Store(&voteFilter{open: true, term: uint64(term), index: uint64(index)})
}

// voteFilter says for whom a replica on probation votes: for no candidate or, if open is set, for
// candidates whose logs reach at least the given entry.
type voteFilter struct {
	open        bool
	term, index uint64
}

// withholds reports whether votes for a candidate are withheld, given its last entry.
func (g *Transport) withholds(term, index uint64) bool {
	b := g.voteFilter.Load()
	return b != nil && (!b.open || term < b.term || term == b.term && index < b.index)
}

// MayVote reports whether this replica is a voter whose vote is not withheld from all candidates.
// Only then may it campaign, or count toward a majority.
func (g *Transport) MayVote() bool {
	role, _ := g.suffrage(g.config.LocalID)
	b := g.voteFilter.Load()
	return role == raft.Voter && (b == nil || b.open)
}

// LastLeader returns the last leader that the instance followed or was, even if it knows none now.
// It is empty before the first.
func (g *Transport) LastLeader() raft.ServerID {
	if id := g.led.Load(); id != nil {
		return *id
	}
	return ""
}

// TimeoutNow implements raft.Transport. It fails at once if the peer is down.
func (g *Transport) TimeoutNow(id raft.ServerID, _ raft.ServerAddress, _ *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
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

// handOverToken is the last token issued to a leader that wants to hand over.
type handOverToken struct {
	value  uint64 // random, never 0
	issued time.Time
}

// RequestCampaign asks another replica to campaign (see Campaign). That is how leadership is
// transferred, because raft's own transfer rejects every Apply for up to an election timeout. nil
// means that the target has started its election, or leads already. term is the term whose
// leadership should end. A target that has seen a later term rejects the request with
// CodeStaleRequest, because it would depose the leader elected since.
//
// The target does not start after half of the time until ctx ends, or half of VoteTimeout if that
// is less. The caller may resume as the leader when ctx ends, and a request delayed by the network
// or a slow sync must not depose it then. The other half is for the votes.
//
// The two share no clock. So the target first issues a token, and may start only for a limited time
// after that, by its own clock. The caller's wait, by its own clock, began before the token was
// issued.
func (g *Transport) RequestCampaign(ctx context.Context, target raft.ServerID, term segment.Term) error {
	ctx, cancel := context.WithTimeout(ctx, g.config.VoteTimeout)
	defer cancel()
	request := handOver{term: uint64(term)}
	token, err := g.callHandOver(ctx, target, request)
	var remote *transport.RemoteError
	if errors.As(err, &remote) && remote.Code == transport.CodeUnknownMethod { // an older broker
		_, err = g.callEvenIfClosed(ctx, target, transport.MethodRaftTimeoutNow, encodeTimeoutNow(g.envelope(target), request.term))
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

// callEvenIfClosed makes a call until ctx ends, even if the transport was silenced. The call says
// nothing about a log, and a leader that can no longer append must still find its successor.
func (g *Transport) callEvenIfClosed(ctx context.Context, id raft.ServerID, method transport.Method, body []byte) ([]byte, error) {
	node, _, err := ParseServerID(id)
	if err != nil {
		return nil, err
	}
	return g.config.Network.Call(ctx, node, transport.Control, method, body)
}

// callHandOver makes one of RequestCampaign's two requests.
func (g *Transport) callHandOver(ctx context.Context, target raft.ServerID, request handOver) (token uint64, err error) {
	reply, err := g.callEvenIfClosed(ctx, target, transport.MethodRaftHandOver, encodeHandOver(g.envelope(target), request))
	if err != nil {
		return 0, err
	}
	return decodeHandOverReply(reply)
}

// receiveHandOver handles a leader's request to campaign, which either asks for a token or redeems
// one.
func (g *Transport) receiveHandOver(ctx context.Context, r *wireReader) ([]byte, error) {
	request, err := decodeHandOver(r)
	if err != nil {
		return nil, err
	}
	if request.token == 0 {
		return encodeHandOverReply(g.issueToken()), nil
	}
	given, ok := g.redeemToken(request.token)
	if !ok { // issued by an earlier instance, or another leader has asked since
		return nil, fmt.Errorf("%w: mark %x", ErrStaleTerm, request.token)
	}
	if err := g.campaignFor(ctx, request.term, time.Until(given.Add(request.within))); err != nil {
		return nil, err
	}
	return encodeHandOverReply(request.token), nil
}

// issueToken returns a new token, which invalidates the previous one.
func (g *Transport) issueToken() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.token = handOverToken{value: rand.Uint64() | 1, issued: time.Now()}
	return g.token.value
}

// redeemToken returns when a token was issued. A token can be redeemed once.
func (g *Transport) redeemToken(token uint64) (given time.Time, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.token.value != token {
		return time.Time{}, false
	}
	given, g.token = g.token.issued, handOverToken{}
	return given, true
}

// legacyCampaignWait is how long an older broker, which sends TimeoutNow, waits for the election.
const legacyCampaignWait = 500 * time.Millisecond

// receiveTimeoutNow handles an older broker's request to campaign.
func (g *Transport) receiveTimeoutNow(ctx context.Context, r *wireReader) ([]byte, error) {
	term, err := decodeTimeoutNow(r)
	if err != nil {
		return nil, err
	}
	if err := g.campaignFor(ctx, term, legacyCampaignWait); err != nil {
		return nil, err
	}
	return []byte{wireVersion}, nil
}

// campaignFor campaigns at the request of the leader of a term. It rejects a request from an
// earlier term, which would depose the leader elected since.
func (g *Transport) campaignFor(ctx context.Context, term uint64, within time.Duration) error {
	if instance := g.instance(); instance != nil && term < instance.CurrentTerm() {
		return fmt.Errorf("%w: %d, this replica is in %d", ErrStaleTerm, term, instance.CurrentTerm())
	}
	ctx, cancel := context.WithTimeout(ctx, min(within, g.config.VoteTimeout))
	defer cancel()
	return g.Campaign(ctx)
}
