package pipeline

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/planted"
)

const (
	// MaxEntries bounds the entries of a request, raft's own or pipelined, and of a follower's batch.
	MaxEntries = 256
	// MaxRequests bounds the pipelined requests of one partition to one follower.
	MaxRequests = 16
)

// Request is an AppendEntries with entries.
type Request struct {
	Last     uint64 // the index of its last entry
	LastTerm uint64
	Bytes    int64
	SentAt   time.Time
}

// windowState says whether a window takes another request.
type windowState uint8

const (
	// ready: it does.
	ready windowState = iota
	// preparing: the next request's entries are being read. Where the one after it begins is not
	// known yet.
	preparing
	// ended: it takes none, and raft sends all that the follower has not acknowledged.
	ended
)

// Window is a sequence of requests to one follower in one term, each of which begins where the one
// before ends. The first is raft's own, and the others are pipelined. The caller guards it.
type Window struct {
	state    windowState
	newest   Request
	inFlight []Request // oldest first

	acknowledged uint64   // the follower has the entries up to here
	unreported   Accepted // since the last call of Report

	changed chan struct{} // nil unless somebody waits
}

// Accepted describes requests that a follower has accepted.
type Accepted struct {
	Bytes int64
	Took  time.Duration // of the last response
}

// NewWindow returns a window with raft's request in flight.
func NewWindow(first Request) *Window {
	return &Window{newest: first, inFlight: []Request{first}}
}

// WantsRequest reports whether a pipelined request should follow, if the leader's log ends at
// stored. With no request in flight, raft sends the next entries itself. A nil Window wants none.
func (w *Window) WantsRequest(stored uint64) bool {
	return w != nil && w.state == ready && len(w.inFlight) > 0 && stored > w.newest.Last
}

// Prepare begins a pipelined request, and returns the one that it follows. Add, Cancel or End is next.
func (w *Window) Prepare() (previous Request) {
	w.state = preparing
	return w.newest
}

// Cancel undoes Prepare.
func (w *Window) Cancel() {
	if w.state == preparing {
		w.state = ready
	}
	w.wake()
}

// Add counts the prepared request as in flight. It reports false if the window has ended meanwhile.
func (w *Window) Add(request Request) bool {
	if w.state == ended {
		return false
	}

	w.state = ready
	w.newest = request
	w.inFlight = append(w.inFlight, request)
	return true
}

// Acknowledge records that the follower has accepted a request. That proves the earlier ones too,
// whose responses may be late.
func (w *Window) Acknowledge(request Request, now time.Time) {
	for len(w.inFlight) > 0 && w.inFlight[0].Last <= request.Last {
		w.unreported.Bytes += w.inFlight[0].Bytes
		w.inFlight = slices.Delete(w.inFlight, 0, 1)
	}

	w.unreported.Took = now.Sub(request.SentAt)
	w.acknowledged = max(w.acknowledged, request.Last)
	w.wake()
}

// Fail records that a request was lost or rejected. That ends the window, since the follower may
// lack what later requests build on.
func (w *Window) Fail() {
	if planted.FailedRequestCounted {
		w.acknowledged = w.newest.Last
	}
	w.End()
}

// End makes the window take no further request.
func (w *Window) End() {
	w.state = ended
	w.wake()
}

// Step is what the leader does with a request of raft's.
type Step uint8

const (
	// Send the request: the window has not brought its first entry to the follower, and will not.
	Send Step = iota
	// Wait until the window has changed: that entry is on its way.
	Wait
	// Respond from Report: the follower has acknowledged that entry.
	Respond
)

// StepFor decides about a request of raft's that begins with the entry first. A nil Window says Send.
func (w *Window) StepFor(first uint64) Step {
	switch {
	case w == nil:
		return Send
	case first <= w.acknowledged:
		return Respond
	case w.state == ended:
		return Send
	case first <= w.newest.Last:
		return Wait
	case w.state == preparing && first == w.newest.Last+1:
		return Wait
	default:
		return Send
	}
}

// Report returns the last entry that the follower has acknowledged, and what it has accepted since
// the last report.
func (w *Window) Report() (acknowledged uint64, accepted Accepted) {
	accepted = w.unreported
	w.unreported.Bytes = 0
	return w.acknowledged, accepted
}

// GoesBeyond reports whether the window has requests, sent or being prepared, with entries after index.
func (w *Window) GoesBeyond(index uint64) bool {
	return w.StepFor(index+1) != Send
}

// HasInFlight reports whether the window waits for a response.
func (w *Window) HasInFlight() bool {
	return w != nil && w.state != ended && len(w.inFlight) > 0
}

// OldestSentAt returns when the oldest request in flight was sent, if there is one.
func (w *Window) OldestSentAt() (sentAt time.Time, found bool) {
	if !w.HasInFlight() {
		return time.Time{}, false
	}
	return w.inFlight[0].SentAt, true
}

// Changed returns a channel that is closed when StepFor or HasInFlight may decide otherwise.
func (w *Window) Changed() <-chan struct{} {
	if w.changed == nil {
		w.changed = make(chan struct{})
	}
	return w.changed
}

// wake closes the channel that Changed has returned.
func (w *Window) wake() {
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}
