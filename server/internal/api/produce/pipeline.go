package produce

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/server/internal/clients"
)

// A replication round costs about the same for one record as for a thousand. So small requests that
// a connection reads before the first of them is being prepared are proposed together, and their
// responses share a write. That delays none of them.
//
// With millrace.produce.linger.max.ms, they also linger until as many have arrived as the producer
// keeps in flight, which trades latency for processor time. A producer that waits for each response,
// or that sends sizable batches, is never delayed. Nor is a transactional one, whose commit waits for
// every response.

const (
	// lingerGap is how long a produceBatch waits for each expected request.
	lingerGap = 2500 * time.Microsecond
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
	sampler    clients.Sampler

	inFlight atomic.Int32
}

// produceBatch holds requests of one connection that enter their partitions' queues together;
// usually it holds one. It runs on a goroutine of its own, which its requests wait for, or in Finish
// if the connection's writer is idle. That saves starting a goroutine and growing its stack.
type produceBatch struct {
	before <-chan struct{} // queued of the previous produceBatch; nil for the first
	queued chan struct{}   // closed when run has returned

	// Only the connection's reader uses these.
	timer    *time.Timer // starts run; nil unless the batch lingers
	flushed  bool        // it takes no more requests
	bytes    int
	expected int // requests

	mu       sync.Mutex
	requests []*Request // guarded by mu; nil once run has started

	panic any // what run panicked with; may be read once queued is closed
}

// send adds a request to the open produceBatch or starts a new one, which lingers for at most
// limit. alone is that of network.Request.
func (pl *Pipeline) send(ctx context.Context, p *Request, limit time.Duration, alone bool) {
	depth := int(pl.inFlight.Add(1))
	pl.peak = max(pl.peak, depth)
	pl.batchBytes += (p.size/max(len(p.items), 1) - pl.batchBytes) / 8
	mayWait := p.body.Acks != 0 && !p.transactional() && pl.batchBytes < smallBatch && p.size < flushBytes
	if mayWait && pl.last != nil && pl.last.add(p) {
		return
	}
	pl.Flush()
	b := &produceBatch{queued: make(chan struct{}), requests: []*Request{p}, flushed: !mayWait, bytes: p.size, expected: pl.peak}
	if pl.last != nil {
		b.before = pl.last.queued
	}
	pl.last, pl.peak, p.batch = b, depth, b
	if !mayWait || b.expected < lingerDepth || limit == 0 {
		if p.runsBatch = alone; !alone {
			go b.run(ctx)
		}
		return
	}
	b.timer = time.AfterFunc(min(time.Duration(b.expected-1)*lingerGap, limit), func() { b.run(ctx) })
}

// Flush ends the linger. The reader calls it for every request other than Produce, so that the
// requests of a produceBatch are consecutive.
func (pl *Pipeline) Flush() {
	if pl.last != nil {
		pl.last.flush()
	}
}

// add adds a request, and reports false if the batch was flushed or has started.
func (b *produceBatch) add(p *Request) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.flushed || b.requests == nil {
		return false
	}
	b.requests[len(b.requests)-1].next, p.batch = p, b
	b.requests = append(b.requests, p)
	b.bytes += p.size
	if b.bytes >= flushBytes || len(b.requests) >= flushRequests || b.timer != nil && len(b.requests) == b.expected {
		b.flush()
	}
	return true
}

// flush ends the linger and starts run.
func (b *produceBatch) flush() {
	if b.timer != nil && b.timer.Stop() {
		b.timer.Reset(0)
	}
	b.timer, b.flushed = nil, true
}

// run prepares the record batches, waits for the previous produceBatch, and proposes them.
func (b *produceBatch) run(ctx context.Context) {
	defer close(b.queued)
	defer func() { b.panic = recover() }()
	b.mu.Lock()
	requests := b.requests
	b.requests = nil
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
		p.releaseFrame()
	}
}
