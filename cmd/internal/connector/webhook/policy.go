package webhook

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/plural"
)

const (
	// outageRecords is how many new records must fail in a row to suggest an outage. None is then given
	// up, and a timeout lowers the concurrency.
	outageRecords = 2
	// pauseRecords is how many make an outage so large that each record's own backoff is not enough.
	pauseRecords = 16
	// refusedAlone is how often a record must find the endpoint unavailable between deliveries to be named.
	refusedAlone = 20
	// maxDoublings bounds how often a record doubles the wait that Retry-After asks for.
	maxDoublings = 4
)

// place is where a record was first read.
type place struct {
	topic     string
	partition int32
	offset    int64
}

func (p place) String() string {
	return fmt.Sprintf("topic %s partition %d offset %d", p.topic, p.partition, p.offset)
}

// attempt is one request for a record.
type attempt struct {
	at       place
	sent     time.Time
	progress *progress // the record's entry in all samples

	// These are the policy's when the request is sent. By a timeout, an outage may be long over.
	around     sample
	deliveries int
}

// failingRecord has failed, and is neither delivered nor given up.
type failingRecord struct {
	firstSent time.Time
	progress  *progress
	evidence  evidence
	// revoked is closed once the record's partition has gone. A redriven record's place would not tell.
	revoked <-chan struct{}

	failures   int
	attempts   int // the failures that may be the record's fault
	overtaken  int // the failures that followed the delivery of another record
	deliveries int // the policy's count at the last failure

	// lastWasOvertaken says that its last failure counts in overtaken.
	lastWasOvertaken bool
	// isQueued says that it is in the limitedQueue.
	isQueued bool
	// dueAt is the end of a queued record's own wait, which counts only while it does not go first.
	dueAt time.Time
}

// decision is what follows a failure.
type decision struct {
	giveUp   bool
	failures int           // of the record so far
	wait     time.Duration // until its next request
	slowDown bool          // fewer requests should be open
}

// policy decides when a record is sent, and when it is given up. It does no I/O, reads no clock, and is
// safe for concurrent use. docs/internals/connectors.md has its rules.
type policy struct {
	attempts int
	timing   timing

	mu      sync.Mutex
	failing map[place]*failingRecord
	around  sample // of a request that is sent now

	deliveries    int
	newFailures   int // the records that have begun to fail since the last delivery
	lastHasFailed bool

	pauseAll     pause
	pauseRetries pause // holds back only the failing records
	limited      limitedQueue
}

func newPolicy(attempts int, timing timing) *policy {
	return &policy{attempts: attempts, timing: timing, failing: map[place]*failingRecord{}, around: newSample()}
}

// delay returns how long a record's request must still wait, or 0.
func (p *policy) delay(at place, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	record := p.failing[at]
	isOrdering := p.limited.isOrdering(now)

	switch {
	case record == nil && isOrdering:
		return p.rankedDelay(p.limited.rankOfNew(), now)
	case record == nil:
		return p.pauseAll.left(now)
	case p.goesFirst(record, now):
		return p.rankedDelay(p.limited.rank(at), now)
	case record.isQueued:
		usual := max(record.dueAt.Sub(now), p.retryDelay(now))
		return min(usual, p.pauseAll.left(now)+p.timing.recheck())
	}
	return p.retryDelay(now)
}

// isOrdering reports whether delay puts the records into an order, as it does under a rate limit.
func (p *policy) isOrdering(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	return p.limited.isOrdering(now)
}

// rankedDelay is delay under a rate limit, where the pause ends a little later for each rank.
func (p *policy) rankedDelay(rank int, now time.Time) time.Duration {
	sendAt := p.pauseAll.until.Add(time.Duration(rank) * p.timing.spacing())
	return max(sendAt.Sub(now), 0)
}

// retryDelay is delay for a failing record. It is partly random, or the lowest offsets would always be the
// ones that are tried after a pause.
func (p *policy) retryDelay(now time.Time) time.Duration {
	left := max(p.pauseAll.left(now), p.pauseRetries.left(now))
	if left == 0 {
		return 0
	}
	return left + p.timing.jitter(p.timing.first/4)
}

