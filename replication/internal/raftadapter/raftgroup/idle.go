package raftgroup

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
)

// After each CommitTimeout raft sends every follower an AppendEntries, even if nothing has
// happened. That is useful: it retries whatever failed before, exposes a follower that lost what it
// acknowledged, and tells a deposed leader. But with thousands of idle groups it would be most of a
// node's work.
//
// So the request is sent only if the follower has something to learn. A follower that holds the
// leader's last entry, knows that it is committed, and accepts heartbeats would repeat its last
// response, so raft is given that response locally. Anything that changes this (a rejected
// heartbeat, a replica that is gone or has restarted, a lost connection) causes the next request to
// be sent.
//
// Raft counts the response as contact with the follower. Where raft keeps its own time, it renews
// the leader's lease from it. A partitioned leader would keep leading for as much longer as the real
// last contact is old, so that time must be short: timing.StandIn.

// respondForIdle responds locally to an AppendEntries from which the follower would learn nothing,
// and reports whether it did. If the transport keeps raft's time, the response waits until that
// changes, so that raft does not ask again and again.
func (g *Transport) respondForIdle(p *replica, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	if g.config.Heartbeats == nil || len(args.Entries) > 0 || g.config.Network.Silence(p.node) > timing.StandIn ||
		!g.isIdle(p, args.Term, args.PrevLogEntry, args.LeaderCommitIndex, time.Now()) {
		return false
	}
	// Visits take the place of raft's checks only if they are as frequent.
	if t := g.config.Timeouts; t != nil && t.Commit >= g.config.Heartbeats.period && g.isMember(p.id) {
		wake := t.After(args.PrevLogEntry)
		if ctx, err := g.lead(args.Term); err == nil && wake != nil {
			args.Entries = nil // raft has allocated room for a whole request
			p.resting.Add(1)
			select {
			case <-wake:
			case <-ctx.Done():
			}
			p.resting.Add(-1)
		}
	}
	*resp = raft.AppendEntriesResponse{RPCHeader: rpcHeader(p.id), Term: args.Term, LastLog: args.PrevLogEntry, Success: true}
	return true
}

// isIdle reports whether a follower accepts the heartbeats of term, and knows last and commit.
func (g *Transport) isIdle(p *replica, term, last, commit uint64, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.leading.term == term && g.leading.ctx.Err() == nil && p.progress.knows(last, commit) &&
		now.Sub(p.progress.accepted) <= g.config.Heartbeats.interval
}

// knows reports whether the follower was reachable at the last request, has acknowledged last as
// its last entry, and knows the commit index up to there. A restarted follower knows nothing; see
// groupUp.
func (pr *progress) knows(last, commit uint64) bool {
	return !pr.match.Away && uint64(pr.match.Index) == last && pr.commit >= min(commit, last)
}

// noteContact records a response that says nothing about a log, such as a heartbeat's. A follower
// that was fully caught up and has not restarted is still caught up, so it stays in sync without
// further requests.
func (g *Transport) noteContact(p *replica, term uint64, resp *raft.AppendEntriesResponse) {
	g.update(p, term, func(pr *progress, now time.Time) {
		if !resp.Success || resp.Term != term {
			pr.accepted = time.Time{}
			if resp.Term > term && g.isMember(p.id) {
				g.stepDownLocked(term, "a follower is in a later one")
			}
			return
		}
		pr.accepted, p.unknown = now, false
		instance := g.instance()
		switch {
		case pr.match.Away: // it is back; a commit notice finds out what it has
			pr.commit = 0
			g.rearmLocked(p)
		case instance != nil && pr.knows(uint64(pr.match.Index), instance.CommitIndex()):
			g.noteCaughtUpLocked(pr, now)
		}
	})
}

// AllInSync reports whether every replica that this transport has called is in sync. Unlike Matches
// it allocates nothing.
func (g *Transport) AllInSync(now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.replicas {
		if !p.progress.match.InSync(now) {
			return false
		}
	}
	return true
}
