package raftgroup

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/segment"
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
func (f *follower) respondForIdle(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	if f.local.config.Heartbeats == nil || len(args.Entries) > 0 || f.local.config.Network.Silence(f.node) > timing.StandIn ||
		!f.isIdle(args.Term, args.PrevLogEntry, args.LeaderCommitIndex, time.Now()) {
		return false
	}
	// Visits take the place of raft's checks only if they are as frequent.
	if t := f.local.config.Timeouts; t != nil && t.Commit >= f.local.config.Heartbeats.period && f.local.isMember(f.id) {
		wake := t.After(args.PrevLogEntry)
		if ctx, err := f.leadership.lead(args.Term); err == nil && wake != nil {
			args.Entries = nil // raft has allocated room for a whole request
			f.resting.Add(1)
			select {
			case <-wake:
			case <-ctx.Done():
			}
			f.resting.Add(-1)
		}
	}
	*resp = raft.AppendEntriesResponse{RPCHeader: rpcHeader(f.id), Term: args.Term, LastLog: args.PrevLogEntry, Success: true}
	return true
}

// isIdle reports whether a follower accepts the heartbeats of term, and knows last and commit.
func (f *follower) isIdle(term, last, commit uint64, now time.Time) bool {
	f.local.mu.Lock()
	defer f.local.mu.Unlock()
	return f.leadership.isCurrentLocked(term) &&
		f.progress.InSyncForIdling(segment.Index(commit), segment.Index(last)) &&
		now.Sub(f.progress.Contact()) <= f.local.config.Heartbeats.interval
}
