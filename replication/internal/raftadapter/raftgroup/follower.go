package raftgroup

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// follower is the leader's side towards one other member of the group. It sends that member's requests,
// and reports the responses to its progress. It outlives terms. local.mu guards the fields that change.
type follower struct {
	local      *localReplica
	leadership *leadership
	id         raft.ServerID
	node       metadata.NodeID
	link       *pipeline.Link // to that node

	// These belong to the current term.
	progress progress.Progress
	window   *pipeline.Window // the requests in flight on a long link, or nil
	need     followerNeed

	announced uint64 // number of its GroupUp announcements
	unknown   bool   // its node has since responded that it has no such replica
	appending int    // AppendEntries in flight to it, not counting heartbeats
	pipelined int    // pipelined requests in flight to it, also those of earlier windows

	notifying      bool         // a commit notice is in flight to it
	noticesLost    atomic.Int32 // consecutive commit notices that were lost
	expeditedUntil time.Time    // see Expedite

	beat    *heartbeat   // of the last leader term; only visit uses the field
	resting atomic.Int32 // raft's calls that wait in respondForIdle

	sentAt    time.Time    // when the request with entries that raft waits for began, or zero
	sentBytes atomic.Int64 // of raft's last such request
	slow      *time.Timer  // see watchLocked
}

// isUp reports whether the follower's node can be called now.
func (f *follower) isUp() bool { return f.local.config.Network.Up(f.node) }

// endTermLocked forgets what the follower has acknowledged.
func (f *follower) endTermLocked() {
	f.progress = progress.Progress{}
	f.window = nil
	f.need = followerNeeded
}

// mark tells the progress that a request is about to be sent.
func (f *follower) mark() {
	instance := f.local.instance()
	if instance == nil {
		return
	}
	now := time.Now()
	last := instance.LastIndex()

	f.local.mu.Lock()
	defer f.local.mu.Unlock()
	f.progress.Send(segment.Index(last), now)
}

// acknowledge records what a response proves: a follower that accepts a request has its entries and
// the one before them. Responses from another term prove nothing, and a heartbeat proves nothing
// about a log; see noteContact.
func (f *follower) acknowledge(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	index, term := lastEntry(args)
	switch {
	case rejectsPrevEntry(args, resp):
		f.noteMissingEntry(args)
	case !resp.Success || resp.Term != args.Term || index == 0:
		f.noteContact(args.Term, resp)
	default:
		f.advance(args.Term, index, term, args.LeaderCommitIndex)
	}
}

// noteMissingEntry records that the follower lacks the entry before those of a request.
func (f *follower) noteMissingEntry(args *raft.AppendEntriesRequest) {
	f.update(args.Term, func(now time.Time) {
		f.unknown = false

		lost := f.progress.RejectEntry(segment.Index(args.PrevLogEntry), now)
		if lost {
			f.dropWindowLocked()
		}
	})
}

// noteContact records a response that says nothing about a log, such as a heartbeat's. A follower
// that was fully caught up and has not restarted is still caught up, so it stays in sync without
// further requests.
func (f *follower) noteContact(term uint64, resp *raft.AppendEntriesResponse) {
	f.update(term, func(now time.Time) {
		if !resp.Success || resp.Term != term {
			f.progress.RejectLeader()
			if resp.Term > term && f.local.isMember(f.id) {
				f.leadership.stepDownLocked(term, "a follower is in a later one")
			}
			return
		}

		f.unknown = false
		f.progress.AcceptLeader(now)

		instance := f.local.instance()
		switch {
		case f.progress.IsAway(): // it is back; a commit notice finds out what it has
			f.renotifyLocked()
		case instance != nil && !f.progress.LacksCommit(segment.Index(instance.CommitIndex())):
			f.progress.CompareWithLeader(segment.Index(instance.LastIndex()), now)
		}
	})
}

// advance records that the follower has the log up to an entry, and has heard a commit index.
func (f *follower) advance(leaderTerm, index, term, commit uint64) {
	f.update(leaderTerm, func(now time.Time) { f.advanceLocked(now, index, term, commit) })
}

// advanceLocked is advance within update.
func (f *follower) advanceLocked(now time.Time, index, term, commit uint64) {
	f.unknown = false

	// A response may have waited for the leader's sync while its sender died.
	if f.progress.IsAway() && f.isUp() {
		f.progress.Return()
	}

	proved := progress.Acknowledgement{Index: segment.Index(index), Term: segment.Term(term), Commit: segment.Index(commit)}
	f.progress.Acknowledge(proved, now)
	if instance := f.local.instance(); instance != nil {
		f.progress.CompareWithLeader(segment.Index(instance.LastIndex()), now)
	}
}

// update runs change under the lock unless the term has ended. It calls OnInSync if that brings the
// follower in sync.
func (f *follower) update(leaderTerm uint64, change func(now time.Time)) {
	f.local.mu.Lock()
	if !f.leadership.isCurrentLocked(leaderTerm) {
		f.local.mu.Unlock()
		return
	}

	now := time.Now()
	before := f.progress.Match().InSyncForClients(now)
	change(now)
	after := f.progress.Match().InSyncForClients(now)
	f.local.mu.Unlock()

	if after && !before && f.local.config.OnInSync != nil {
		f.local.config.OnInSync()
	}
}

// missed records that the follower was unavailable. Its node may be up and report that it has no such
// replica.
func (f *follower) missed(why holdReason) {
	f.local.mu.Lock()
	defer f.local.mu.Unlock()

	f.progress.Leave()
	f.unknown = why.unknown && !why.full
	f.leadership.checkMajorityLocked()
}

// renotifyLocked has a commit notice sent to a follower that may have lost what it knew.
func (f *follower) renotifyLocked() {
	f.progress.ForgetCommit()
	f.leadership.notifier.rearmLocked(f)
}
