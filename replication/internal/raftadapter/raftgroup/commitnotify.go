package raftgroup

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/notices"
)

// commitNotifier schedules the next round of commit notices. Transport.mu guards it.
type commitNotifier struct {
	notices.Pacer
	timer *time.Timer
	armed bool // the timer runs, and holds Transport.work
	// expedites is false if no follower is expedited.
	expedites bool
}

// stop ends the timer; a round that has begun ends by itself.
func (n *commitNotifier) stop(work *sync.WaitGroup) {
	if n.armed && n.timer.Stop() {
		n.armed = false
		work.Done()
	}
}

// CommitMoved reports that this instance's commit index may have moved. Raft would tell idle
// followers only after CommitTimeout, which is set long to keep idle groups cheap. CommitMoved is
// cheap, does not block, and does nothing on a follower.
func (g *Transport) CommitMoved() {
	if instance := g.instance(); instance == nil || instance.State() != raft.Leader {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.notifyExpeditedLocked()
	if n := &g.notifier; n.armed && n.Quiet() > 0 && n.timer.Stop() {
		n.timer.Reset(n.Quiet())
	}
	g.armLocked()
}

// armLocked starts the timer of a round, unless it runs.
func (g *Transport) armLocked() {
	if g.isClosed || g.notifier.armed {
		return
	}
	g.notifier.armed = true
	g.work.Add(1)
	delay := notices.Delay
	if g.config.Source != nil { // never pace the metadata group: clients wait for its followers
		delay = g.notifier.Next(time.Now(), g.config.Heartbeats.noticeBudget())
	}
	g.notifier.timer = time.AfterFunc(delay, g.notifyRound)
}

// notifyRound sends the commit index to every follower that lacks it and has no AppendEntries in
// flight.
func (g *Transport) notifyRound() {
	defer g.work.Done()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.notifier.armed = false // before the commit index is read, so that a later move rearms
	for _, p := range g.replicas {
		g.notifyLocked(p)
	}
}

// notifyLocked sends a follower a commit notice if it needs one.
func (g *Transport) notifyLocked(p *replica) {
	// The order matters: read the commit index, then the role, then the term. Read after the term,
	// the commit index could be one that this instance learned as a follower of a later leader.
	// Sent in the old term, it would make a follower that is still in that term apply a suffix that
	// the later leader has truncated.
	instance := g.instance()
	commit := instance.CommitIndex()
	if instance.State() != raft.Leader {
		return
	}
	term := instance.CurrentTerm()

	if g.isClosed || g.leading.term != term || g.leading.ctx.Err() != nil {
		return
	}
	// peersChanged rearms when the peer is up. A removed replica would reject forever.
	if !p.needsCommitNotice(commit) || !g.config.Network.Up(p.node) || !g.isMember(p.id) {
		return
	}
	p.notifying = true
	match, ctx := p.progress.match, g.leading.ctx
	args := &raft.AppendEntriesRequest{
		RPCHeader: rpcHeader(g.config.LocalID), Term: term,
		PrevLogEntry: uint64(match.Index), PrevLogTerm: uint64(match.Term),
		LeaderCommitIndex: min(commit, uint64(match.Index)),
	}
	g.work.Go(func() { g.notifyCommit(ctx, p, args) })
}

// needsCommitNotice reports whether the follower holds committed entries that it does not know to
// be committed, with no request in flight that would tell it.
func (p *replica) needsCommitNotice(commit uint64) bool {
	// On a long link, the requests in flight have an older commit index, and readers must not wait
	// for their responses.
	urgent := p.progress.window != nil && p.expedited()

	return (p.appending == 0 || urgent) && !p.notifying && min(commit, uint64(p.progress.match.Index)) > p.progress.commit
}

// notifyCommit sends one commit notice, and schedules another if it was lost or the commit index
// has moved. A follower that rejects it has lost entries that it acknowledged, so they may have one
// copy fewer than promised. Raft would notice only after its CommitTimeout, so OnLoss makes it
// replicate at once.
func (g *Transport) notifyCommit(ctx context.Context, p *replica, args *raft.AppendEntriesRequest) {
	var resp raft.AppendEntriesResponse
	known := g.announcements(p)
	err := g.sendAppend(ctx, p, args, &resp)
	if err != nil {
		if gone, _ := holdReasonOf(err, known); gone.unknown {
			// A broker that is opening thousands of replicas must not be asked about each all the time.
			_, _ = g.hold(ctx, p, gone) // notifyRound checks the term and the membership again
		}
		pause(ctx, p.countLostNotice())
	} else {
		p.noticesLost.Store(0)
	}
	g.mu.Lock()
	p.notifying = false
	if err != nil || resp.Success {
		g.rearmLocked(p)
	}
	g.mu.Unlock()
	if err == nil && rejectsPrevEntry(args, &resp) && g.config.OnLoss != nil {
		g.config.OnLoss()
	}
}

// countLostNotice counts a lost commit notice, and returns the failure count for the backoff.
func (p *replica) countLostNotice() int { return int(p.noticesLost.Add(1)) + 1 }

// begin counts an AppendEntries to the peer as in flight.
func (g *Transport) begin(p *replica) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.appending++
}

// end undoes begin. The commit index may have moved in between.
func (g *Transport) end(p *replica) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.appending--
	g.rearmLocked(p)
}

// rearmLocked schedules a round if the follower now needs a commit notice.
func (g *Transport) rearmLocked(p *replica) {
	if instance := g.instance(); instance != nil && p.needsCommitNotice(instance.CommitIndex()) {
		if p.expedited() {
			g.notifyLocked(p)
			return
		}
		// A follower that is new or has returned may need the notice to be in sync.
		if n := &g.notifier; p.progress.commit == 0 && n.Hurry() && n.armed && n.timer.Stop() {
			n.timer.Reset(notices.Delay)
		}
		g.armLocked()
	}
}
