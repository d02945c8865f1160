package transport

import (
	"context"
	"sync"
	"sync/atomic"
)

// Handler serves requests of one method, each in a goroutine of its own. It
// must call Reply or ReplyError of the request exactly once, before or after it
// returns, and must return soon after Request.Context ends: Mux.Close waits.
type Handler func(*Request)

// Request is a call from a peer.
type Request struct {
	// Peer is the caller, as its handshake said.
	Peer Peer
	// Class is the connection it came on.
	Class Class
	// Method is what is asked for.
	Method Method
	// Body belongs to the handler, which may keep and change it. Its checksum
	// was verified.
	Body []byte

	ctx       context.Context
	respond   func(bodies [][]byte, err error)
	responded atomic.Bool
}

// NewRequest makes a request that calls answer with its reply, for tests of
// handlers.
func NewRequest(ctx context.Context, peer Peer, class Class, method Method, body []byte, answer func(bodies [][]byte, err error)) *Request {
	return &Request{Peer: peer, Class: class, Method: method, Body: body, ctx: ctx, respond: answer}
}

// Context ends when the caller's connection breaks, so that no response can reach it, or when the
// mux closes.
func (r *Request) Context() context.Context { return r.ctx }

// Reply responds with the buffers one after the other. They must not be changed afterwards. It does
// not wait for the network. A second response is ignored.
func (r *Request) Reply(body ...[]byte) {
	if !r.responded.Swap(true) {
		r.respond(body, nil)
	}
}

// ReplyError responds with an error, which the caller gets as a *RemoteError: code and message are
// those of the *RemoteError in err's chain, or CodeInternal and err's text. A second response is
// ignored.
func (r *Request) ReplyError(err error) {
	if !r.responded.Swap(true) {
		r.respond(nil, asRemote(err))
	}
}

// requestOverhead is what a request costs beside its body: its goroutine's stack
// and its bookkeeping. It bounds the number of requests being handled.
const requestOverhead = 4 << 10

// Budget bounds the bytes that are in use at a time: those of one connection's requests and unsent
// responses, those of the large bodies that arrive on several, or those that a caller has in flight.
type Budget struct {
	mu    sync.Mutex
	limit int64
	used  int64
	free  chan struct{} // closed when used falls or limit rises; nil unless somebody waits
}

// NewBudget allows limit bytes, or one larger request alone.
func NewBudget(limit int64) *Budget {
	return &Budget{limit: limit}
}

// acquire waits for n bytes and takes them. It reports false if stop fires first.
func (b *Budget) acquire(n int64, stop <-chan struct{}) bool {
	for {
		free, ok := b.TryAcquire(n)
		if ok {
			return true
		}
		select {
		case <-free:
		case <-stop:
			return false
		}
	}
}

// TryAcquire takes n bytes if they are free. Otherwise it returns a channel that signals when to
// retry.
func (b *Budget) TryAcquire(n int64) (<-chan struct{}, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used > 0 && b.used+n > b.limit {
		if b.free == nil {
			b.free = make(chan struct{})
		}
		return b.free, false
	}
	b.used += n
	return nil, true
}

// add counts n bytes that are already allocated, for a response. It reports whether the total is
// within the limit plus grace.
func (b *Budget) add(n, grace int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used += n
	return b.used <= b.limit+grace
}

// raise allows limit bytes from now on.
func (b *Budget) raise(limit int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limit = limit
	wakeAll(&b.free)
}

// Release returns n bytes.
func (b *Budget) Release(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= n
	wakeAll(&b.free)
}

// wakeAll closes and forgets a channel that its first waiter makes. The caller holds its lock.
func wakeAll(waiters *chan struct{}) {
	if *waiters != nil {
		close(*waiters)
		*waiters = nil
	}
}
