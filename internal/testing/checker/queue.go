package checker

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// The violations that [Queue] reports, beside [Lost] and [Conflict].
const (
	// HeldTwice is a record that two workers held at once, from the leader of one term.
	HeldTwice Violation = "held twice"
	// Revived is a record that was delivered or settled again after a confirmed accept or reject,
	// with no redrive in between.
	Revived Violation = "revived"
	// Early is a released record that came back before its backoff had ended.
	Early Violation = "early"
	// Miscounted is a delivery count above the limit, or one that a confirmed release did not raise.
	Miscounted Violation = "miscounted"
	// WronglyDead is the dead letter of a record that was accepted, or that had deliveries left and
	// was never rejected.
	WronglyDead Violation = "wrongly dead"
)

// Ack is a type of acknowledgment, numbered as in the protocol.
type Ack int8

// The acknowledgments.
const (
	Accept Ack = iota + 1
	Release
	Reject
	Renew
)

// String names the acknowledgment in violations.
func (a Ack) String() string { return [...]string{"gap", "accept", "release", "reject", "renewal"}[a] }

// Position is where a record is.
type Position struct {
	Partition Partition
	Offset    int64
}

// String returns topic/number@offset.
func (p Position) String() string { return fmt.Sprintf("%s@%d", p.Partition, p.Offset) }

// Span is a stretch of time, such as that from a request to its response.
type Span struct{ From, To time.Time }

// String has the precision of a broker's log.
func (s Span) String() string {
	const layout = "15:04:05.000"
	return s.From.Format(layout) + " to " + s.To.Format(layout)
}

// Task is a record as a worker got it, or as its dead letter describes it.
type Task struct {
	Position
	// Record is from the value. It is 0 in a dead letter without a copy.
	Record     RecordID
	Deliveries int16
}

// Hold is a time for which a worker surely had a lock.
type Hold struct {
	Span
	Worker string
	Term   int32
}

// QueuePolicy is what the group's configuration promises.
type QueuePolicy struct {
	DeliveryLimit int16
	// Backoff is the shortest delay of a released record.
	Backoff time.Duration
}

// QueueCounts are the totals of a history.
type QueueCounts struct {
	// Produced counts the acknowledged records, Delivered the deliveries, and Holds those of them
	// that were compared with each other.
	Produced, Delivered, Holds int
	// Accepted, Released, Rejected and Renewed count confirmed acknowledgments.
	Accepted, Released, Rejected, Renewed int
	// Dead counts the records with a dead letter, and Exhausted those that nobody had rejected.
	Dead, Exhausted int
	// Redriven counts the confirmed redrives.
	Redriven int
}

// confirmation is an acknowledgment that succeeded.
type confirmation struct {
	Span
	ack        Ack
	deliveries int16
}

// fetch is a delivery.
type fetch struct {
	Span
	deliveries int16
}

// queued is the history of one position.
type queued struct {
	record    RecordID
	fetches   []fetch
	holds     []Hold
	confirmed []confirmation
	sent      [Renew + 1]bool // the acknowledgments that may have taken effect
	settled   Ack             // a confirmed Accept or Reject, before any redrive
	letters   []int64         // their offsets in the dead-letter topic
	redrive   *redrive        // nil without one
	reported  bool            // by Finish
}

// Queue checks the history of one share group that has a dead-letter topic. It reports each
// violation as soon as the history shows it, in whichever order the workers tell their parts;
// [Queue.Finish] adds those that only a complete history can show. Its methods may be called
// concurrently.
type Queue struct {
	policy QueuePolicy
	report func(Violation, string)

	mu      sync.Mutex
	records []Position // by RecordID - 1; the offset is -1 until it is known
	queued  map[Position]*queued
	trimmed map[Partition]int64
	counts  QueueCounts
}

// NewQueue returns an empty history. report must not call its methods.
func NewQueue(policy QueuePolicy, report func(v Violation, detail string)) *Queue {
	return &Queue{policy: policy, report: report, queued: map[Position]*queued{}, trimmed: map[Partition]int64{}}
}

func (q *Queue) violate(v Violation, at Position, format string, args ...any) {
	q.report(v, at.String()+" "+fmt.Sprintf(format, args...))
}

func (q *Queue) at(p Position) *queued {
	if q.queued[p] == nil {
		q.queued[p] = &queued{}
	}
	return q.queued[p]
}

// Write returns the id of a record that is about to be sent, once.
func (q *Queue) Write(p Partition) RecordID {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.records = append(q.records, Position{p, -1})
	return RecordID(len(q.records))
}

// Produced says where a record was acknowledged to its producer.
func (q *Queue) Produced(id RecordID, at Position) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.counts.Produced++
	q.locate(id, at)
}

// locate ties a record and a position to each other.
func (q *Queue) locate(id RecordID, at Position) {
	switch r := q.at(at); {
	case id < 1 || int(id) > len(q.records) || q.records[id-1].Partition != at.Partition:
		q.violate(Conflict, at, "has record %d, which nobody sent to that partition", id)
	case r.record != 0 && r.record != id:
		q.violate(Conflict, at, "has the records %d and %d", r.record, id)
	case q.records[id-1].Offset >= 0 && q.records[id-1] != at:
		q.violate(Conflict, at, "has record %d, which is at %s", id, q.records[id-1])
	default:
		r.record, q.records[id-1] = id, at
	}
}

// Trimming says that the records below a position are about to be deleted.
func (q *Queue) Trimming(below Position) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.trimmed[below.Partition] = max(q.trimmed[below.Partition], below.Offset)
}