// begin notes that a record is sent now. The result goes to noteDelivery or to decide.
func (p *policy) begin(at place, now time.Time) attempt {
	p.mu.Lock()
	defer p.mu.Unlock()

	a := attempt{at: at, sent: now, around: p.around, deliveries: p.deliveries}
	if record := p.failing[at]; record != nil {
		a.progress = record.progress
	} else {
		a.progress = p.around.advance()
	}
	return a
}

// noteDelivery takes a request that has succeeded.
func (p *policy) noteDelivery(a attempt) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if *a.progress == pending {
		*a.progress = answered
	} else {
		// The endpoint has failed a good record. That speaks for the records which failed around its first
		// request, and for those which failed just now, when the outage may have ended.
		*a.progress = recovered
		*p.around.advance() = recovered
	}
	p.forget(a.at)

	p.deliveries++
	p.newFailures = 0
	p.lastHasFailed = false
	p.pauseAll.resetBackoff()
	p.pauseRetries.resetBackoff()
	p.limited.noteDelivery()
}

// forget drops a record that is finished or revoked.
func (p *policy) forget(at place) {
	p.dequeue(at)
	delete(p.failing, at)
}

// dequeue takes a record out of the limitedQueue, if it is there.
func (p *policy) dequeue(at place) {
	if record := p.failing[at]; record != nil && record.isQueued {
		record.isQueued = false
		p.limited.remove(at)
	}
}

// decide takes a request that has not succeeded.
func (p *policy) decide(a attempt, o outcome, now time.Time, revoked <-chan struct{}) decision {
	p.mu.Lock()
	defer p.mu.Unlock()

	if o.result == rejected && *a.progress == pending {
		*a.progress = answered
		return decision{giveUp: true, failures: 1}
	}

	record := p.noteFailure(a, o)
	record.revoked = revoked

	isExhausted := record.attempts >= p.attempts && now.Sub(record.firstSent) >= p.timing.window
	isBad := o.result == failed && isExhausted && p.isShownBad(record)
	if isBad || o.result == rejected {
		p.forget(a.at)
		return decision{giveUp: true, failures: record.failures}
	}

	p.updateQueue(a, o, now)
	p.pauseFor(record, o, a.sent, now)

	wait := p.retryDelay(now) + p.ownWait(record, o.retryAfter)
	if record.isQueued {
		// It may come to go first, so delay decides anew after the pause.
		record.dueAt = now.Add(wait)
		wait = max(p.pauseAll.left(now), p.timing.spacing())
	}

	return decision{
		failures: record.failures,
		wait:     wait,
		slowDown: o.timedOut && p.newFailures >= outageRecords,
	}
}

// isShownBad reports whether a record has failed often enough while the endpoint worked, and that still
// holds. Many outages begin with a part of the records.
func (p *policy) isShownBad(record *failingRecord) bool {
	mayBeOutage := p.newFailures >= outageRecords
	return record.evidence.showsBadRecord() && !mayBeOutage
}

// noteFailure counts a failure, and returns its record.
func (p *policy) noteFailure(a attempt, o outcome) *failingRecord {
	p.lastHasFailed = true

	record := p.failing[a.at]
	if record == nil {
		*a.progress = retrying
		record = &failingRecord{firstSent: a.sent, progress: a.progress, evidence: evidence{first: a.around}}
		p.failing[a.at] = record
		p.newFailures++
	} else if p.deliveries > record.deliveries {
		record.overtaken++
		record.lastWasOvertaken = true
	} else {
		record.lastWasOvertaken = false
	}
	record.deliveries = p.deliveries
	record.failures++

	if o.result == failed {
		record.attempts++
		record.evidence.add(a)
	}
	return record
}

// updateQueue keeps a failing record in the limitedQueue while it has met nothing but a rate limit.
func (p *policy) updateQueue(a attempt, o outcome, now time.Time) {
	if !o.isRateLimit {
		p.dequeue(a.at)
		return
	}

	record := p.failing[a.at]
	if record.failures == 1 {
		record.isQueued = true
		p.limited.add(a.at)
	}
	if record.isQueued {
		p.limited.noteRefusal(a.sent, now, p.timing)
	}

	if p.limited.isRefusedForItself(a.at) {
		// There may be many like it, and each would hold back the others for a turn.
		p.dequeue(a.at)
		p.limited.suspendedUntil = now.Add(p.timing.suspension())
	}
}

