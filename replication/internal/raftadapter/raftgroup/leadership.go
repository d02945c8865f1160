package raftgroup

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/segment"
)

// leadership is the sending side of a transport: the term in which this instance leads, and the other
// members as its followers. local.mu guards the fields that change.
type leadership struct {
	local *localReplica

	current   leaderTerm
	resigned  uint64 // the last term that Resign has ended
	followers map[raft.ServerID]*follower

	waiters int           // calls that wait for changed
	changed chan struct{} // closed and replaced to wake them

	notifier         commitNotifier
	deferrals        deferrals
	awaitingMajority bool // awaitMajority is running
}

// leaderTerm is the term in which raft is sending entries. Its context ends when the instance no
// longer leads in that term.
type leaderTerm struct {
	term   uint64
	ctx    context.Context
	cancel context.CancelCauseFunc
	stored uint64 // see EntriesStored
}

// init prepares a leadership that has no term yet.
func (l *leadership) init(local *localReplica) {
	l.local = local
	l.current = leaderTerm{ctx: local.ctx, cancel: func(error) {}}
	l.followers = make(map[raft.ServerID]*follower)
	l.changed = make(chan struct{})
	l.notifier = commitNotifier{local: local, leadership: l}
	l.deferrals = deferrals{local: local, leadership: l}
}

// isCurrentLocked reports whether term is the one in which raft is sending, and has not ended.
func (l *leadership) isCurrentLocked(term uint64) bool {
	return l.current.term == term && l.current.ctx.Err() == nil
}

// addWaiter counts a call that waits for changed, until removeWaiter.
func (l *leadership) addWaiter() {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	l.waiters++
}

// removeWaiter undoes addWaiter.
func (l *leadership) removeWaiter() {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	l.waiters--
}

// wakeLocked wakes the held calls.
func (l *leadership) wakeLocked() {
	if l.waiters > 0 {
		close(l.changed)
		l.changed = make(chan struct{})
	}
}

// follower returns the state for another replica. It fails once the transport is closed.
func (l *leadership) follower(id raft.ServerID) (*follower, error) {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	if l.local.isClosed {
		return nil, ErrGroupClosed
	}
	if f := l.followers[id]; f != nil {
		return f, nil
	}
	node, _, err := ParseServerID(id)
	if err != nil {
		return nil, err
	}
	f := &follower{local: l.local, leadership: l, id: id, node: node, link: l.local.config.Links.To(node)}
	l.followers[id] = f
	return f, nil
}

// lead returns the context for calls in a term in which this instance leads. A new term cancels the
// previous term's calls and forgets its acknowledgements.
func (l *leadership) lead(term uint64) (context.Context, error) {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	if l.local.isClosed {
		return nil, ErrGroupClosed
	}
	if term > l.current.term {
		l.endTermLocked()
		ctx, cancel := context.WithCancelCause(l.local.ctx)
		l.current = leaderTerm{term: term, ctx: ctx, cancel: cancel}
	}
	if term < l.current.term || term <= l.resigned || !l.local.leads(term) {
		return nil, ErrNotLeading
	}
	return l.current.ctx, nil
}

// endTermLocked cancels all calls of the leader term and forgets its acknowledgements.
func (l *leadership) endTermLocked() {
	l.current.cancel(ErrNotLeading)
	l.deferrals.endTermLocked()
	for _, f := range l.followers {
		f.endTermLocked()
	}
}

// recheck follows a change of the instance's role or members: calls of a term that it no longer leads
// end, and held calls continue or end. Extra calls are harmless. It does not block.
func (l *leadership) recheck() {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	if l.current.term > 0 && !l.local.leads(l.current.term) {
		l.endTermLocked()
	}
	l.wakeLocked()
}

// callWithTimeout makes a call that is useless when late: it takes at most what VoteTimeout
// says, and is never held.
func (l *leadership) callWithTimeout(ctx context.Context, id raft.ServerID, method transport.Method, body []byte) ([]byte, error) {
	f, err := l.follower(id)
	if err != nil {
		return nil, err
	}

	timeout := l.local.config.VoteTimeout
	if method == transport.MethodRaftVote {
		timeout = l.local.config.storedVoteTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := context.AfterFunc(l.local.ctx, cancel)
	defer stop()
	reply, err := l.local.config.Network.Call(ctx, f.node, transport.Control, method, body)
	if err != nil && l.local.ctx.Err() != nil {
		return nil, ErrGroupClosed
	}
	return reply, err
}

// peersChanged wakes the held calls after a node went up or down, and tells returning followers
// what was committed meanwhile.
func (l *leadership) peersChanged() {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	l.wakeLocked()
	for _, f := range l.followers {
		switch up := f.isUp(); {
		case !up:
			// An idle leader would not notice before the next heartbeat.
			f.progress.Leave()
		case f.progress.IsAway(): // it is back; a commit notice finds out what it has
			f.progress.ForgetCommit()
		}
		l.notifier.rearmLocked(f)
	}
	l.checkMajorityLocked()
}

// Disconnected takes a follower out of sync until it has caught up again. The transport itself
// misses a restart that is over before it has looked at the connection.
func (g *Transport) Disconnected(replica raft.ServerID) {
	g.leadership.disconnected(replica)
}

// disconnected implements Transport.Disconnected.
func (l *leadership) disconnected(replica raft.ServerID) {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	if f := l.followers[replica]; f != nil {
		f.progress.Leave()
		f.renotifyLocked()
	}
}

// groupUp records a replica's announcement that its instance has started. It ignores replicas that
// this transport never called.
func (l *leadership) groupUp(replica raft.ServerID) {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	if f := l.followers[replica]; f != nil {
		f.announced++
		f.unknown = false
		// A new instance knows neither the commit index nor the leader, whatever its predecessor
		// knew. A commit notice tells it both.
		f.renotifyLocked()
		l.wakeLocked()
	}
}

// campaigned records that a follower is running for election. If it loses, it is in a later term
// and no longer follows this leader, which a commit notice finds out.
func (l *leadership) campaigned(replica raft.ServerID) {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	if f := l.followers[replica]; f != nil {
		f.renotifyLocked()
	}
}

// Matches returns what the followers have acknowledged to this instance as the leader of term. It
// is empty if the instance does not lead in that term, and omits followers that have acknowledged
// nothing.
func (g *Transport) Matches(term segment.Term) map[raft.ServerID]progress.Match {
	return g.leadership.matches(term)
}

// matches implements Transport.Matches.
func (l *leadership) matches(term segment.Term) map[raft.ServerID]progress.Match {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	matches := make(map[raft.ServerID]progress.Match)
	if !l.isCurrentLocked(uint64(term)) || !l.local.leads(l.current.term) {
		return matches
	}
	for id, f := range l.followers {
		if f.progress.Match().Index > 0 {
			matches[id] = f.progress.Match()
		}
	}
	return matches
}

// AllInSync reports whether every replica that this transport has called is in sync. Unlike Matches
// it allocates nothing.
func (g *Transport) AllInSync(now time.Time) bool {
	return g.leadership.allInSync(now)
}

// allInSync implements Transport.AllInSync.
func (l *leadership) allInSync(now time.Time) bool {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	for _, f := range l.followers {
		if !f.progress.Match().InSyncForClients(now) {
			return false
		}
	}
	return true
}
