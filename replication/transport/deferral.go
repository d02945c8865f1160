package transport

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment/planted"
)

// A small round costs a follower nearly as much as a large one, and a commit needs only a majority.
// So the leader of a busy partition defers a follower whose response came too late to count: it
// keeps that response from raft for a moment, and raft's next request has all entries of that time.
// To raft this is a slow network. See docs/internals/transport.md#deferred-followers.

const (
	// maxDeferral bounds how much later than the majority a healthy follower is sent an entry.
	maxDeferral = 250 * time.Millisecond
	// A round of this size is worth sending. It still fits into one request, and into the journal.
	fullRoundBytes, fullRoundEntries = 32 << 10, 128
	// A deferral ends if another follower takes slowFactor times as long as usual, and minSlow.
	slowFactor = 3
	minSlow    = 3 * time.Millisecond
	// busyRounds in a row, each within busyGap of the last, make a partition busy.
	busyRounds = 16
	busyGap    = time.Second
)

// deferrals is a leader's state for deferring followers. GroupTransport.mu guards it.
type deferrals struct {
	resume    chan struct{} // closed to end all deferrals; nil while there is none
	last      uint64        // the newest entry that was sent to any follower
	lastAt    time.Time
	streak    int           // rounds that count toward busyRounds
	bytes     int64         // sent since resume was made
	entries   uint64        // likewise
	roundTrip time.Duration // a moving average, of the responses that commits have waited for
}

// ResumeFollowers has every follower sent at once what it lacks, for a caller that waits for all.
func (g *GroupTransport) ResumeFollowers() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.deferrals.streak = 0
	g.resumeLocked()
}

func (g *GroupTransport) resumeLocked() {
	if d := &g.deferrals; d.resume != nil {
		close(d.resume)
		d.resume = nil
	}
}

// beginRound notes a request with entries. While followers are deferred, commits depend on it.
func (g *GroupTransport) beginRound(p *replica, args *raft.AppendEntriesRequest) {
	g.mu.Lock()
	defer g.mu.Unlock()
	d := &g.deferrals
	now := time.Now()

	p.sentAt = now
	if sentAt, found := p.progress.window.OldestSentAt(); found { // raft will wait for a pipelined request
		p.sentAt = sentAt
	}

	if last, _ := lastEntry(args); last > d.last {
		d.streak++
		if now.Sub(d.lastAt) > busyGap {
			d.streak = 0
		}
		d.last, d.lastAt = last, now
	}

	for _, entry := range args.Entries {
		if entry.Type != raft.LogCommand { // a configuration may change the majority
			d.streak = 0
			g.resumeLocked()
		}
	}
	if d.resume != nil {
		g.watchLocked(p)
	}
}

// watchLocked ends the deferrals if the request in flight to a follower takes unusually long.
func (g *GroupTransport) watchLocked(p *replica) {
	left := max(slowFactor*g.deferrals.roundTrip, minSlow) - time.Since(p.sentAt)
	if p.slow != nil {
		p.slow.Reset(left)
		return
	}
	p.slow = time.AfterFunc(left, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.resumeLocked()
	})
}

// roundOutcome is how a request of raft's with entries has ended.
type roundOutcome struct {
	accepted bool
	bytes    int64
	took     time.Duration
}

// endRound follows beginRound, and returns when raft may see the outcome.
func (g *GroupTransport) endRound(ctx context.Context, p *replica, args *raft.AppendEntriesRequest, outcome roundOutcome) {
	resume := g.deferral(p, args, outcome)
	if resume == nil {
		return
	}
	if planted.EndlessDeferral {
		<-ctx.Done()
	}
	timer := time.NewTimer(maxDeferral)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-resume:
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.deferred = false; g.deferrals.resume == resume {
		g.resumeLocked()
	}
}

// deferral decides whether a follower is deferred, and if so returns the channel that ends that.
func (g *GroupTransport) deferral(p *replica, args *raft.AppendEntriesRequest, outcome roundOutcome) chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	d := &g.deferrals
	g.countRoundLocked(p, args, outcome)

	p.spare = false

	last, _ := lastEntry(args)
	switch {
	case !outcome.accepted:
		return nil
	case !g.spareLocked(p, last):
		d.roundTrip += (min(outcome.took, maxDeferral) - d.roundTrip) / 4
		return nil
	case d.streak < busyRounds, p.expedited(), outcome.bytes >= 2*fullRoundBytes, d.last-last >= fullRoundEntries:
		return nil
	case outcome.took < d.roundTrip/2: // it may well respond first next time, and then the other is deferred
		return nil
	case p.progress.window.GoesBeyond(last): // commits may need the responses that are on their way
		p.spare = true
		return nil
	}

	p.spare = true
	return g.deferLocked(p)
}

// countRoundLocked records that a follower's round is over, and ends the deferrals if that calls for it.
func (g *GroupTransport) countRoundLocked(p *replica, args *raft.AppendEntriesRequest, outcome roundOutcome) {
	p.sentAt = time.Time{}
	if p.slow != nil {
		p.slow.Stop()
	}

	d := &g.deferrals
	d.bytes += outcome.bytes
	d.entries += uint64(len(args.Entries))
	if !outcome.accepted || d.bytes >= fullRoundBytes || d.entries >= fullRoundEntries {
		g.resumeLocked()
	}
	if outcome.took > maxDeferral { // the follower lags enough as it is
		d.streak = 0
	}
}

// deferLocked defers a follower, and returns the channel that ends that.
func (g *GroupTransport) deferLocked(p *replica) chan struct{} {
	d := &g.deferrals
	p.deferred = true
	if d.resume == nil {
		d.resume, d.bytes, d.entries = make(chan struct{}), 0, 0
	}

	for _, other := range g.replicas {
		if !other.sentAt.IsZero() && !other.progress.match.Away {
			g.watchLocked(other)
		}
	}
	return d.resume
}

// spareLocked reports whether a follower votes, and a majority has an entry without it and without
// those that are spare already. A learner is never spare, since its promotion waits for it to catch up.
func (g *GroupTransport) spareLocked(p *replica, index uint64) bool {
	instance := g.instance()
	if instance == nil {
		return false
	}
	voters, have, votes := 0, 0, false
	for _, server := range instance.GetConfiguration().Configuration().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		switch other := g.replicas[server.ID]; {
		case other == p:
			votes = true
		case server.ID == g.config.LocalID,
			other != nil && !other.spare && !other.progress.match.Away && uint64(other.progress.match.Index) >= index:
			have++
		}
	}
	return votes && have > voters/2
}