// goesFirst reports whether a failing record precedes the new ones after a pause.
func (p *policy) goesFirst(record *failingRecord, now time.Time) bool {
	return record.isQueued && p.limited.isOrdering(now)
}

// pauseFor holds back other requests, if a failure calls for that.
func (p *policy) pauseFor(record *failingRecord, o outcome, sent, now time.Time) {
	isFirst := record.failures == 1
	isLargeOutage := p.newFailures >= pauseRecords

	switch {
	case o.retryAfter > 0:
		p.pauseAll.extendTo(now.Add(o.retryAfter))
	case p.goesFirst(record, now):
		// Pauses that kept doubling would leave few tries in a turn, and the limit to other copies.
		p.pauseAll.extendTo(now.Add(p.timing.backoff(min(record.failures, maxTurnBackoffs))))
		p.pauseAll.resetBackoff()
		p.pauseRetries.resetBackoff()
	case isFirst && (o.result == unavailable || isLargeOutage):
		p.pauseAll.backOff(sent, now, p.timing)
	case isLargeOutage:
		// A record that fails again says nothing new, so it must not keep out one that could succeed.
		p.pauseRetries.backOff(sent, now, p.timing)
	}
}

// ownWait returns how long a record waits beyond any pause.
func (p *policy) ownWait(record *failingRecord, retryAfter time.Duration) time.Duration {
	// If only this record gets Retry-After, the others have more and more time between its pauses.
	doubled := retryAfter << min(record.overtaken, maxDoublings)
	return p.timing.backoff(record.failures) + min(doubled-retryAfter, maxRetryAfter)
}

// forgetRevoked drops the records whose partitions have gone. The others keep their attempts and evidence.
func (p *policy) forgetRevoked() {
	p.mu.Lock()
	defer p.mu.Unlock()

	for at, record := range p.failing {
		select {
		case <-record.revoked:
			p.forget(at)
		default:
		}
	}
	p.newFailures = min(p.newFailures, len(p.failing))
}

// isRetrying reports whether requests are paused, or the last one has failed and its record still waits.
func (p *policy) isRetrying(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	awaitsRetry := p.lastHasFailed && len(p.failing) > 0
	return awaitsRetry || p.pauseAll.left(now) > 0
}

// stuck returns the records that may be bad, and still lack the evidence after timing.window, oldest first.
func (p *policy) stuck(now time.Time) (places []place) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for at, record := range p.failing {
		if p.deliveries > record.deliveries && !record.lastWasOvertaken {
			// Deliveries have resumed since its last failure, so its next try will tell.
			continue
		}

		// Under a rate limit, any record is refused a few times while others get through.
		mayBeBad := record.attempts > 0 || record.overtaken >= refusedAlone
		isOld := now.Sub(record.firstSent) >= p.timing.window
		if mayBeBad && isOld && !p.isShownBad(record) {
			places = append(places, at)
		}
	}

	slices.SortFunc(places, p.compareAge)
	return places
}

// activity says what holds records up, or is empty.
func (p *policy) activity(now time.Time) string {
	p.mu.Lock()
	defer p.mu.Unlock()

	if left := p.pauseAll.left(now); left > p.timing.longest {
		// No backoff is so long.
		return "pauses until " + now.Add(left).UTC().Format(time.TimeOnly) + " UTC, as Retry-After has asked"
	}
	if len(p.failing) == 0 {
		return ""
	}

	places := slices.Collect(maps.Keys(p.failing))
	return fmt.Sprintf("retries %s, the oldest at %s", plural.Count(len(places), "record"), slices.MinFunc(places, p.compareAge))
}

// compareAge orders failing records, the oldest first.
func (p *policy) compareAge(a, b place) int {
	return p.failing[a].firstSent.Compare(p.failing[b].firstSent)
}
