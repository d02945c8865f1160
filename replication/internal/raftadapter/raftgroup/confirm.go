package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// ErrUnconfirmed means that no majority has confirmed the leadership: the followers are
// unavailable, or know a later term. Test with errors.Is.
var ErrUnconfirmed = errors.New("no majority of the group confirms the leadership")

// confirming batches the rounds of Confirm. One round is in flight at a time, and all callers that
// arrived before it began share it.
type confirming struct {
	begun  atomic.Uint64 // rounds that have begun
	slot   chan struct{} // semaphore of 1, held during a round; guards what follows
	proved uint64        // the last round that a majority confirmed
	term   uint64        // the term of that round
}

// Confirm returns nil if this instance led in term at some moment after the call began: a majority
// of the voters, including this replica, has accepted a heartbeat of that term sent since then
// (ReadIndex, Raft thesis 6.4). So no later leader had committed anything when Confirm was called.
// That would have needed a majority of voters in the later term, and one of them would have
// rejected the heartbeat. Confirm waits until ctx ends, but fails at once if too many voters are
// unavailable or reject it.
//
// Raft's own VerifyLeader is not enough: it also counts a late response to a heartbeat that was
// sent before the call, and after a pause of this process all responses are late
// (docs/internals/failover.md#leader-confirmation).
func (g *Transport) Confirm(ctx context.Context, term segment.Term) error {
	arrived := g.confirming.begun.Load()
	select {
	case g.confirming.slot <- struct{}{}:
		defer func() { <-g.confirming.slot }()
	case <-g.ctx.Done():
		return ErrGroupClosed
	case <-ctx.Done():
		return fmt.Errorf("%w: %s: %w", ErrUnconfirmed, g.config.Group, context.Cause(ctx))
	}
	c := &g.confirming
	if c.proved > arrived && c.term == uint64(term) {
		return nil // by a round that began after the call
	}
	round := c.begun.Add(1)
	if err := g.askVoters(ctx, uint64(term)); err != nil {
		return err
	}
	c.proved, c.term = round, uint64(term)
	return nil
}

// askVoters runs one round.
func (g *Transport) askVoters(ctx context.Context, term uint64) error {
	if !g.leads(term) {
		return ErrNotLeading // lead would end the current term for one that has not begun
	}
	termCtx, err := g.lead(term)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(termCtx, func() { cancel(context.Cause(termCtx)) })()
	peers, missing := g.otherVoters()
	answers := make(chan bool, len(peers)) // buffered, so that no sender blocks
	if err := g.ask(ctx, peers, term, answers); err != nil {
		return err
	}
	for left := len(peers); missing > 0; left-- {
		if left < missing {
			return fmt.Errorf("%w: %s in term %d", ErrUnconfirmed, g.config.Group, term)
		}
		select {
		case yes := <-answers:
			if yes {
				missing--
			}
		case <-ctx.Done():
			return fmt.Errorf("%w: %s in term %d: %w", ErrUnconfirmed, g.config.Group, term, context.Cause(ctx))
		}
	}
	// This replica counts toward the majority only if it is still in term, which is checked after
	// the others have responded.
	_, err = g.lead(term)
	return err
}

// otherVoters returns the group's other voters, and how many of them form a majority with this
// replica.
func (g *Transport) otherVoters() (others []raft.ServerID, needed int) {
	instance := g.instance()
	if instance == nil {
		return nil, 1 // no voter is known, so there is no majority
	}
	count := 0
	for _, server := range instance.GetConfiguration().Configuration().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		if count++; server.ID != g.config.LocalID {
			others = append(others, server.ID)
		}
	}
	needed = count/2 + 1
	if len(others) < count {
		needed-- // this replica votes
	}
	return others, needed
}

// ask sends a heartbeat to each peer, and reports on the channel, once per peer, whether it was
// accepted.
func (g *Transport) ask(ctx context.Context, peers []raft.ServerID, term uint64, answers chan<- bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isClosed {
		return ErrGroupClosed
	}
	for _, id := range peers {
		g.work.Go(func() {
			accepted, err := g.askVoter(ctx, id, term)
			if err != nil {
				g.config.Logger.Debug("leadership not confirmed", "raft_group", g.config.Group.String(), "by", string(id), "err", err)
			}
			answers <- accepted
		})
	}
	return nil
}

// askVoter sends one heartbeat. The call's response belongs to this heartbeat, never to an earlier
// one.
func (g *Transport) askVoter(ctx context.Context, id raft.ServerID, term uint64) (accepted bool, err error) {
	args := &raft.AppendEntriesRequest{RPCHeader: rpcHeader(g.config.LocalID), Term: term}
	reply, err := g.callWithTimeout(ctx, id, transport.MethodRaftAppend, encodeAppend(g.envelope(id), args, g.form(), nil))
	if err != nil {
		return false, err
	}
	var resp raft.AppendEntriesResponse
	if err := decodeAppendReply(reply, id, &resp); err != nil {
		return false, err
	}
	return resp.Success && resp.Term == term, nil
}
