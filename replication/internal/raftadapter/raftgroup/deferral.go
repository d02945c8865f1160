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

// deferrals is a leader's state for deferring followers. local.mu guards it.
type deferrals struct {
	local      *localReplica
	leadership *leadership

	resume    chan struct{} // closed to end all deferrals; nil while there is none
	last      uint64        // the newest entry that was sent to any follower
	lastAt    time.Time
	streak    int           // rounds that count toward busyRounds
	bytes     int64         // sent since resume was made
	entries   uint64        // likewise
	roundTrip time.Duration // a moving average, of the responses that commits have waited for
}

// endTermLocked forgets the rounds of a term.
func (d *deferrals) endTermLocked() {
	d.last, d.streak = 0, 0
}

// ResumeFollowers has every follower sent at once what it lacks, for a caller that waits for all.
func (g *Transport) ResumeFollowers() {
	g.leadership.deferrals.resumeAll()
}

// resumeAll implements Transport.ResumeFollowers.
func (d *deferrals) resumeAll() {
	d.local.mu.Lock()
	defer d.local.mu.Unlock()
	d.streak = 0
	d.needAllLocked()
}

// needAllLocked ends the deferrals because somebody waits for the deferred followers.
func (d *deferrals) needAllLocked() {
	d.resumeLocked()
	for _, f := range d.leadership.followers {
		f.setNeedLocked(followerNeeded)
	}
}

// setNeedLocked changes a follower's state. One that is needed gets the entries that it has waited for.
func (f *follower) setNeedLocked(need followerNeed) {
	f.need = need
	f.extendWindowLocked()
}

// resumeLocked lets raft see the responses of the deferred followers.
func (d *deferrals) resumeLocked() {
	if d.resume != nil {
		close(d.resume)
		d.resume = nil
	}
}

// beginRound notes a request with entries. While followers are deferred, commits depend on it.
func (d *deferrals) beginRound(f *follower, args *raft.AppendEntriesRequest) {
	d.local.mu.Lock()
	defer d.local.mu.Unlock()
	now := time.Now()

	f.sentAt = now
	if sentAt, found := f.window.OldestSentAt(); found { // raft will wait for a pipelined request
		f.sentAt = sentAt
	}

	if last, _ := lastEntry(args); last > d.last {
		d.streak = nextStreak(d.streak, now.Sub(d.lastAt), f.link.Pipelines())
		d.last, d.lastAt = last, now
	}

	for _, entry := range args.Entries {
		if entry.Type != raft.LogCommand { // a configuration may change the majority
			d.streak = 0
			d.needAllLocked()
		}
	}
	if d.resume != nil {
		d.watchLocked(f)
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
func (d *deferrals) watchLocked(f *follower) {
	left := max(slowFactor*d.roundTrip, minSlow) - time.Since(f.sentAt)
	if f.slow != nil {
		f.slow.Reset(left)
		return
	}
	f.slow = time.AfterFunc(left, func() {
		d.local.mu.Lock()
		defer d.local.mu.Unlock()
		d.needAllLocked()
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
func (d *deferrals) endRound(ctx context.Context, f *follower, args *raft.AppendEntriesRequest, outcome roundOutcome) {
	resume := d.decide(f, args, outcome)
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
	d.local.mu.Lock()
	defer d.local.mu.Unlock()
	if f.need == followerDeferred {
		f.need = followerSpare
	}
	if d.resume == resume {
		d.resumeLocked()
	}
}

// decide decides whether a follower is deferred, and if so returns the channel that ends that.
func (d *deferrals) decide(f *follower, args *raft.AppendEntriesRequest, outcome roundOutcome) chan struct{} {
	d.local.mu.Lock()
	defer d.local.mu.Unlock()
	d.countRoundLocked(f, args, outcome)

	last, _ := lastEntry(args)
	f.setNeedLocked(d.needAfterLocked(f, last, outcome))
	if f.need != followerDeferred {
		return nil
	}
	return d.beginDeferralLocked()
}

// needAfterLocked returns the state of a follower after a round that ended with the entry last. It
// also records the time of a response that a commit has waited for.
func (d *deferrals) needAfterLocked(f *follower, last uint64, outcome roundOutcome) followerNeed {
	switch {
	case !outcome.accepted:
		return followerNeeded
	case !d.spareLocked(f, last):
		d.roundTrip += (min(outcome.took, maxDeferral) - d.roundTrip) / 4
		return followerNeeded
	case d.streak < busyRounds: // a deferral would gather nothing
		return followerNeeded
	case f.expedited(): // its readers wait
		return followerNeeded
	case outcome.bytes >= 2*fullRoundBytes, d.last-last >= fullRoundEntries: // its rounds are large already
		return followerNeeded
	case outcome.took < d.roundTrip/2: // it may well respond first next time, and then the other is deferred
		return followerNeeded
	case f.window.GoesBeyond(last): // commits may need the responses that are on their way
		return followerSpare
	case outcome.partial: // newer entries would wait for this deferral, and then for the next
		return followerSpare
	default:
		return followerDeferred
	}
}

// countRoundLocked records that a follower's round is over, and ends the deferrals if that calls for it.
func (d *deferrals) countRoundLocked(f *follower, args *raft.AppendEntriesRequest, outcome roundOutcome) {
	f.sentAt = time.Time{}
	if f.slow != nil {
		f.slow.Stop()
	}

	d.bytes += outcome.bytes
	d.entries += uint64(len(args.Entries))
	switch {
	case !outcome.accepted:
		d.needAllLocked()
	case d.bytes >= fullRoundBytes || d.entries >= fullRoundEntries:
		d.resumeLocked()
	}

	if outcome.took > maxDeferral { // the follower lags enough as it is
		d.streak = 0
	}
}

// beginDeferralLocked watches the other followers, and returns the channel that ends a deferral.
func (d *deferrals) beginDeferralLocked() chan struct{} {
	if d.resume == nil {
		d.resume, d.bytes, d.entries = make(chan struct{}), 0, 0
	}

	for _, other := range d.leadership.followers {
		if !other.sentAt.IsZero() && !other.progress.IsAway() {
			d.watchLocked(other)
		}
	}
	return d.resume
}

// spareLocked reports whether a follower votes, and a majority has an entry without it and without
// those that are spare already. A learner is never spare, since its promotion waits for it to catch up.
func (d *deferrals) spareLocked(f *follower, index uint64) bool {
	instance := d.local.instance()
	if instance == nil {
		return false
	}
	voters, have, votes := 0, 0, false
	for _, server := range instance.GetConfiguration().Configuration().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		switch other := d.leadership.followers[server.ID]; {
		case other == f:
			votes = true
		case server.ID == d.local.config.LocalID,
			other != nil && other.need == followerNeeded && !other.progress.IsAway() && uint64(other.progress.Match().Index) >= index:
			have++
		}
	}
	return votes && have > voters/2
}
