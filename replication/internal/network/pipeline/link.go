// Package pipeline decides when a leader sends a follower further entries before the response to
// the last ones. It does no I/O and reads no clock; package raftgroup does both, and puts such requests
// back in order on the follower (docs/internals/pipelining.md).
//
// A [Link] is the way to another broker, which all partitions share. A [Window] is what one
// partition has in flight to one follower.
package pipeline

import (
	"cmp"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

const (
	// minRoundTrip is about the processor time of a small request. On a quicker link it is cheaper
	// to wait for the response, and to send more entries at once.
	minRoundTrip = 500 * time.Microsecond
	// A link's round trip is its quickest ping of the last one or two pingPeriods.
	pingPeriod = 10 * time.Second
	// requestsPerRoundTrip is how many small requests a partition may send in one round trip.
	requestsPerRoundTrip = 8

	// A response is late after twice the round trip and storeTime.
	storeTime = 5 * time.Millisecond

	// MaxLinkBytes bounds the pipelined requests of all partitions to one broker.
	MaxLinkBytes = 16 << 20
	// They also take no more than this part of a broker's memory for one peer's requests. If waiting
	// requests filled that, the request that they wait for could not be read.
	peerMemoryParts = 4
	// requestOverhead is what a request counts beside its entries.
	requestOverhead = 4 << 10
	// minGrowth is the least that a timely response adds to a link's limit.
	minGrowth = 4 * requestOverhead
	// untriedLimit is how far the limit grows however little is in flight.
	untriedLimit = 256 << 10
)

// Links has a broker's link to each other broker. It is safe for concurrent use.
type Links struct {
	maxBytes int64 // of each link

	mu     sync.Mutex
	byNode map[metadata.NodeID]*Link
}

// NewLinks returns the links of a broker whose peers have peerMemory bytes for its requests. None
// allows pipelining before its round trip is known.
func NewLinks(peerMemory int64) *Links {
	return &Links{
		maxBytes: min(peerMemory/peerMemoryParts, MaxLinkBytes),
		byNode:   map[metadata.NodeID]*Link{},
	}
}

// To returns the link to a broker. A nil Links returns one that never allows pipelining.
func (l *Links) To(node metadata.NodeID) *Link {
	if l == nil {
		return &Link{}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byNode[node] == nil {
		l.byNode[node] = &Link{maxBytes: l.maxBytes}
	}
	return l.byNode[node]
}

// Link limits the bytes of the pipelined requests to one broker. The limit grows while responses
// are timely, and is halved after a late one. So pipelining ends where requests only queue: for the
// network, the follower's disk, or a processor. It is safe for concurrent use.
type Link struct {
	maxBytes int64

	mu sync.Mutex

	periodEnd    time.Time
	quickest     time.Duration // of the pings in this period; 0 before the first
	lastQuickest time.Duration // of those in the period before

	limit    int64
	halvedAt time.Time
	inFlight int64
	accepted int64
}

// MaxBytes returns the highest that the limit may become. The requests of catch-up may take as much
// again, since their connection has memory of its own.
func (l *Link) MaxBytes() int64 {
	return cmp.Or(l.maxBytes, MaxLinkBytes)
}

// Stats describes a link, for metrics.
type Stats struct {
	// RoundTrip is 0 before the first ping has returned.
	RoundTrip time.Duration
	// Limit is how many bytes of pipelined requests may be in flight; 0 if the link takes none.
	Limit int64
	// Accepted counts the pipelined requests that the broker has accepted.
	Accepted int64
}

// Stats returns the link's figures.
func (l *Link) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()

	stats := Stats{RoundTrip: l.roundTripLocked(), Accepted: l.accepted}
	if l.pipelinesLocked() {
		stats.Limit = l.limit
	}
	return stats
}

// NoteAccepted counts a pipelined request whose entries the broker has stored.
func (l *Link) NoteAccepted() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accepted++
}

// NotePing records the round trip of a ping.
func (l *Link) NotePing(took time.Duration, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if now.Before(l.periodEnd) {
		l.quickest = min(l.quickest, took)
		return
	}

	l.periodEnd = now.Add(pingPeriod)
	l.lastQuickest = l.quickest
	l.quickest = took
}

// ForgetPings makes the round trip unknown.
func (l *Link) ForgetPings() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.periodEnd = time.Time{}
	l.quickest, l.lastQuickest = 0, 0
}

// roundTripLocked returns the link's round trip without any queue, or 0 if it is not known.
func (l *Link) roundTripLocked() time.Duration {
	if l.lastQuickest == 0 {
		return l.quickest
	}
	return min(l.quickest, l.lastQuickest)
}

// Pipelines reports whether the broker is far enough for pipelining.
func (l *Link) Pipelines() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pipelinesLocked()
}

// pipelinesLocked is Pipelines for a caller that holds the lock.
func (l *Link) pipelinesLocked() bool {
	return l.roundTripLocked() >= minRoundTrip
}

// Interval returns the least time between two small requests of one partition.
func (l *Link) Interval() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.roundTripLocked()/requestsPerRoundTrip, minRoundTrip)
}

// NoteResponse adjusts the limit by how long a request with entries took, pipelined or not.
func (l *Link) NoteResponse(bytes int64, sentAt, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if now.Sub(sentAt) > 2*l.roundTripLocked()+storeTime {
		l.halveLocked(sentAt, now)
		return
	}

	// The response shows only that the link carries what is in flight. Small writes would otherwise
	// raise the limit of a narrow link to the largest, and a burst would then fill it for seconds.
	// A pipelined request is still in flight, and so counts twice. That leaves room for a larger one.
	tried := l.inFlight + bytes + requestOverhead
	ceiling := min(max(2*tried, untriedLimit), l.maxBytes)
	if l.limit >= ceiling {
		return
	}

	growth := max(bytes+requestOverhead, minGrowth)
	l.limit = min(l.limit+growth, ceiling)
}

// NoteFailure counts a pipelined request that has failed like a late one.
func (l *Link) NoteFailure(sentAt, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.halveLocked(sentAt, now)
}

// halveLocked halves the limit, unless that has happened since the request was sent: one pause
// delays all requests in flight.
func (l *Link) halveLocked(sentAt, now time.Time) {
	if sentAt.Before(l.halvedAt) {
		return
	}
	l.limit /= 2
	l.halvedAt = now
}

// HasRoom reports whether the smallest request would be within the limit.
func (l *Link) HasRoom() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inFlight+requestOverhead <= l.limit
}

// Reserve counts a request with entries of that size as in flight, if it is within the limit.
func (l *Link) Reserve(bytes int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.inFlight+bytes+requestOverhead > l.limit {
		return false
	}
	l.inFlight += bytes + requestOverhead
	return true
}

// Resize corrects a reservation. That may exceed the limit, by an entry that is larger than expected.
func (l *Link) Resize(reserved, actual int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight += actual - reserved
}

// Release undoes Reserve.
func (l *Link) Release(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight -= bytes + requestOverhead
}
