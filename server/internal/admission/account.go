package admission

import (
	"sync/atomic"
	"time"
)

// unreadBytes is how much the socket buffers at both ends take from the broker even if the client
// never reads.
const unreadBytes = 512 << 10

// Account records what one connection has transferred and what it holds, in bytes. The zero value
// is the account of a new connection. It is safe for concurrent use.
type Account struct {
	produced atomic.Int64 // of completed Produce requests
	written  atomic.Int64 // of responses
	held     [numPools][numTiers]atomic.Int64
	draining atomic.Bool
	// arrived is when the last request began that was not pipelined, in Unix nanoseconds. It is the
	// connection's rank in every LIFO queue, so that a crowd that moves from one queue to the next
	// does not count as new there.
	arrived atomic.Int64
}

// Arrive notes the beginning of a request that was not pipelined behind another.
func (a *Account) Arrive() { a.arrived.Store(time.Now().UnixNano()) }

// AddProduced counts a completed Produce request of n bytes.
func (a *Account) AddProduced(n int64) { a.produced.Add(n) }

// Produced returns the bytes of all completed Produce requests.
func (a *Account) Produced() int64 { return a.produced.Load() }

// AddWritten counts n bytes that the socket has accepted. It returns true once: when the total
// first proves that the client reads.
func (a *Account) AddWritten(n int64) (proven bool) {
	total := a.written.Add(n)
	return total > unreadBytes && total-n <= unreadBytes
}

// Drain marks the connection as about to close. Its waits fail with [ErrDraining] within a
// [StallCheck].
func (a *Account) Drain() { a.draining.Store(true) }

// Draining reports whether Drain was called.
func (a *Account) Draining() bool { return a.draining.Load() }

// tier returns the tier in which the connection may reserve n more bytes of a pool.
func (a *Account) tier(pool Pool, n int64) tier {
	credit := a.written.Load() - unreadBytes
	if pool == ProducePool {
		credit = a.produced.Load()
	}
	if a.held[pool][trusted].Load()+n <= credit {
		return trusted
	}
	return untrusted
}
