package raftgroup

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
)

// arrivalQueue holds the pipelined requests that a follower has received, each until its log has the
// entries before it. Requests may overtake each other, since each has a goroutine of its own on both
// brokers. The zero value is empty. It is safe for concurrent use.
type arrivalQueue struct {
	mu      sync.Mutex
	waiting []*queuedRequest
	// refusedTerm is the term of the last request with entries if that was not stored, and else 0.
	refusedTerm uint64
}

// queuedRequest is a pipelined request on a follower.
type queuedRequest struct {
	request *raft.AppendEntriesRequest
	bytes   int

	// Retry has a value when Take or InVain may decide otherwise.
	Retry chan struct{}
	// outcome has a value once the request's batch has been handled.
	outcome chan batchOutcome
}

// batchOutcome is raft's response to a batch, or the reason why it has given none.
type batchOutcome struct {
	Response *raft.AppendEntriesResponse
	Err      error
}

// batchLimits bounds a batch of several requests.
type batchLimits struct {
	Entries int
	Bytes   int
}

// arrivalBatch is consecutive requests that a follower stores with one sync. Without batches, a follower
// whose disk is slower than its leader's would sync once for each request in flight.
type arrivalBatch struct {
	// Request has the entries of all of them. The leader could have sent it as it is.
	Request *raft.AppendEntriesRequest

	arrivals []*queuedRequest
	bytes    int
}

// Add queues a request. The caller removes it when it stops waiting.
func (q *arrivalQueue) Add(request *raft.AppendEntriesRequest) *queuedRequest {
	arrival := &queuedRequest{request: request, Retry: make(chan struct{}, 1), outcome: make(chan batchOutcome, 1)}
	for _, entry := range request.Entries {
		arrival.bytes += len(entry.Data)
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, arrival)
	return arrival
}

// Remove takes a request out of the queue. It reports false if a batch has taken it already.
func (q *arrivalQueue) Remove(arrival *queuedRequest) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.removeLocked(arrival)
}

// removeLocked is Remove for a caller that holds the lock.
func (q *arrivalQueue) removeLocked(arrival *queuedRequest) bool {
	position := slices.Index(q.waiting, arrival)
	if position < 0 {
		return false
	}
	q.waiting = slices.Delete(q.waiting, position, position+1)
	return true
}

// NoteAppend records whether the entries of a request of any kind were stored, and tells the waiting
// requests.
func (q *arrivalQueue) NoteAppend(term uint64, stored bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.refusedTerm = term
	if stored {
		q.refusedTerm = 0
	}
	for _, arrival := range q.waiting {
		syncutil.Signal(arrival.Retry)
	}
}

// InVain reports whether the entries that a request waits for will not come: they were refused, or
// the follower is in a later term than their leader.
func (q *arrivalQueue) InVain(arrival *queuedRequest, currentTerm uint64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return arrival.request.Term == q.refusedTerm || arrival.request.Term < currentTerm
}

// Take returns a batch of a request and those that follow it without a gap. It returns nil while
// the log, which ends at lastIndex, lacks the entry before the request, and if another batch has it.
func (q *arrivalQueue) Take(first *queuedRequest, lastIndex uint64, limits batchLimits) *arrivalBatch {
	if first.request.PrevLogEntry > lastIndex {
		return nil
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.removeLocked(first) {
		return nil
	}

	merged := *first.request
	batch := &arrivalBatch{Request: &merged, arrivals: []*queuedRequest{first}, bytes: first.bytes}
	for {
		position := slices.IndexFunc(q.waiting, batch.isContinuedBy)
		if position < 0 {
			return batch
		}

		next := q.waiting[position]
		if !batch.hasRoomFor(next, limits) {
			return batch
		}

		q.removeLocked(next)
		batch.add(next)
	}
}

// isContinuedBy reports whether a request is of the same term, and so of the same leader, and begins
// right after the batch's last entry.
func (b *arrivalBatch) isContinuedBy(next *queuedRequest) bool {
	entries := b.Request.Entries
	if len(entries) == 0 || next.request.Term != b.Request.Term {
		return false
	}

	last := entries[len(entries)-1]
	return next.request.PrevLogEntry == last.Index && next.request.PrevLogTerm == last.Term
}

// hasRoomFor reports whether the batch would stay within the limits with another request.
func (b *arrivalBatch) hasRoomFor(next *queuedRequest, limits batchLimits) bool {
	entries := len(b.Request.Entries) + len(next.request.Entries)
	return entries <= limits.Entries && b.bytes+next.bytes <= limits.Bytes
}

// add appends a request's entries to the batch.
func (b *arrivalBatch) add(next *queuedRequest) {
	b.Request.Entries = append(b.Request.Entries, next.request.Entries...)
	b.Request.LeaderCommitIndex = max(b.Request.LeaderCommitIndex, next.request.LeaderCommitIndex)
	b.arrivals = append(b.arrivals, next)
	b.bytes += next.bytes
}

// Finish gives each request of the batch the same outcome.
func (b *arrivalBatch) Finish(outcome batchOutcome) {
	for _, arrival := range b.arrivals {
		arrival.outcome <- outcome
	}
}
