package transport

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// notifyDelay is how long a moved commit index waits for an AppendEntries that carries it anyway,
// before it is sent by itself: below the 5 ms of docs/internals/transport.md#heartbeats, and long
// enough that under load nearly every one is carried.
const notifyDelay = 2 * time.Millisecond

// A partition that is written to every few milliseconds would send a nudge behind each
// AppendEntries, twice the messages, to say what the next one says anyway. So after
// notifyBurst rounds in quick succession the next waits until nothing was committed for notifyInterval.
const (
	notifyInterval = 50 * time.Millisecond
	notifyBurst    = 8
)

// commitNotifier is the timer of the next round of nudges; guarded by GroupTransport.mu.
type commitNotifier struct {
	timer *time.Timer
	armed bool      // the timer runs, and holds GroupTransport.work
	busy  bool      // it runs for notifyInterval
	paid  time.Time // each round moves it on by notifyInterval, from now at the earliest
}

// pace counts a round and returns how long it waits.
func (n *commitNotifier) pace(now time.Time) time.Duration {
	owed := max(n.paid.Sub(now), 0) + notifyInterval
	n.paid = now.Add(owed)
	if n.busy = owed > notifyBurst*notifyInterval; n.busy {
		return notifyInterval
	}
	return notifyDelay
}

// stop ends the timer; a round that has begun ends by itself.
func (n *commitNotifier) stop(work *sync.WaitGroup) {
	if n.armed && n.timer.Stop() {
		n.armed = false
		work.Done()
	}
}

// CommitMoved says that this instance's commit index may have moved. Raft would
// tell idle followers only after CommitTimeout, which is long because it is what
// an idle group costs. It is cheap, does not wait, and does nothing on a follower.
func (g *GroupTransport) CommitMoved() {
	if instance := g.instance(); instance == nil || instance.State() != raft.Leader {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := &g.notifier; n.armed && n.busy && n.timer.Stop() {
		n.timer.Reset(notifyInterval)
	}
	g.armLocked()
}

// armLocked starts the timer of a round, unless it runs.
func (g *GroupTransport) armLocked() {
	if g.isClosed || g.notifier.armed {
		return
	}
	g.notifier.armed = true
	g.work.Add(1)
	delay := notifyDelay
	if g.config.Source != nil { // for the metadata's followers clients are waiting
		delay = g.notifier.pace(time.Now())
	}
	g.notifier.timer = time.AfterFunc(delay, g.notifyRound)
}

// notifyRound sends the commit index to every follower that has not heard it and
// that no AppendEntries is under way to.
func (g *GroupTransport) notifyRound() {
	defer g.work.Done()
	g.mu.Lock()
	g.notifier.armed = false // before the commit index is read: a later move arms anew
	g.mu.Unlock()

	// In this order. The commit index, then: leader, and only then: of which term.
	// Read after the term, it could be one that this instance learned as follower
	// of a later leader; sent in the old term, it would make a follower that still
	// believes in that term apply a tail that the later leader has cut.
	instance := g.instance()
	commit := instance.CommitIndex()
	if instance.State() != raft.Leader {
		return
	}
	term := instance.CurrentTerm()

	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isClosed || g.leading.term != term || g.leading.ctx.Err() != nil {
		return
	}
	for _, p := range g.replicas {
		// peersChanged arms when it is up. One that has left would refuse for ever.
		if !p.needsCommitNotice(commit) || !g.config.Network.Up(p.node) || !g.isMember(p.id) {
			continue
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
}

// needsCommitNotice reports whether the follower holds committed entries that it does
// not know to be committed, and nothing is on its way that would tell it.
func (p *replica) needsCommitNotice(commit uint64) bool {
	return p.appending == 0 && !p.notifying && min(commit, uint64(p.progress.match.Index)) > p.progress.commit
}

// notifyCommit sends one, and the next if it was lost or the commit index has moved. A follower
// that refuses has lost what it acknowledged, so there may be one copy less of it than was
// promised: raft, which would find that out after its CommitTimeout, is to ask it at once.
func (g *GroupTransport) notifyCommit(ctx context.Context, p *replica, args *raft.AppendEntriesRequest) {
	var resp raft.AppendEntriesResponse
	err := g.sendAppend(ctx, p, args, &resp)
	if err != nil {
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

// countLostNotice counts a nudge that was lost, and returns the failures to pause for.
func (p *replica) countLostNotice() int { return int(p.noticesLost.Add(1)) + 1 }

// begin counts an AppendEntries that goes to the peer.
func (g *GroupTransport) begin(p *replica) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.appending++
}

// end counts it off. The commit index may have moved while it was under way.
func (g *GroupTransport) end(p *replica) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.appending--
	g.rearmLocked(p)
}

// rearmLocked starts a round if the follower wants a nudge by now.
func (g *GroupTransport) rearmLocked(p *replica) {
	if instance := g.instance(); instance != nil && p.needsCommitNotice(instance.CommitIndex()) {
		g.armLocked()
	}
}
