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

// confirmer batches the rounds of Confirm. One round is in flight at a time, and all callers that
// arrived before it began share it.
type confirmer struct {
	local      *localReplica
	leadership *leadership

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
	return g.confirmer.confirm(ctx, term)
}

// confirm implements Transport.Confirm.
func (c *confirmer) confirm(ctx context.Context, term segment.Term) error {
	arrived := c.begun.Load()
	select {
	case c.slot <- struct{}{}:
		defer func() { <-c.slot }()
	case <-c.local.ctx.Done():
		return ErrGroupClosed
	case <-ctx.Done():
		return fmt.Errorf("%w: %s: %w", ErrUnconfirmed, c.local.config.Group, context.Cause(ctx))
	}
	if c.proved > arrived && c.term == uint64(term) {
		return nil // by a round that began after the call
	}
	round := c.begun.Add(1)
	if err := c.askVoters(ctx, uint64(term)); err != nil {
		return err
	}
	c.proved, c.term = round, uint64(term)
	return nil
}

// askVoters runs one round.
func (c *confirmer) askVoters(ctx context.Context, term uint64) error {
	if !c.local.leads(term) {
		return ErrNotLeading // lead would end the current term for one that has not begun
	}
	termCtx, err := c.leadership.lead(term)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(termCtx, func() { cancel(context.Cause(termCtx)) })()
	peers, missing := c.local.otherVoters()
	answers := make(chan bool, len(peers)) // buffered, so that no sender blocks
	if err := c.ask(ctx, peers, term, answers); err != nil {
		return err
	}
	for left := len(peers); missing > 0; left-- {
		if left < missing {
			return fmt.Errorf("%w: %s in term %d", ErrUnconfirmed, c.local.config.Group, term)
		}
		select {
		case yes := <-answers:
			if yes {
				missing--
			}
		case <-ctx.Done():
			return fmt.Errorf("%w: %s in term %d: %w", ErrUnconfirmed, c.local.config.Group, term, context.Cause(ctx))
		}
	}
	// This replica counts toward the majority only if it is still in term, which is checked after
	// the others have responded.
	_, err = c.leadership.lead(term)
	return err
}

// ask sends a heartbeat to each peer, and reports on the channel, once per peer, whether it was
// accepted.
func (c *confirmer) ask(ctx context.Context, peers []raft.ServerID, term uint64, answers chan<- bool) error {
	c.local.mu.Lock()
	defer c.local.mu.Unlock()
	if c.local.isClosed {
		return ErrGroupClosed
	}
	for _, id := range peers {
		c.local.work.Go(func() {
			accepted, err := c.askVoter(ctx, id, term)
			if err != nil {
				c.local.config.Logger.Debug("leadership not confirmed", "raft_group", c.local.config.Group.String(), "by", string(id), "err", err)
			}
			answers <- accepted
		})
	}
	return nil
}

// askVoter sends one heartbeat. The call's response belongs to this heartbeat, never to an earlier
// one.
func (c *confirmer) askVoter(ctx context.Context, id raft.ServerID, term uint64) (accepted bool, err error) {
	args := &raft.AppendEntriesRequest{RPCHeader: rpcHeader(c.local.config.LocalID), Term: term}
	reply, err := c.leadership.callWithTimeout(ctx, id, transport.MethodRaftAppend, encodeAppend(c.local.envelope(id), args, c.local.form(), nil))
	if err != nil {
		return false, err
	}
	var resp raft.AppendEntriesResponse
	if err := decodeAppendReply(reply, id, &resp); err != nil {
		return false, err
	}
	return resp.Success && resp.Term == term, nil
}
