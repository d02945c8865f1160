package webhook

import (
	"fmt"
	"sync"
	"time"
)

const (
	// outageRecords is how many more records must begin to fail than are delivered, to show an outage.
	outageRecords = 2
	// pauseRecords is how many make an outage so large that each record's own backoff is not enough.
	pauseRecords = 16
	// quietRecords is the most deliveries in a row on a topic that counts as quiet.
	quietRecords = 20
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

// diagnosis is what the other requests say about the cause of a record's failure.
type diagnosis int

const (
	// noEvidence has no delivery that shows that the endpoint works. The record gets its attempts back.
	noEvidence diagnosis = iota
	// outage has new records fail too. The record gets its attempts back, unless others were delivered.
	outage
	// flapping has some failing records delivered, and others not yet. No attempt is used.
	flapping
	// badRecord has an endpoint that works. An attempt is used.
	badRecord
)

// failingRecord has failed, and is neither delivered nor given up.
type failingRecord struct {
	firstSent  time.Time
	lastFailed time.Time
	failures   int
	last       outcome
	// revoked is closed once the record's partition has gone. A redriven record's place would not tell.
	revoked <-chan struct{}

	// overtaken counts the failures that followed the delivery of another record.
	overtaken int
	// followsQuietDelivery says that a quiet topic had a delivery just before firstSent.
	followsQuietDelivery bool

	attempts     int // the failures that count
	firstAttempt time.Time
	// isStuck says that its last failure may be its own, and yet has not counted.
	isStuck bool

	// unexplained counts the failures in a row that may be its own, with no delivery since unexplainedSince.
	unexplained      int
	unexplainedSince time.Time
	// isSuperseded says that a later record of its key has been delivered.
	isSuperseded bool
}

// decision is what follows a failure.
type decision struct {
	giveUp    bool
	failures  int           // of the record so far
	wait      time.Duration // until its next request
	slowDown  bool          // fewer requests should be open
	sendAhead bool          // the next record of its key should be tried now
}

// policy decides when a record is sent, and when it is given up. It does no I/O, reads no clock, and is
// safe for concurrent use. docs/internals/connectors.md has its rules.
type policy struct {
	attempts int
	timing   timing

	mu      sync.Mutex
	failing map[place]*failingRecord

	// excess rises with each record that begins to fail, and falls, down to 0, with each that is finished.
	excess      int
	excessSince time.Time // when the request was sent that raised it from 0

	lastFailure       time.Time
	lastDelivery      time.Time
	lastFirstDelivery time.Time // by a record's first request
	lastRecovery      time.Time // the delivery of a record that had failed
	deliveriesInRow   int       // with no gap as long as timing.window

	ahead aheadState

	pauseAll     pause
	pauseRetries pause // holds back only the failing records
}

func newPolicy(attempts int, timing timing) *policy {
	return &policy{attempts: attempts, timing: timing, failing: map[place]*failingRecord{}}
}

// delay returns how long a record's request must still wait, or 0.
func (p *policy) delay(at place, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.failing[at] == nil {
		return p.pauseAll.left(now)
	}
	return p.retryDelay(now)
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

// noteDelivery takes a request that has succeeded.
func (p *policy) noteDelivery(at place, sent, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if now.Sub(p.lastDelivery) >= p.timing.window {
		p.deliveriesInRow = 0
	}
	p.deliveriesInRow++
	p.lastDelivery = now

	if p.failing[at] == nil {
		p.lastFirstDelivery = now
	} else {
		p.lastRecovery = now
		delete(p.failing, at)
	}

	// When an outage begins, slow requests from before it still succeed.
	if sent.After(p.excessSince) {
		p.lowerExcess()
	}

	p.pauseAll.resetBackoff()
	p.pauseRetries.resetBackoff()
	p.ahead.nextRound = time.Time{}
}

func (p *policy) lowerExcess() {
	p.excess = min(max(p.excess-1, 0), len(p.failing))
}

// decide takes a request that has not succeeded.
func (p *policy) decide(at place, o outcome, sent, now time.Time, revoked <-chan struct{}) decision {
	p.mu.Lock()
	defer p.mu.Unlock()

	record := p.failing[at]
	if record == nil && o.result == rejected {
		return decision{giveUp: true, failures: 1}
	}
	if record == nil {
		record = p.addFailing(at, sent)
	}

	record.revoked = revoked
	record.failures++
	if record.failures > 1 && p.lastDelivery.After(record.lastFailed) {
		record.overtaken++
	}

	isAttempt := false
	switch o.result {
	case failed:
		isAttempt = p.countAttempt(record, now)
		record.isStuck = !isAttempt
	case unavailable:
		record.isStuck = record.overtaken > 0
	}
	p.countUnexplained(record, o, now)
	record.last = o
	record.lastFailed = now
	p.lastFailure = now

	isExhausted := isAttempt && record.attempts >= p.attempts && now.Sub(record.firstAttempt) >= p.timing.window
	hasFailedLastTry := record.isSuperseded && o.result == failed
	if isExhausted || hasFailedLastTry || o.result == rejected {
		delete(p.failing, at)
		p.lowerExcess()
		return decision{giveUp: true, failures: record.failures}
	}

	p.pauseFor(record, o, sent, now)
	wait := p.retryDelay(now) + p.ownWait(record, isAttempt, o.retryAfter, now)
	slowDown := o.timedOut && p.excess >= outageRecords
	return decision{failures: record.failures, wait: wait, slowDown: slowDown, sendAhead: p.needsEvidence(record, now)}
}

// addFailing takes a record whose first request has failed.
func (p *policy) addFailing(at place, sent time.Time) *failingRecord {
	if p.excess == 0 {
		p.excessSince = sent
	}
	p.excess++

	// In steady traffic the next records tell more than the last ones. So do they after a recovery.
	isQuiet := p.deliveriesInRow <= quietRecords
	followsDelivery := sent.Sub(p.lastDelivery) < p.timing.window
	followsRecovery := p.lastDelivery.Sub(p.lastRecovery) < p.timing.window

	record := &failingRecord{firstSent: sent, followsQuietDelivery: isQuiet && followsDelivery && !followsRecovery}
	p.failing[at] = record
	return record
}

// diagnose judges a failure that may be the record's or the endpoint's.
func (p *policy) diagnose(record *failingRecord) diagnosis {
	hasEvidence := record.followsQuietDelivery || p.lastDelivery.After(record.firstSent)
	othersRecovered := p.lastRecovery.After(record.firstSent)
	worksNow := p.excess == 0 && p.lastFirstDelivery.After(record.lastFailed)
	isAlone := len(p.failing) == 1

	switch {
	case p.excess >= outageRecords:
		return outage
	case !hasEvidence:
		return noEvidence
	case othersRecovered && !worksNow && !isAlone:
		// Good records fail too, so each attempt needs evidence of its own.
		return flapping
	}
	return badRecord
}

// countAttempt brings a record's attempts up to date, and reports whether its failure has used one.
func (p *policy) countAttempt(record *failingRecord, now time.Time) bool {
	found := p.diagnose(record)
	if found == noEvidence && record.failures == 1 {
		// The other requests have had no time to succeed. If none does, the next failure takes this back.
		found = badRecord
	}

	switch found {
	case badRecord:
		if record.attempts == 0 {
			record.firstAttempt = now
		}
		record.attempts++
	case noEvidence:
		record.attempts = 0
	case outage:
		if !p.lastDelivery.After(record.lastFailed) {
			record.attempts = 0
		}
	}
	return found == badRecord
}

// pauseFor holds back other requests, if a failure calls for that.
func (p *policy) pauseFor(record *failingRecord, o outcome, sent, now time.Time) {
	isFirst := record.failures == 1
	isLargeOutage := p.excess >= pauseRecords

	switch {
	case o.retryAfter > 0:
		p.pauseAll.extendTo(now.Add(o.retryAfter))
	case isFirst && (o.result == unavailable || isLargeOutage):
		p.pauseAll.backOff(sent, now, p.timing)
	case isLargeOutage:
		// A record that fails again says nothing new, so it must not keep out one that could succeed.
		p.pauseRetries.backOff(sent, now, p.timing)
	}
}

// ownWait returns how long a record waits beyond any pause.
func (p *policy) ownWait(record *failingRecord, isAttempt bool, retryAfter time.Duration, now time.Time) time.Duration {
	if !isAttempt && record.unexplained > 1 {
		// Deliveries have stopped. The backoff begins anew, or sending ahead would be minutes away.
		return p.timing.backoff(record.unexplained)
	}
	if !isAttempt {
		// If only this record gets Retry-After, the others have more and more time between its pauses.
		doubled := retryAfter << min(record.overtaken, maxDoublings)
		return p.timing.backoff(record.failures) + min(doubled-retryAfter, maxRetryAfter)
	}

	wait := p.timing.backoff(record.attempts)
	if record.attempts+1 < p.attempts {
		return wait
	}

	// The next attempt is the last, and an outage needs time to show.
	return max(wait, p.timing.window-now.Sub(record.firstAttempt))
}

// forgetRevoked drops the records whose partitions have gone. The others keep their attempts and evidence.
func (p *policy) forgetRevoked() {
	p.mu.Lock()
	defer p.mu.Unlock()

	for at, record := range p.failing {
		select {
		case <-record.revoked:
			delete(p.failing, at)
		default:
		}
	}
	p.excess = min(p.excess, len(p.failing))
}

// isRetrying reports whether requests are paused, or the last one has failed and its record still waits.
func (p *policy) isRetrying(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	lastHasFailed := len(p.failing) > 0 && p.lastFailure.After(p.lastDelivery)
	return lastHasFailed || p.pauseAll.left(now) > 0
}

// oldestStuck returns the record that has been stuck longest, if one has for timing.window.
func (p *policy) oldestStuck(now time.Time) (oldest place, found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	before := now.Add(-p.timing.window)
	for at, record := range p.failing {
		if record.isStuck && record.firstSent.Before(before) {
			oldest = at
			found = true
			before = record.firstSent
		}
	}
	return oldest, found
}
