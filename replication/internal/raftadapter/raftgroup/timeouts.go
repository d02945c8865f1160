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

// timekeeper keeps raft's timeouts in its place. It is safe for concurrent use.
type timekeeper struct {
	local      *localReplica
	leadership *leadership
	elections  *elections

	// restarted is when the timeout last began anew, as time since Heartbeats.begun.
	restarted atomic.Int64
	watching  atomic.Bool // awaitTimeout is running
}

// timedInstance is an Instance whose time a transport can keep.
type timedInstance interface {
	Instance
	Leader() raft.ServerAddress
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
	LastContact() time.Time
}

// restartTimeout gives the instance a whole timeout from now on.
func (k *timekeeper) restartTimeout() {
	if k.local.config.Timeouts != nil {
		k.restarted.Store(int64(time.Since(k.local.config.Heartbeats.begun)))
	}
}

// visit adds a leader's heartbeats to out, suspends an idle follower, and watches a timeout that may
// expire before the next visit. It does not block.
func (k *timekeeper) visit(now time.Time, out heartbeatsByNode) {
	r := k.local.timed()
	if term := r.CurrentTerm(); k.local.leads(term) {
		k.leadership.addHeartbeats(r, term, now, out)
	} else {
		k.suspendIfIdle()
	}

	nextVisit := now.Add(k.local.config.Heartbeats.period)
	if k.deadline(r, 0).Before(nextVisit) && k.watching.CompareAndSwap(false, true) {
		k.local.spawn(func() { k.awaitTimeout(r) })
	}
}

// deadline returns when the timeout of the instance's role expires. Except for a leader, that is
// longer by the fraction jitter, so that the replicas do not campaign together.
func (k *timekeeper) deadline(r timedInstance, jitter float64) time.Time {
	h := k.local.config.Heartbeats
	state := r.State()
	since := h.begun.Add(time.Duration(k.restarted.Load()))
	if state == raft.Leader {
		return later(since, k.leadership.majorityContact(r)).Add(k.local.config.Timeouts.Lease)
	}

	timeout := h.timeout
	if state == raft.Candidate {
		timeout = k.local.config.Timeouts.Election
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
func (l *leadership) majorityContact(r timedInstance) time.Time {
	contacts := make([]time.Time, 0, 8)
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	for _, server := range r.GetConfiguration().Configuration().Servers {
		switch f := l.followers[server.ID]; {
		case server.Suffrage != raft.Voter:
		case server.ID == l.local.config.LocalID:
			contacts = append(contacts, time.Now())
		case f == nil:
			contacts = append(contacts, time.Time{})
		default:
			contacts = append(contacts, f.progress.Contact())
		}
	}
	if len(contacts) == 0 {
		return time.Time{}
	}
	slices.SortFunc(contacts, time.Time.Compare)
	return contacts[(len(contacts)-1)/2]
}

// awaitTimeout acts when the deadline has passed. It returns if a later visit comes soon enough.
func (k *timekeeper) awaitTimeout(r timedInstance) {
	defer k.watching.Store(false)

	period := k.local.config.Heartbeats.period
	jitter := rand.Float64()
	for time.Until(k.deadline(r, 0)) < period {
		term := r.CurrentTerm() // before the deadline, which a later term has moved
		wait := time.Until(k.deadline(r, jitter))
		if wait <= 0 {
			k.timeOut(r, term)
			return
		}
		select {
		case <-time.After(min(wait, period)):
		case <-k.local.ctx.Done():
			return
		}
	}
}

// timeOut makes a leader step down. Any other replica forgets its leader, so that it grants votes,
// and campaigns if a majority would elect it.
func (k *timekeeper) timeOut(r timedInstance, term uint64) {
	leads := r.State() == raft.Leader
	if !leads && k.local.inbound.Load() > 0 {
		return // raft may be waiting for the disk, with the leader's requests in its queue
	}
	ctx, cancel := context.WithTimeout(k.local.ctx, k.local.config.VoteTimeout)
	defer cancel()
	k.local.config.Logger.Debug("a timeout has expired", "raft_group", k.local.config.Group.String(), "term", term, "leads", leads)
	// In the current term this request only ends a leadership, or the knowledge of one.
	if r.Leader() != "" && k.elections.cancelCandidacy(ctx, term) != nil || leads {
		return
	}
	k.restartTimeout()
	if role, _ := k.local.suffrage(k.local.config.LocalID); role != raft.Voter {
		return
	}
	if k.elections.winsPreVote(ctx, r, term+1) && r.CurrentTerm() == term && r.Leader() == "" {
		_ = k.elections.campaign(ctx, r) // the next timeout tries again
	}
}