// Delivered says that a fetch has acquired a record.
func (q *Queue) Delivered(t Task, request Span) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.counts.Delivered++
	q.locate(t.Record, t.Position)
	if t.Deliveries < 1 || t.Deliveries > q.policy.DeliveryLimit {
		q.violate(Miscounted, t.Position, "has delivery %d of %d", t.Deliveries, q.policy.DeliveryLimit)
	}
	r, f := q.at(t.Position), fetch{request, t.Deliveries}
	r.fetches = append(r.fetches, f)
	for _, c := range r.confirmed {
		q.compare(t.Position, c, f)
	}
}

// compare checks a delivery against a confirmation. A fetch that began before that may have got the
// record first, and from an earlier leader.
func (q *Queue) compare(at Position, c confirmation, f fetch) {
	switch {
	case !f.From.After(c.To):
	case q.at(at).redrive.mayExplain(c.Span, f.Span): // then the record has begun anew
	case c.ack != Release:
		q.violate(Revived, at, "was delivered (%s) after its %s (%s)", f.Span, c.ack, c.Span)
	case f.deliveries <= c.deliveries:
		q.violate(Miscounted, at, "has delivery %d (%s) after the release of delivery %d (%s)", f.deliveries, f.Span, c.deliveries, c.Span)
	case f.To.Sub(c.From) < q.policy.Backoff:
		q.violate(Early, at, "was delivered (%s) within %v of its release (%s)", f.Span, q.policy.Backoff, c.Span)
	}
}

// Held says for how long a worker had a record. It is called at most once for a delivery.
func (q *Queue) Held(at Position, h Hold) {
	if !h.From.Before(h.To) {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.counts.Holds++
	r := q.at(at)
	for _, other := range r.holds {
		if other.Term == h.Term && other.From.Before(h.To) && h.From.Before(other.To) {
			q.violate(HeldTwice, at, "was with %s (%s) and %s (%s) in term %d", other.Worker, other.Span, h.Worker, h.Span, h.Term)
		}
	}
	r.holds = append(r.holds, h)
}

// Acknowledging says that an acknowledgment is about to be sent. It may take effect whatever the
// response, since a leader can be deposed while its write is in flight.
func (q *Queue) Acknowledging(t Task, ack Ack) {
	q.mu.Lock()
	defer q.mu.Unlock()

	r := q.at(t.Position)
	r.sent[ack] = true
	if r.redrive != nil && ack == Accept {
		r.redrive.acceptSent = true
	}
}

// Confirmed says that an acknowledgment has succeeded.
func (q *Queue) Confirmed(t Task, ack Ack, request Span) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch ack {
	case Accept:
		q.counts.Accepted++
	case Release:
		q.counts.Released++
	case Reject:
		q.counts.Rejected++
	case Renew:
		q.counts.Renewed++
		return
	}

	r, c := q.at(t.Position), confirmation{request, ack, t.Deliveries}
	if ack != Release {
		q.settle(t.Position, c)
	}
	r.confirmed = append(r.confirmed, c)
	for _, f := range r.fetches {
		q.compare(t.Position, c, f)
	}
}

// settle notes a confirmed accept or reject. A record can have one before its redrive, and one after it.
func (q *Queue) settle(at Position, c confirmation) {
	r := q.at(at)
	settled, mayRepeat := &r.settled, false
	if r.redrive.covers(c.Span) {
		settled, mayRepeat = &r.redrive.settled, r.redrive.inDoubt
	}

	if *settled != 0 && !mayRepeat {
		q.violate(Revived, at, "has a confirmed %s (%s) beside its %s", c.ack, c.Span, *settled)
	}
	*settled = c.ack
}

// DeadLetter says that the dead-letter topic has a record at an offset. A new leader may repeat a letter.
func (q *Queue) DeadLetter(t Task, offset int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.Record != 0 {
		q.locate(t.Record, t.Position)
	} else if t.Offset >= q.trimmed[t.Partition] {
		q.violate(Lost, t.Position, "is not copied to its dead letter")
	}
	r := q.at(t.Position)
	if !r.sent[Reject] && t.Deliveries < q.policy.DeliveryLimit {
		q.violate(WronglyDead, t.Position, "was not rejected, and is dead after delivery %d of %d", t.Deliveries, q.policy.DeliveryLimit)
	}

	if len(r.letters) == 0 {
		q.counts.Dead++
		if !r.sent[Reject] {
			q.counts.Exhausted++
		}
	}
	if !slices.Contains(r.letters, offset) {
		r.letters = append(r.letters, offset)
	}
}

// Finish checks how each record has ended. The group must have nothing left to do, and all dead
// letters must have been read.
func (q *Queue) Finish() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for at, r := range q.queued {
		dead := len(r.letters) > 0
		trimmed := at.Offset < q.trimmed[at.Partition]
		afterRedrive := r.redrive.unfinished(len(r.letters), trimmed)

		switch {
		case r.reported:
		case dead && r.settled == Accept:
			q.violate(WronglyDead, at, "was accepted, and has a dead letter")
		case !dead && r.settled == Reject:
			q.violate(Lost, at, "was rejected, and has no dead letter")
		case !dead && !r.sent[Accept] && !trimmed:
			q.violate(Lost, at, "is neither accepted, dead nor trimmed; its deliveries: %v", r.fetches)
		case afterRedrive != "":
			q.violate(Lost, at, "%s; its deliveries: %v", afterRedrive, r.fetches)
		default:
			continue
		}
		r.reported = true
	}
}

// Counts returns the totals.
func (q *Queue) Counts() QueueCounts {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.counts
}
