package webhook

import (
	"slices"
	"time"
)

const (
	// spacedRecords is how many of the oldest records are sent one by one after a pause.
	spacedRecords = 4
	// maxOvertakers is how many deliveries may pass a record that was refused for all of its turn.
	maxOvertakers = 4
	// maxTurnBackoffs is the number of failures from which the pauses within a turn grow no longer.
	maxTurnBackoffs = 4
)

// limitedQueue has the records that a rate limit has refused, and lets them go first after a pause.
//
// An endpoint may also refuse some records for ever. So the order holds only for a turn, which is
// timing.turn from the first refusal after a delivery. Then the others are tried, before the next turn.
type limitedQueue struct {
	places []place // the oldest first
	// showsLimit says that it has had two records since it was empty. One alone may be refused for itself.
	showsLimit bool

	refusedSince time.Time // zero if nothing was refused since the last delivery
	turnEndsAt   time.Time
	isTurnOver   bool

	// hasOldestHadTurn says that a turn has ended without its delivery. overtakers counts from then.
	hasOldestHadTurn bool
	overtakers       int
	suspendedUntil   time.Time
}

// isOrdering reports whether the queue decides when records are sent.
func (q *limitedQueue) isOrdering(now time.Time) bool {
	return q.showsLimit && !q.isTurnOver && !now.Before(q.suspendedUntil)
}

// rank returns a queued record's position, or spacedRecords for all later ones.
func (q *limitedQueue) rank(at place) int {
	spaced := q.places[:min(len(q.places), spacedRecords)]
	if i := slices.Index(spaced, at); i >= 0 {
		return i
	}
	return spacedRecords
}

// rankOfNew returns the rank of the records that have not been sent yet.
func (q *limitedQueue) rankOfNew() int { return min(len(q.places), spacedRecords+1) }

func (q *limitedQueue) add(at place) {
	q.places = append(q.places, at)
	q.showsLimit = len(q.places) > 1
}

func (q *limitedQueue) remove(at place) {
	i := slices.Index(q.places, at)
	q.places = slices.Delete(q.places, i, i+1)

	if len(q.places) == 0 {
		q.showsLimit = false
	}
	if i == 0 {
		q.hasOldestHadTurn = false
		q.overtakers = 0
	}
}

// noteRefusal begins or ends a turn, for a request that was sent at some time.
func (q *limitedQueue) noteRefusal(sent, now time.Time, t timing) {
	haveOthersTried := sent.Sub(q.turnEndsAt) > t.recheck()
	isOutage := now.Sub(q.refusedSince) >= t.contention()

	switch {
	case q.refusedSince.IsZero():
		q.refusedSince = now
		q.turnEndsAt = now.Add(t.turn())

	case !q.isTurnOver && now.After(q.turnEndsAt):
		q.isTurnOver = true
		q.turnEndsAt = now
		q.hasOldestHadTurn = true

	case q.isTurnOver && haveOthersTried && !isOutage:
		// The others are refused too, so another copy may be taking all that the limit allows.
		q.isTurnOver = false
		q.turnEndsAt = now.Add(t.turn())
	}
}

// noteDelivery allows the next turn. The delivered record has been removed.
func (q *limitedQueue) noteDelivery() {
	q.refusedSince = time.Time{}
	q.isTurnOver = false

	if q.hasOldestHadTurn {
		q.overtakers++
	}
}

// isRefusedForItself reports whether a refused record is the oldest, and the endpoint has taken others instead.
// Only a queue that is not empty has overtakers.
func (q *limitedQueue) isRefusedForItself(at place) bool {
	return q.overtakers >= maxOvertakers && q.places[0] == at
}
