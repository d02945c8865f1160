package webhook

import "time"

// This file has the policy's rules for sending a record ahead of failing ones of its key. Where nothing else
// is delivered, only that can tell bad records from an outage.

const (
	// maxAhead is how many records one round sends ahead, and so how many bad ones in a row a key gets past.
	maxAhead = 4
	// longestRoundWait bounds the time between two rounds.
	longestRoundWait = 10 * time.Minute
)

// aheadState is about rounds. A round follows a record's failure, and sends the next records of its key one
// after the other, until one is delivered.
type aheadState struct {
	isOpen    bool // a request is under way
	nextRound time.Time
	// failed has the records that the latest round has sent ahead in vain. They do not count as failing.
	failed map[place]*failingRecord
}

// countUnexplained takes a failure, before the record's lastFailed is set to it.
func (p *policy) countUnexplained(record *failingRecord, o outcome, now time.Time) {
	if o.result != failed || p.lastDelivery.After(record.lastFailed) {
		record.unexplained = 0
	}
	if o.result != failed {
		return
	}

	if record.unexplained == 0 {
		record.unexplainedSince = now
	}
	record.unexplained++
}

// needsEvidence reports whether a record would be a dead letter by now, if the endpoint were known to work.
func (p *policy) needsEvidence(record *failingRecord, now time.Time) bool {
	hasFailedEnough := record.unexplained >= p.attempts && now.Sub(record.unexplainedSince) >= p.timing.window
	return record.isStuck && hasFailedEnough
}

// beginAhead reports whether a record may now be sent ahead of the earlier ones. If so, endAhead follows.
func (p *policy) beginAhead(earlier []place, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	first := p.failing[earlier[0]]
	if first == nil || p.ahead.isOpen || p.pauseAll.left(now) > 0 || p.lastDelivery.After(first.lastFailed) {
		return false
	}

	// An outage may have ended since the last failure. After a timeout, the last try makes up for that.
	previous := p.earlierRecord(earlier[len(earlier)-1])
	if previous == nil || !previous.last.timedOut && now.Sub(previous.lastFailed) > p.timing.window/10 {
		return false
	}

	beginsRound := len(earlier) == 1
	if beginsRound && now.Before(p.ahead.nextRound) {
		return false
	}
	if beginsRound {
		p.ahead.failed = map[place]*failingRecord{}
	}

	p.ahead.isOpen = true
	return true
}

// earlierRecord returns a record that the round has seen fail, or nil.
func (p *policy) earlierRecord(at place) *failingRecord {
	if record := p.failing[at]; record != nil {
		return record
	}
	return p.ahead.failed[at]
}

// endAhead takes the outcome of a request that was sent ahead, and reports whether the round goes on.
func (p *policy) endAhead(at place, earlier []place, o outcome, sent, now time.Time) (goesOn bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.ahead.isOpen = false
	first := p.failing[earlier[0]]
	if first == nil {
		// The partition has gone.
		return false
	}

	if o.result == delivered {
		for _, failedAt := range earlier {
			record := p.earlierRecord(failedAt)
			record.isSuperseded = true
			p.failing[failedAt] = record
		}
		return false
	}

	// The longer an outage lasts, the rarer are the rounds that its end could fall into.
	wait := max(now.Sub(first.unexplainedSince)/2, p.timing.window)
	p.ahead.nextRound = now.Add(min(wait, longestRoundWait))
	p.pauseAll.extendTo(now.Add(o.retryAfter))

	p.ahead.failed[at] = &failingRecord{firstSent: sent, lastFailed: now, failures: 1, last: o, revoked: first.revoked}
	return o.result != unavailable && len(earlier) < maxAhead
}

// takeSuperseded returns a record that is given up without another request, or nil. One that has timed out
// gets a last try instead: its request has arrived, and an outage may have ended at any time during it.
func (p *policy) takeSuperseded(at place) *failingRecord {
	p.mu.Lock()
	defer p.mu.Unlock()

	record := p.failing[at]
	if record == nil || !record.isSuperseded || record.last.timedOut || record.last.result == unavailable {
		return nil
	}

	delete(p.failing, at)
	p.lowerExcess()
	return record
}
