package produce

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A replication round costs three syncs and two round trips, whether it carries one record or a
// thousand. A producer that sends each record at once, without waiting for responses, would get a
// round for each, until the processors are so busy that the rounds queue up. So the broker batches
// the small requests of such a connection:
//
//	requests   1  2  3  4  5                    6  7  8  9  10
//	           └─ linger ──┴─ round ─┴─ pause ─┘└─ linger ──┴─ round ─┴─ ...
//	                          consumers ▲      ▲ responses
//
// Requests linger until as many have arrived as the producer keeps in flight. The producer then
// cannot send until it gets a response, and collects its records into larger batches, which are
// cheaper still and compress better. The pause prolongs that time. It comes after the round, so
// that the records are durable and visible to consumers as early as possible.
//
// This trades latency for processor time. As in Linux's journal, the delay follows measurements: a
// machine with fast rounds waits little, and so does a producer with a backlog, since it sends all
// its requests at once. A producer that waits for each response, or that sends sizable batches, is
// never delayed. Nor is a transactional one, whose commit waits for every response.
// millrace.produce.linger.max.ms bounds linger and pause together.

const (
	// lingerRounds is how long a produceBatch waits for more requests, in replication rounds.
	lingerRounds = 2
	// lingerGap caps that wait for each expected request. A producer that lingers itself, as Java's
	// does for 5 ms, then never fills a produceBatch; otherwise each pause would cause the next.
	lingerGap = 2500 * time.Microsecond
	// The pause ends when the age of a produceBatch reaches this many rounds, or this many times
	// its linger.
	pauseRounds  = 8
	pauseLingers = 10
	// lingerDepth is how many requests a connection must have had in flight at once for the next
	// one to linger.
	lingerDepth = 3
	// smallBatch is the mean record batch size, in bytes, below which a connection's requests may
	// linger. It is below the 16 KiB at which Java's producer closes a batch, since that producer
	// could not make up for the wait with larger batches.
	smallBatch = 12 << 10
	// A produceBatch with flushBytes or flushRequests is worth a round, and is flushed.
	flushBytes    = 128 << 10
	flushRequests = 32
)

// Pipeline orders and batches the Produce requests of one connection. The zero value is ready to
// use.
type Pipeline struct {
	// Only the connection's reader uses these.
	last       *produceBatch
	peak       int // the most requests in flight at once since last was started
	batchBytes int // moving average of the size of a record batch

	inFlight atomic.Int32
	round    atomic.Int64 // moving average of the time.Duration from a flush to its first results
}

// produceBatch holds requests of one connection that enter their partitions' queues together;
// usually it holds one. Once flushed, it runs on a goroutine of its own, which its requests wait
// for.
type produceBatch struct {
	before <-chan struct{} // queued of the previous produceBatch; nil for the first
	queued chan struct{}   // closed when run has returned

	// Only the connection's reader uses these.
	began    time.Time
	oldest   time.Duration // the age at which any pause ends
	timer    *time.Timer   // starts run; nil if it takes no more requests
	bytes    int
	expected int // requests

	mu       sync.Mutex
	requests []*Request // guarded by mu; nil once run has started

	// These may be read once queued is closed.
	left   time.Time
	resume time.Time // the end of the pause; zero without one
	panic  any       // what run panicked with
}

// send adds a request to the open produceBatch or starts a new one, which lingers for at most
// limit.
func (pl *Pipeline) send(ctx context.Context, p *Request, limit time.Duration) {
	depth := int(pl.inFlight.Add(1))
	pl.peak = max(pl.peak, depth)
	pl.batchBytes += (p.size/max(len(p.items), 1) - pl.batchBytes) / 8
	mayWait := p.body.Acks != 0 && !p.transactional() && pl.batchBytes < smallBatch && p.size < flushBytes
	if pl.last != nil && pl.last.add(p, mayWait) {
		return
	}
	b := &produceBatch{queued: make(chan struct{}), requests: []*Request{p}, bytes: p.size, expected: pl.peak}
	if pl.last != nil {
		b.before = pl.last.queued
	}
	pl.last, pl.peak, p.batch, p.first = b, depth, b, true
	round := time.Duration(pl.round.Load())
	if !mayWait || b.expected < lingerDepth || min(round, limit) == 0 {
		go b.run(ctx)
		return
	}
	b.began, b.oldest = time.Now(), min(pauseRounds*round, limit)
	b.timer = time.AfterFunc(min(lingerRounds*round, time.Duration(b.expected-1)*lingerGap, limit), func() { b.run(ctx) })
}

// Flush ends the linger. The reader calls it for every request other than Produce, so that the
// requests of a produceBatch are consecutive.
func (pl *Pipeline) Flush() {
	if pl.last != nil {
		pl.last.flush()
	}
}

// pause updates the duration of a round and delays the response. The connection's writer calls it
// when the results of the first request of a produceBatch are known. The writer has waited for them
// since turn; an earlier delay, such as the previous pause, is not part of the round.
func (pl *Pipeline) pause(ctx context.Context, p *Request, turn time.Time) {
	if !p.acknowledged() {
		return // the client must handle an error, and the time was not that of a round
	}
	round, took := pl.round.Load(), min(time.Since(p.batch.left), time.Since(turn))
	pl.round.Store(round + (int64(took)-round)/8)
	if rest := time.Until(p.batch.resume); rest >= time.Millisecond { // Go sleeps no shorter
		select {
		case <-time.After(rest):
		case <-ctx.Done():
		}
	}
}

// add adds a request, and reports false if the batch was already flushed. A request that may not
// wait flushes the batch.
func (b *produceBatch) add(p *Request, mayWait bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.timer == nil || b.requests == nil {
		return false
	}
	b.requests[len(b.requests)-1].next, p.batch = p, b
	b.requests = append(b.requests, p)
	switch b.bytes += p.size; {
	case !mayWait || b.bytes >= flushBytes || len(b.requests) >= flushRequests:
		b.flush()
	case len(b.requests) == b.expected:
		b.resume = b.began.Add(min(pauseLingers*time.Since(b.began), b.oldest))
		b.flush()
	}
	return true
}

// flush ends the linger and starts run.
func (b *produceBatch) flush() {
	if b.timer != nil && b.timer.Stop() {
		b.timer.Reset(0)
	}
	b.timer = nil
}

// run prepares the record batches, waits for the previous produceBatch, and proposes them.
func (b *produceBatch) run(ctx context.Context) {
	defer close(b.queued)
	defer func() { b.panic = recover() }()
	b.mu.Lock()
	requests := b.requests
	b.requests, b.left = nil, time.Now()
	b.mu.Unlock()
	var items []*produceItem
	for _, p := range requests {
		p.prepare(ctx)
		items = append(items, p.items...)
	}
	// Sort by partition, or Raft would start a round with only the first batch of each.
	slices.SortStableFunc(items, func(x, y *produceItem) int { return cmp.Compare(x.number, y.number) })
	if b.before != nil {
		<-b.before // even if the connection has ended
	}
	for _, item := range items {
		item.of.propose(ctx, item)
	}
	for _, p := range requests {
		p.pooled.Release()
	}
}
