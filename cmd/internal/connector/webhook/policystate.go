package webhook

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plural"
)

// This file has what a policy tells the user. None of it changes a decision.

// isRetrying reports whether the connector waits for its endpoint.
func (p *policy) isRetrying(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	awaitsRetry := p.lastHasFailed && len(p.failing) > 0
	return awaitsRetry || p.pause.left(now) > 0 || p.deadInRow >= longStreak
}

// limitWarning names the limit that holds records back, or is empty.
func (p *policy) limitWarning(now time.Time) string {
	p.mu.Lock()
	defer p.mu.Unlock()

	switch {
	case p.deadInRow >= longStreak:
		return fmt.Sprintf("%d records in a row became dead letters, so at most one more does in %s until the endpoint accepts one; "+
			"fix the endpoint, and redrive them", longStreak, p.timing.longest)
	case p.isBlocked(now) && !p.isUnavailable():
		return fmt.Sprintf("the buffer is full behind %s, so other keys wait too", plural.Count(len(p.failing), "failing record"))
	}
	return ""
}

// isUnavailable reports whether no failing record is to blame for its last failure.
func (p *policy) isUnavailable() bool {
	for _, record := range p.failing {
		if record.lastResult != unavailable {
			return false
		}
	}
	return true
}

// stuck returns the records that may be bad, but whose failures do not count, oldest first.
func (p *policy) stuck(now time.Time) (places []place) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for at, record := range p.failing {
		willCount := record.lastCounted || p.acceptedSent.After(record.failedAt)
		failsAlone := record.lastResult == failed && !willCount
		// Under a rate limit, any record is refused a few times while others get through.
		isAlwaysRefused := record.excused >= longStreak

		isOld := now.Sub(record.firstSent) >= p.timing.patience
		if isOld && (failsAlone || isAlwaysRefused) {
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

	if left := p.pause.left(now); left > p.timing.longest {
		// No backoff is so long.
		return "pauses until " + now.Add(left).UTC().Format(time.TimeOnly) + " UTC, as Retry-After has asked"
	}
	if len(p.failing) == 0 {
		return ""
	}

	places := slices.Collect(maps.Keys(p.failing))
	text := fmt.Sprintf("retries %s, the oldest at %s", plural.Count(len(places), "record"), slices.MinFunc(places, p.compareAge))
	if p.isBlocked(now) {
		return "has a full buffer, and " + text
	}
	return text
}

// compareAge orders failing records, the oldest first.
func (p *policy) compareAge(a, b place) int {
	return p.failing[a].firstSent.Compare(p.failing[b].firstSent)
}
