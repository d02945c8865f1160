package raftgroup

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's timers would wake several goroutines of each group every few seconds, to find that nothing
// has happened. With Config.Timeouts they are off. Heartbeats visits each group once per period
// instead, and the transport does what raft would have done when a timeout expires. The argument is
// in docs/internals/transport.md#idle-groups.

// groupClock is the state of a transport that keeps time for raft.
type groupClock struct {
	// restarted is when the timeout last began anew, as time since Heartbeats.begun.
	restarted atomic.Int64
	watching  atomic.Bool // awaitTimeout is running
	last      atomic.Pointer[knownHeartbeat]
}

// timedInstance is an Instance whose time a transport can keep.
type timedInstance interface {
	Instance
	Leader() raft.ServerAddress
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
	LastContact() time.Time
}

// timed returns the raft instance if the transport keeps its time, and otherwise nil.
func (g *Transport) timed() timedInstance {
	if g.config.Timeouts == nil {
		return nil
	}
	r, _ := g.instance().(timedInstance)
	return r
}

// restartTimeout gives the instance a whole timeout from now on.
func (g *Transport) restartTimeout() {
	if g.config.Timeouts != nil {
		g.clock.restarted.Store(int64(time.Since(g.config.Heartbeats.begun)))
	}
}

// visit adds a leader's heartbeats to out, suspends an idle follower, and watches a timeout that may
// expire before the next visit. It does not block.
func (g *Transport) visit(now time.Time, out heartbeatsByNode) {
	r, next := g.timed(), now.Add(g.config.Heartbeats.period)
	if term := r.CurrentTerm(); g.leads(term) {
		g.addHeartbeats(r, term, now, out)
	} else {
		g.suspendIfIdle()
	}
	if g.deadline(r, 0).Before(next) && g.clock.watching.CompareAndSwap(false, true) {
		g.spawn(func() { g.awaitTimeout(r) })
	}
}

// spawn runs f in a goroutine that Close joins, unless the transport is closed.
func (g *Transport) spawn(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.isClosed {
		g.work.Go(f)
	}
}

// deadline returns when the timeout of the instance's role expires. Except for a leader, that is
// longer by the fraction jitter, so that the replicas do not campaign together.
func (g *Transport) deadline(r timedInstance, jitter float64) time.Time {
	h, state := g.config.Heartbeats, r.State()
	since, timeout := h.begun.Add(time.Duration(g.clock.restarted.Load())), h.timeout
	if state == raft.Leader {
		return later(since, g.majorityContact(r)).Add(g.config.Timeouts.Lease)
	}
	if state == raft.Candidate {
		timeout = g.config.Timeouts.Election
	}
	return later(since, r.LastContact()).Add(timeout + time.Duration(jitter*float64(timeout)))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// majorityContact returns the latest time since which a majority has responded to this leader.
func (g *Transport) majorityContact(r timedInstance) time.Time {
	contacts := make([]time.Time, 0, 8)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, server := range r.GetConfiguration().Configuration().Servers {
		switch p := g.replicas[server.ID]; {
		case server.Suffrage != raft.Voter:
		case server.ID == g.config.LocalID:
			contacts = append(contacts, time.Now())
		case p == nil:
			contacts = append(contacts, time.Time{})
		default:
			contacts = append(contacts, p.progress.accepted)
		}
	}
	if len(contacts) == 0 {
		return time.Time{}
	}
	slices.SortFunc(contacts, time.Time.Compare)
	return contacts[(len(contacts)-1)/2]
}

// awaitTimeout acts when the deadline has passed. It returns if a later visit comes soon enough.
func (g *Transport) awaitTimeout(r timedInstance) {
	defer g.clock.watching.Store(false)
	period, jitter := g.config.Heartbeats.period, rand.Float64()
	for time.Until(g.deadline(r, 0)) < period {
		term := r.CurrentTerm() // before the deadline, which a later term has moved
		wait := time.Until(g.deadline(r, jitter))
		if wait <= 0 {
			g.timeOut(r, term)
			return
		}
		select {
		case <-time.After(min(wait, period)):
		case <-g.ctx.Done():
			return
		}
	}
}

// timeOut makes a leader step down. Any other replica forgets its leader, so that it grants votes,
// and campaigns if a majority would elect it.
func (g *Transport) timeOut(r timedInstance, term uint64) {
	leads := r.State() == raft.Leader
	if !leads && g.inbound.Load() > 0 {
		return // raft may be waiting for the disk, with the leader's requests in its queue
	}
	ctx, cancel := context.WithTimeout(g.ctx, g.config.VoteTimeout)
	defer cancel()
	g.config.Logger.Debug("a timeout has expired", "raft_group", g.config.Group.String(), "term", term, "leads", leads)
	// In the current term this request only ends a leadership, or the knowledge of one.
	if r.Leader() != "" && g.cancelCandidacy(ctx, term) != nil || leads {
		return
	}
	g.restartTimeout()
	if role, _ := g.suffrage(g.config.LocalID); role != raft.Voter {
		return
	}
	if g.winsPreVote(ctx, r, term+1) && r.CurrentTerm() == term && r.Leader() == "" {
		_ = g.campaign(ctx, r) // the next timeout tries again
	}
}

// winsPreVote reports whether a majority would vote for this replica in term. If a voter is beyond
// that term, raft moves on to the voter's.
func (g *Transport) winsPreVote(ctx context.Context, r timedInstance, term uint64) bool {
	// A voter that does not respond must not delay the next attempt.
	ctx, cancel := context.WithTimeout(ctx, g.config.Timeouts.Election)
	defer cancel()
	voters, missing := g.otherVoters()
	args := &raft.RequestPreVoteRequest{Term: term, LastLogIndex: r.LastIndex(), LastLogTerm: uint64(g.config.Timeouts.LastTerm())}
	votes := make(chan raft.RequestPreVoteResponse, len(voters))
	for _, id := range voters {
		g.spawn(func() {
			var vote raft.RequestPreVoteResponse
			_ = g.RequestPreVote(id, "", args, &vote) // an error grants nothing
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
					_ = g.cancelCandidacy(ctx, vote.Term) // the next timeout tries again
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
