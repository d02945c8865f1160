package server

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A replication round costs three syncs and two round trips, whether it carries one record or a
// thousand. A producer that sends each record as it comes, without waiting for the answers,
// would get a round for each, until the processors are so busy that the rounds queue up. So
// the small requests of such a connection travel together:
//
//	requests   1  2  3  4  5                    6  7  8  9  10
//	           └─ linger ──┴─ round ─┴─ pause ─┘└─ linger ──┴─ round ─┴─ ...
//	                          consumers ▲      ▲ answers
//
// They linger until as many are there as the producer keeps in flight. It can then send nothing
// before it is answered, and collects its records into larger batches, which are cheaper yet
// and compress better: that is what the pause is for. It lies behind the round, so that the
// records are durable, and consumers have them, as early as can be.
//
// This buys processor time with latency. As in Linux's journal, the price follows what is
// measured: a machine with fast rounds waits little, and so does a producer that has records
// waiting, since it sends all its requests at once. Nobody waits who waits for each answer, or who
// sends batches of some size; and millrace.produce.linger.max.ms bounds linger and pause together.

const (
	// lingerRounds is how long company is waited for, in what a round takes.
	lingerRounds = 2
	// lingerGap bounds that for each request that is expected. A producer that lingers itself, as
	// Java's does for 5 ms, then never fills a convoy; else each pause would cause the next.
	lingerGap = 2500 * time.Microsecond
	// The pause ends when a convoy is as old as so many rounds, or so many times its linger.
	pauseRounds  = 8
	pauseLingers = 10
	// convoyDepth is how many requests a connection must have had unanswered at a time for
	// the next to expect company.
	convoyDepth = 3
	// smallBatch is the mean size of a connection's batches below which they may wait, in bytes. It is
	// below the 16 KiB at which Java's producer closes a batch: it could not make up for the wait.
	smallBatch = 12 << 10
	// A convoy with convoyBytes or convoyRequests is worth its round, and leaves.
	convoyBytes    = 128 << 10
	convoyRequests = 32
)

// produceOrder is the order of one connection's produce requests.
type produceOrder struct {
	// These are the reader's.
	last  *convoy
	peak  int // the most requests that were unanswered at a time since last began
	batch int // the bytes of a batch, smoothed

	unanswered atomic.Int32
	round      atomic.Int64 // the time.Duration from a convoy's departure to its first outcomes, smoothed
}

// convoy is produce requests of one connection that enter their partitions' queues together,
// most often a single one. From its departure on it has a goroutine, which they wait for.
type convoy struct {
	before <-chan struct{} // queued of the convoy before it; nil for the first
	queued chan struct{}   // closed when run has returned

	// These are the reader's.
	began    time.Time
	oldest   time.Duration // the age at which any pause ends
	timer    *time.Timer   // starts run; nil if it takes no more requests
	bytes    int
	expected int // requests

	mu       sync.Mutex
	requests []*producing // nil from its departure on

	// These may be read once queued is closed.
	left   time.Time
	resume time.Time // the end of the pause; zero without one
	panic  any       // what run panicked with
}

// send puts a request on its way, after limit at the latest.
func (o *produceOrder) send(ctx context.Context, p *producing, limit time.Duration) {
	depth := int(o.unanswered.Add(1))
	o.peak = max(o.peak, depth)
	o.batch += (p.size/max(len(p.items), 1) - o.batch) / 8
	mayWait := p.body.Acks != 0 && o.batch < smallBatch && p.size < convoyBytes
	if o.last != nil && o.last.board(p, mayWait) {
		return
	}
	c := &convoy{queued: make(chan struct{}), requests: []*producing{p}, bytes: p.size, expected: o.peak}
	if o.last != nil {
		c.before = o.last.queued
	}
	o.last, o.peak, p.convoy, p.first = c, depth, c, true
	round := time.Duration(o.round.Load())
	if !mayWait || c.expected < convoyDepth || min(round, limit) == 0 {
		go c.run(ctx)
		return
	}
	c.began, c.oldest = time.Now(), min(pauseRounds*round, limit)
	c.timer = time.AfterFunc(min(lingerRounds*round, time.Duration(c.expected-1)*lingerGap, limit), func() { c.run(ctx) })
}

// depart is called for every other request, so that those of a convoy follow each other.
func (o *produceOrder) depart() {
	if o.last != nil {
		o.last.depart()
	}
}

// pause is called by the answering goroutine when the outcomes of a convoy's first request are known.
// It has waited for them since turn; what kept it before, such as an earlier pause, is no part of a round.
func (o *produceOrder) pause(ctx context.Context, p *producing, turn time.Time) {
	if !p.acknowledged() {
		return // the client has something to do, and the time was no round's
	}
	round, took := o.round.Load(), min(time.Since(p.convoy.left), time.Since(turn))
	o.round.Store(round + (int64(took)-round)/8)
	if rest := time.Until(p.convoy.resume); rest >= time.Millisecond { // Go sleeps no shorter
		select {
		case <-time.After(rest):
		case <-ctx.Done():
		}
	}
}

// board adds a request unless the convoy has left. One that may not wait makes it leave.
func (c *convoy) board(p *producing, mayWait bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer == nil || c.requests == nil {
		return false
	}
	c.requests[len(c.requests)-1].next, p.convoy = p, c
	c.requests = append(c.requests, p)
	switch c.bytes += p.size; {
	case !mayWait || c.bytes >= convoyBytes || len(c.requests) >= convoyRequests:
		c.depart()
	case len(c.requests) == c.expected:
		c.resume = c.began.Add(min(pauseLingers*time.Since(c.began), c.oldest))
		c.depart()
	}
	return true
}

// depart ends the wait for company.
func (c *convoy) depart() {
	if c.timer != nil && c.timer.Stop() {
		c.timer.Reset(0)
	}
	c.timer = nil
}

// run prepares the batches, waits for its turn and queues them.
func (c *convoy) run(ctx context.Context) {
	defer close(c.queued)
	defer func() { c.panic = recover() }()
	c.mu.Lock()
	requests := c.requests
	c.requests, c.left = nil, time.Now()
	c.mu.Unlock()
	var items []*produceItem
	for _, p := range requests {
		p.prepare(ctx)
		items = append(items, p.items...)
	}
	// One partition after the other, or raft would begin a round with the first batch of each.
	slices.SortStableFunc(items, func(a, b *produceItem) int { return cmp.Compare(a.number, b.number) })
	if c.before != nil {
		<-c.before // also if the connection was given up
	}
	for _, item := range items {
		item.of.propose(ctx, item)
	}
	for _, p := range requests {
		p.pooled.Release()
	}
}
