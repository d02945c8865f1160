package audit

import (
	"strings"
	"time"
)

const (
	// repeatPeriod is how long repeats are counted before a record tells their number.
	repeatPeriod = time.Minute
	// At most maxDistinct different events are recorded in a period, and maxDistinctPerSender of one
	// type and principal, so that a client that tries many names neither fills the disk nor hides
	// the others.
	maxDistinct          = 10_000
	maxDistinctPerSender = 1_000
	// maxRepeatBytes bounds the texts of a period's events.
	maxRepeatBytes = 8 << 20
	// tooMany is the reason of a record that stands for the events beyond those limits.
	tooMany = "too many different events to list"
)

type repeatKey struct {
	facts
	details string
}

type sender struct{ kind, principal string }

// allowance is what the events of a period have used of the limits.
type allowance struct{ events, bytes int }

// tally counts the events that no record has told yet.
type tally struct {
	key         repeatKey
	details     []string
	count       int64
	first, last time.Time
}

// repeats holds the events of one period. The zero value is empty.
type repeats struct {
	byKey    map[repeatKey]*tally
	ordered  []*tally
	bySender map[sender]allowance
	bytes    int
}

// add reports whether an event needs a record now. Otherwise it has counted it.
func (r *repeats) add(e *event, now time.Time) (first bool) {
	if r.byKey == nil {
		r.byKey, r.bySender = map[repeatKey]*tally{}, map[sender]allowance{}
	}
	key, who := repeatKey{e.facts, strings.Join(e.Details, "\x00")}, sender{e.Type, e.Principal}
	if r.byKey[key] == nil {
		used := r.bySender[who]
		full := len(r.ordered) >= maxDistinct || r.bytes >= maxRepeatBytes
		if !full && used.events < maxDistinctPerSender && used.bytes < maxRepeatBytes/8 {
			size := len(e.Principal) + len(e.Resource) + len(e.Reason) + 2*len(key.details)
			r.bySender[who], r.bytes = allowance{used.events + 1, used.bytes + size}, r.bytes+size
			r.insert(key, e.Details)
			return true
		}
		key = repeatKey{facts: facts{Type: e.Type, Outcome: e.Outcome, Reason: tooMany}}
		if used.events > 0 { // which bounds the number of these keys too
			key.Principal = e.Principal
		}
		if r.byKey[key] == nil {
			r.insert(key, nil)
		}
	}
	t := r.byKey[key]
	if t.count++; t.count == 1 {
		t.first = now
	}
	t.last = now
	return false
}

func (r *repeats) insert(key repeatKey, details []string) {
	t := &tally{key: key, details: details}
	r.byKey[key], r.ordered = t, append(r.ordered, t)
}

// events returns one event for each count.
func (r *repeats) events() (all []event) {
	for _, t := range r.ordered {
		if t.count > 0 {
			all = append(all, event{facts: t.key.facts, Details: t.details, Count: t.count, Since: stamp(t.first), Time: stamp(t.last)})
		}
	}
	return all
}

func stamp(t time.Time) string { return t.UTC().Format(timeLayout) }
