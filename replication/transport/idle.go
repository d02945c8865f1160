package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// After each CommitTimeout raft asks every follower again, also where nothing has happened
// since. That is worth having: whatever went wrong before is tried again then, a follower
// that lost what it had acknowledged is found out, and a leader that was replaced hears of
// it. But with thousands of groups that nobody writes to it would be what a node does most.
//
// So a follower is asked only if it has something to learn. One that holds the leader's last
// entry, has heard that it is committed and accepts the heartbeats would say what it said the
// last time, and raft gets that answer here. Whatever changes that, a refused heartbeat, a
// replica that is gone or has started again, a connection that was lost, has the next
// question sent.
//
// Raft takes the answer for a contact with the follower, and counts the leader's lease from
// it. A leader that was cut off would lead for longer by the time since the follower was
// heard in truth, so that must be short: maxSilence.

// maxSilence is for how long nothing may have come from a node for which an answer is given:
// five pings.
const maxSilence = 5 * pingInterval

// respondForIdle answers an AppendEntries for a follower that has nothing to learn from it, and
// reports whether it did.
func (g *GroupTransport) respondForIdle(p *replica, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	if g.config.Heartbeats == nil || len(args.Entries) > 0 || g.config.Network.Silence(p.node) > maxSilence {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	pr := &p.progress
	if g.leading.term != args.Term || g.leading.ctx.Err() != nil || !pr.knows(args.PrevLogEntry, args.LeaderCommitIndex) ||
		time.Since(pr.accepted) > g.config.Heartbeats.interval {
		return false
	}
	*resp = raft.AppendEntriesResponse{RPCHeader: rpcHeader(p.id), Term: args.Term, LastLog: args.PrevLogEntry, Success: true}
	return true
}

// knows reports whether the follower was there when it was last asked, has acknowledged an
// entry as its last, and has heard up to there what is committed. One that has started again
// has heard nothing, see groupUp.
func (pr *progress) knows(last, commit uint64) bool {
	return !pr.match.Away && uint64(pr.match.Index) == last && pr.commit >= min(commit, last)
}

// noteContact takes an answer that says nothing about a log, a heartbeat's. But a follower
// that lacked nothing, and has not started again since, still lacks nothing: it stays in
// sync without being asked.
func (g *GroupTransport) noteContact(p *replica, term uint64, resp *raft.AppendEntriesResponse) {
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
		case pr.match.Away: // it is back, and a nudge tells with what
			pr.commit = 0
			g.rearmLocked(p)
		case instance != nil && pr.knows(uint64(pr.match.Index), instance.CommitIndex()):
			g.noteCaughtUpLocked(pr, now)
		}
	})
}
