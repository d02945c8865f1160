package raftgroup

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// TimeoutNow implements raft.Transport. It fails at once if the peer is down.
func (g *Transport) TimeoutNow(id raft.ServerID, _ raft.ServerAddress, _ *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	var term segment.Term
	if instance := g.local.instance(); instance != nil {
		term = segment.Term(instance.CurrentTerm())
	}
	if err := g.elections.requestCampaign(context.Background(), id, term); err != nil {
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
	return g.elections.requestCampaign(ctx, target, term)
}

// requestCampaign implements Transport.RequestCampaign.
func (e *elections) requestCampaign(ctx context.Context, target raft.ServerID, term segment.Term) error {
	ctx, cancel := context.WithTimeout(ctx, e.local.config.VoteTimeout)
	defer cancel()

	request := handOver{term: uint64(term)}
	token, err := e.callHandOver(ctx, target, request)
	if err != nil {
		return fmt.Errorf("ask %s to campaign: %w", target, err)
	}

	deadline, _ := ctx.Deadline()
	request.token = token
	request.within = max(0, time.Until(deadline)/2)
	if _, err := e.callHandOver(ctx, target, request); err != nil {
		return fmt.Errorf("ask %s to campaign: %w", target, err)
	}
	return nil
}

// callHandOver makes one of RequestCampaign's two requests, even if the transport was silenced. The call
// says nothing about a log, and a leader that can no longer append must still find its successor.
func (e *elections) callHandOver(ctx context.Context, target raft.ServerID, request handOver) (token uint64, err error) {
	node, _, err := ParseServerID(target)
	if err != nil {
		return 0, err
	}

	body := encodeHandOver(e.local.envelope(target), request)
	reply, err := e.local.config.Network.Call(ctx, node, transport.Control, transport.MethodRaftHandOver, body)
	if err != nil {
		return 0, err
	}
	return decodeHandOverReply(reply)
}

// receiveHandOver handles a leader's request to campaign, which either asks for a token or redeems
// one.
func (e *elections) receiveHandOver(ctx context.Context, r *wireReader) ([]byte, error) {
	request, err := decodeHandOver(r)
	if err != nil {
		return nil, err
	}
	if request.token == 0 {
		return encodeHandOverReply(e.issueToken()), nil
	}
	given, ok := e.redeemToken(request.token)
	if !ok { // issued by an earlier instance, or another leader has asked since
		return nil, fmt.Errorf("%w: mark %x", ErrStaleTerm, request.token)
	}
	if err := e.campaignFor(ctx, request.term, time.Until(given.Add(request.within))); err != nil {
		return nil, err
	}
	return encodeHandOverReply(request.token), nil
}

// issueToken returns a new token, which invalidates the previous one.
func (e *elections) issueToken() uint64 {
	e.tokenMu.Lock()
	defer e.tokenMu.Unlock()
	e.token = handOverToken{value: rand.Uint64() | 1, issued: time.Now()}
	return e.token.value
}

// redeemToken returns when a token was issued. A token can be redeemed once.
func (e *elections) redeemToken(token uint64) (given time.Time, ok bool) {
	e.tokenMu.Lock()
	defer e.tokenMu.Unlock()
	if e.token.value != token {
		return time.Time{}, false
	}
	given, e.token = e.token.issued, handOverToken{}
	return given, true
}

// campaignFor campaigns at the request of the leader of a term. It rejects a request from an
// earlier term, which would depose the leader elected since.
func (e *elections) campaignFor(ctx context.Context, term uint64, within time.Duration) error {
	if instance := e.local.instance(); instance != nil && term < instance.CurrentTerm() {
		return fmt.Errorf("%w: %d, this replica is in %d", ErrStaleTerm, term, instance.CurrentTerm())
	}
	ctx, cancel := context.WithTimeout(ctx, min(within, e.local.config.VoteTimeout))
	defer cancel()
	return e.campaignIfAllowed(ctx)
}
