package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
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

// elections is a transport's part in electing leaders: its own campaigns, the handover of a leadership,
// and the votes that it asks for and grants (votes.go). It is safe for concurrent use.
type elections struct {
	local      *localReplica
	leadership *leadership

	currentLeader atomic.Pointer[raft.ServerID] // as raft last reported; empty for none
	lastLeader    atomic.Pointer[raft.ServerID] // the last that was not empty

	asking     atomic.Int32               // requests for votes in flight
	voteFilter atomic.Pointer[voteFilter] // nil unless on probation
	refusals   refusals

	tokenMu sync.Mutex
	token   handOverToken
}

// noteLeader records the leader that raft reports, which is empty for none.
func (e *elections) noteLeader(id *raft.ServerID) {
	e.currentLeader.Store(id)
	if *id != "" {
		e.lastLeader.Store(id)
	}
}

// Campaign makes this replica start an election now, without a pre-vote or a timeout
// (docs/internals/failover.md#forced-elections), by injecting raft's TimeoutNow. On a leader it
// does nothing and returns nil. A non-voter, or a replica whose votes are withheld, does not
// campaign. Campaign returns once the election has started, not once it is won.
//
// Raft may change its role after Campaign has checked it. A leader elected in that moment is
// deposed, which costs an election but no records.
func (g *Transport) Campaign(ctx context.Context) error {
	return g.elections.campaignIfAllowed(ctx)
}

// campaignIfAllowed implements Transport.Campaign.
func (e *elections) campaignIfAllowed(ctx context.Context) error {
	instance := e.local.instance()
	if instance == nil {
		return ErrNotStarted
	}
	if b := e.voteFilter.Load(); b != nil && !b.open {
		return ErrVotesWithheld
	}
	return e.campaign(ctx, instance)
}

// campaign is Campaign, also on probation.
func (e *elections) campaign(ctx context.Context, instance Instance) error {
	leader := e.currentLeader.Load() // before anything that takes time
	if role, member := e.local.suffrage(e.local.config.LocalID); !member || role != raft.Voter {
		return ErrNotVoter
	}
	if e.local.config.MayCampaign != nil && !e.local.config.MayCampaign() {
		return ErrVotesWithheld
	}
	if instance.State() == raft.Candidate {
		if leader != nil && *leader != "" && ctx.Err() == nil {
			// The new term deposes that leader, so the election must follow even if the caller gives up.
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(e.local.ctx, e.local.config.VoteTimeout)
			defer cancel()
		}
		term := instance.CurrentTerm() + 1
		if err := e.cancelCandidacy(ctx, term); err != nil {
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
	if err := e.inject(ctx, instance, leader); err != nil {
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
func (e *elections) inject(ctx context.Context, instance Instance, leader *raft.ServerID) error {
	answers := make(chan raft.RPCResponse, 1)
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}}
	rpc := raft.RPC{Command: request, RespChan: answers}
	term := instance.CurrentTerm()

	if err := e.local.acquire(ctx); err != nil {
		return err
	}
	defer e.local.release()

	for wait := busyPause; ; wait = min(2*wait, maxBusyPause) {
		if now := e.currentLeader.Load(); instance.CurrentTerm() != term || now != leader && now != nil && *now != "" {
			return ErrStaleTerm
		}
		if ctx.Err() != nil { // the caller has given up
			return ctx.Err()
		}
		select {
		case e.local.consumer <- rpc:
			select {
			case answer := <-answers:
				return answer.Error
			case <-e.local.ctx.Done():
				return ErrGroupClosed
			case <-ctx.Done():
				return ctx.Err()
			}
		default:
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-e.local.ctx.Done():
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
func (e *elections) cancelCandidacy(ctx context.Context, term uint64) error {
	request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}, Term: term}
	if _, err := e.local.deliver(ctx, raft.RPC{Command: request}); err != nil {
		return fmt.Errorf("end the election under way: %w", err)
	}
	return nil
}

// LastLeader returns the last leader that the instance followed or was, even if it knows none now.
// It is empty before the first.
func (g *Transport) LastLeader() raft.ServerID {
	if id := g.elections.lastLeader.Load(); id != nil {
		return *id
	}
	return ""
}
