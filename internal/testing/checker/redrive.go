package checker

import "time"

// redrive is the history of a record from its redrive on. A record gets at most one, which may take
// several requests. It begins after a dead letter was read, and so after the record's last lock.
type redrive struct {
	began time.Time
	// inDoubt says that a request has had no certain outcome, so the record may be requeued twice.
	inDoubt   bool
	confirmed bool

	acceptSent bool
	settled    Ack // a confirmed Accept or Reject
}

// Redriving says that the first request to redrive a dead record is about to be sent.
func (q *Queue) Redriving(at Position, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.at(at).redrive = &redrive{began: now}
}

// RedriveInDoubt says that a request may have taken effect, or may still. It is called before the next.
func (q *Queue) RedriveInDoubt(at Position) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.at(at).redrive.inDoubt = true
}

// Redriven says that a leader has confirmed the redrive.
func (q *Queue) Redriven(at Position) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.counts.Redriven++
	q.at(at).redrive.confirmed = true
}

// OriginalGone says that a leader has not found the record of a redrive.
func (q *Queue) OriginalGone(at Position) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if at.Offset >= q.trimmed[at.Partition] {
		q.violate(Lost, at, "is not trimmed, and its redrive does not find it")
	}
}

// covers reports whether an acknowledgment is of a delivery that followed the redrive. It is false for nil.
func (d *redrive) covers(ack Span) bool { return d != nil && ack.From.After(d.began) }

// mayExplain reports whether the redrive may have come between an acknowledgment and a delivery.
func (d *redrive) mayExplain(ack, delivery Span) bool {
	if d == nil || delivery.To.Before(d.began) {
		return false
	}
	return !d.covers(ack) || d.inDoubt
}

// unfinished returns what a record that has so many letters lacks after its redrive, or "". A second
// letter may be a repeat of the first, which hides a loss and causes no false report.
func (d *redrive) unfinished(letters int, trimmed bool) string {
	switch {
	case d == nil || letters > 1:
		return ""
	case d.settled == Reject:
		return "was rejected after its redrive, and has no second dead letter"
	case d.confirmed && !d.acceptSent && !trimmed:
		return "is neither accepted, dead nor trimmed after its confirmed redrive"
	}
	return ""
}
