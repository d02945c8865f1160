package raftgroup

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/notices"
	"github.com/millrace/millrace/segment"
)

// commitNotifier schedules the next round of commit notices. local.mu guards it.
type commitNotifier struct {
	local      *localReplica
	leadership *leadership

	notices.Pacer
	timer *time.Timer
	armed bool // the timer runs, and holds local.work
	// expedites is false if no follower is expedited.
	expedites bool
}

// stopLocked ends the timer; a round that has begun ends by itself.
func (n *commitNotifier) stopLocked() {
	if n.armed && n.timer.Stop() {
		n.armed = false
		n.local.work.Done()
	}
}

// CommitMoved reports that this instance's commit index may have moved. Raft would tell idle
// followers only after CommitTimeout, which is set long to keep idle groups cheap. CommitMoved is
// cheap, does not block, and does nothing on a follower.
func (g *Transport) CommitMoved() {
	g.leadership.notifier.commitMoved()
}

// commitMoved implements Transport.CommitMoved.
func (n *commitNotifier) commitMoved() {
	if instance := n.local.instance(); instance == nil || instance.State() != raft.Leader {
		return
	}
	n.local.mu.Lock()
	defer n.local.mu.Unlock()
	n.notifyExpeditedLocked()
	if n.armed && n.Quiet() > 0 && n.timer.Stop() {
		n.timer.Reset(n.Quiet())
	}
	n.armLocked()
}

// armLocked starts the timer of a round, unless it runs.
func (n *commitNotifier) armLocked() {
	if n.local.isClosed || n.armed {
		return
	}
	n.armed = true
	n.local.work.Add(1)
	delay := notices.Delay
	if n.local.config.Source != nil { // never pace the metadata group: clients wait for its followers
		delay = n.Next(time.Now(), n.local.config.Heartbeats.noticeBudget())
	}
	n.timer = time.AfterFunc(delay, n.notifyRound)
}

// notifyRound sends the commit index to every follower that lacks it and has no AppendEntries in
// flight.
func (n *commitNotifier) notifyRound() {
	defer n.local.work.Done()
	n.local.mu.Lock()
	defer n.local.mu.Unlock()
	n.armed = false // before the commit index is read, so that a later move rearms
	for _, f := range n.leadership.followers {
		f.notifyLocked()
	}
}

// notifyLocked sends a follower a commit notice if it needs one.
func (f *follower) notifyLocked() {
	// The order matters: read the commit index, then the role, then the term. Read after the term,
	// the commit index could be one that this instance learned as a follower of a later leader.
	// Sent in the old term, it would make a follower that is still in that term apply a suffix that
	// the later leader has truncated.
	instance := f.local.instance()
	commit := instance.CommitIndex()
	if instance.State() != raft.Leader {
		return
	}
	term := instance.CurrentTerm()

	if f.local.isClosed || !f.leadership.isCurrentLocked(term) {
		return
	}
	// peersChanged rearms when the peer is up. A removed replica would reject forever.
	if !f.needsCommitNotice(commit) || !f.isUp() || !f.local.isMember(f.id) {
		return
	}

	f.notifying = true
	match := f.progress.Match()
	ctx := f.leadership.current.ctx
	args := &raft.AppendEntriesRequest{
		RPCHeader: rpcHeader(f.local.config.LocalID), Term: term,
		PrevLogEntry: uint64(match.Index), PrevLogTerm: uint64(match.Term),
		LeaderCommitIndex: min(commit, uint64(match.Index)),
	}
	f.local.work.Go(func() { f.notifyCommit(ctx, args) })
}

// needsCommitNotice reports whether the follower holds committed entries that it does not know to
// be committed, with no request in flight that would tell it.
func (f *follower) needsCommitNotice(commit uint64) bool {
	// On a long link, the requests in flight have an older commit index, and readers must not wait
	// for their responses.
	urgent := f.window != nil && f.expedited()

	return (f.appending == 0 || urgent) && !f.notifying && f.progress.LacksCommit(segment.Index(commit))
}

// notifyCommit sends one commit notice, and schedules another if it was lost or the commit index
// has moved. A follower that rejects it has lost entries that it acknowledged, so they may have one
// copy fewer than promised. Raft would notice only after its CommitTimeout, so OnLoss makes it
// replicate at once.
func (f *follower) notifyCommit(ctx context.Context, args *raft.AppendEntriesRequest) {
	var resp raft.AppendEntriesResponse
	known := f.announcements()
	err := f.sendAppend(ctx, args, &resp)
	if err != nil {
		if gone, _ := holdReasonOf(err, known); gone.unknown {
			// A broker that is opening thousands of replicas must not be asked about each all the time.
			_, _ = f.hold(ctx, gone) // notifyRound checks the term and the membership again
		}
		pause(ctx, f.countLostNotice())
	} else {
		f.noticesLost.Store(0)
	}
	f.local.mu.Lock()
	f.notifying = false
	if err != nil || resp.Success {
		f.leadership.notifier.rearmLocked(f)
	}
	f.local.mu.Unlock()
	if err == nil && rejectsPrevEntry(args, &resp) && f.local.config.OnLoss != nil {
		f.local.config.OnLoss()
	}
}

// countLostNotice counts a lost commit notice, and returns the failure count for the backoff.
func (f *follower) countLostNotice() int { return int(f.noticesLost.Add(1)) + 1 }

// beginAppend counts an AppendEntries to the peer as in flight.
func (f *follower) beginAppend() {
	f.local.mu.Lock()
	defer f.local.mu.Unlock()
	f.appending++
}

// endAppend undoes beginAppend. The commit index may have moved in between.
func (f *follower) endAppend() {
	f.local.mu.Lock()
	defer f.local.mu.Unlock()
	f.appending--
	f.leadership.notifier.rearmLocked(f)
}

// rearmLocked schedules a round if the follower now needs a commit notice.
func (n *commitNotifier) rearmLocked(f *follower) {
	if instance := n.local.instance(); instance != nil && f.needsCommitNotice(instance.CommitIndex()) {
		if f.expedited() {
			f.notifyLocked()
			return
		}
		// A follower that is new or has returned may need the notice to be in sync.
		if f.progress.Commit() == 0 && n.Hurry() && n.armed && n.timer.Stop() {
			n.timer.Reset(notices.Delay)
		}
		n.armLocked()
	}
}
