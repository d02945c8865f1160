package raftgroup

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/planted"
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
	// A round within burstGap of the last counts burstWeight times on a link that pipelines, where
	// nothing else gathers the entries of a burst.
	burstGap    = 60 * time.Millisecond
	burstWeight = 4
)

// followerNeed says whether a leader expects its commits to depend on a follower.
type followerNeed uint8

const (
	// followerNeeded: it is sent entries as soon as possible.
	followerNeeded followerNeed = iota
	// followerSpare: its last response came too late to count, so it gets no pipelined requests. It is
	// between two deferrals, or will be deferred after a whole round that leaves its window empty.
	followerSpare
	// followerDeferred: its last response is kept from raft.
	followerDeferred
)

// deferrals is a leader's state for deferring followers. Transport.mu guards it.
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
func (g *Transport) ResumeFollowers() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.deferrals.streak = 0
	g.needAllLocked()
}

// needAllLocked ends the deferrals because somebody waits for the deferred followers.
func (g *Transport) needAllLocked() {
	g.resumeLocked()
	for _, p := range g.replicas {
		g.setNeedLocked(p, followerNeeded)
	}
}

// setNeedLocked changes a follower's state. One that is needed gets the entries that it has waited for.
func (g *Transport) setNeedLocked(p *replica, need followerNeed) {
	p.need = need
	g.extendWindowLocked(p)
}

// resumeLocked lets raft see the responses of the deferred followers.
func (g *Transport) resumeLocked() {
	if d := &g.deferrals; d.resume != nil {
		close(d.resume)
		d.resume = nil
	}
}

// beginRound notes a request with entries. While followers are deferred, commits depend on it.
func (g *Transport) beginRound(p *replica, args *raft.AppendEntriesRequest) {
	g.mu.Lock()
	defer g.mu.Unlock()
	d := &g.deferrals
	now := time.Now()

	p.sentAt = now
	if sentAt, found := p.progress.window.OldestSentAt(); found { // raft will wait for a pipelined request
		p.sentAt = sentAt
	}

	if last, _ := lastEntry(args); last > d.last {
		d.streak = nextStreak(d.streak, now.Sub(d.lastAt), p.link.Pipelines(now))
		d.last, d.lastAt = last, now
	}

	for _, entry := range args.Entries {
		if entry.Type != raft.LogCommand { // a configuration may change the majority
			d.streak = 0
			g.needAllLocked()
		}
	}
	if d.resume != nil {
		g.watchLocked(p)
	}
}

// nextStreak returns a partition's count toward busyRounds after a round that began gap after the last.
func nextStreak(streak int, gap time.Duration, pipelines bool) int {
	switch {
	case gap > busyGap:
		return 0
	case gap <= burstGap && pipelines:
		return streak + burstWeight
	default:
		return streak + 1
	}
}

// watchLocked ends the deferrals if the request in flight to a follower takes unusually long.
func (g *Transport) watchLocked(p *replica) {
	left := max(slowFactor*g.deferrals.roundTrip, minSlow) - time.Since(p.sentAt)
	if p.slow != nil {
		p.slow.Reset(left)
		return
	}
	p.slow = time.AfterFunc(left, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.needAllLocked()
	})
}

// roundOutcome is how a request of raft's with entries has ended.
type roundOutcome struct {
	accepted bool
	bytes    int64
	took     time.Duration
	// partial says that the response may cover only the first of the entries that raft set out to send.
	// Its next request then has just the rest, and none that were stored meanwhile.
	partial bool
}

// endRound follows beginRound, and returns when raft may see the outcome.
func (g *Transport) endRound(ctx context.Context, p *replica, args *raft.AppendEntriesRequest, outcome roundOutcome) {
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
	if p.need == followerDeferred {
		p.need = followerSpare
	}
	if g.deferrals.resume == resume {
		g.resumeLocked()
	}
}

// deferral decides whether a follower is deferred, and if so returns the channel that ends that.
func (g *Transport) deferral(p *replica, args *raft.AppendEntriesRequest, outcome roundOutcome) chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.countRoundLocked(p, args, outcome)

	last, _ := lastEntry(args)
	g.setNeedLocked(p, g.needAfterLocked(p, last, outcome))
	if p.need != followerDeferred {
		return nil
	}
	return g.beginDeferralLocked()
}

// needAfterLocked returns the state of a follower after a round that ended with the entry last. It
// also records the time of a response that a commit has waited for.
func (g *Transport) needAfterLocked(p *replica, last uint64, outcome roundOutcome) followerNeed {
	d := &g.deferrals
	switch {
	case !outcome.accepted:
		return followerNeeded
	case !g.spareLocked(p, last):
		d.roundTrip += (min(outcome.took, maxDeferral) - d.roundTrip) / 4
		return followerNeeded
	case d.streak < busyRounds: // a deferral would gather nothing
		return followerNeeded
	case p.expedited(): // its readers wait
		return followerNeeded
	case outcome.bytes >= 2*fullRoundBytes, d.last-last >= fullRoundEntries: // its rounds are large already
		return followerNeeded
	case outcome.took < d.roundTrip/2: // it may well respond first next time, and then the other is deferred
		return followerNeeded
	case p.progress.window.GoesBeyond(last): // commits may need the responses that are on their way
		return followerSpare
	case outcome.partial: // newer entries would wait for this deferral, and then for the next
		return followerSpare
	default:
		return followerDeferred
	}
}

// countRoundLocked records that a follower's round is over, and ends the deferrals if that calls for it.
func (g *Transport) countRoundLocked(p *replica, args *raft.AppendEntriesRequest, outcome roundOutcome) {
	p.sentAt = time.Time{}
	if p.slow != nil {
		p.slow.Stop()
	}

	d := &g.deferrals
	d.bytes += outcome.bytes
	d.entries += uint64(len(args.Entries))
	switch {
	case !outcome.accepted:
		g.needAllLocked()
	case d.bytes >= fullRoundBytes || d.entries >= fullRoundEntries:
		g.resumeLocked()
	}

	if outcome.took > maxDeferral { // the follower lags enough as it is
		d.streak = 0
	}
}

// beginDeferralLocked watches the other followers, and returns the channel that ends a deferral.
func (g *Transport) beginDeferralLocked() chan struct{} {
	d := &g.deferrals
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
func (g *Transport) spareLocked(p *replica, index uint64) bool {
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
			other != nil && other.need == followerNeeded && !other.progress.match.Away && uint64(other.progress.match.Index) >= index:
			have++
		}
	}
	return votes && have > voters/2
}
