package admission

import (
	"context"
	"time"
)

// How long the pacing gate stays shut after a connection has passed.
const (
	shortPause  = time.Millisecond
	mediumPause = 10 * time.Millisecond
	longPause   = 50 * time.Millisecond
)

// Pacer sends one connection through the pacing gate when that is due. One goroutine may use it.
//
// Responses that no client reads cost CPU time too. A socket takes several before the first write
// stalls, and thousands of connections that all build theirs at once compete with every good client
// for seconds. So connections that are not known to read pass a gate one at a time, in LIFO order:
//
//   - when they have pipelined a request behind a large response,
//   - when they had to wait for the memory of stalled connections, which is granted to many at once
//     (see [Claim.ReservePaced]),
//   - before their first response that may be large, but only while other connections wait for one
//     of these reasons.
//
// A client that waits for each response hardly ever meets the gate. While there is memory the gate
// reopens quickly after such a client, because thousands of good ones may arrive at once too.
type Pacer struct {
	memory     *Memory
	account    *Account
	backlogged func() bool
	waited     bool // Wait was called before
	large      bool // the last response was above the Allowance
}

// NewPacer returns the pacer of a new connection. backlogged reports whether more of its requests
// wait behind the current one.
func (m *Memory) NewPacer(a *Account, backlogged func() bool) Pacer {
	return Pacer{memory: m, account: a, backlogged: backlogged}
}

// Wait blocks, if that is due, before a request whose response may be large. pipelined says that
// the client sent it without waiting for the previous response. After an error the caller must
// close the connection.
func (p *Pacer) Wait(ctx context.Context, pipelined bool) error {
	m, first := p.memory, !p.waited
	p.waited = true
	responses := &m.budgets[ResponsePool][untrusted]
	if p.large && pipelined || first && (m.pacingGate.contended() || responses.contended()) {
		return m.passGate(ctx, p.account, func() time.Duration {
			if p.backlogged() || responses.contended() {
				return longPause
			}
			return shortPause
		})
	}
	return nil
}

// Observe notes the size of each response of the connection, or 0 if a request had none.
func (p *Pacer) Observe(size int64) { p.large = size > Allowance }

// ReservePaced is Reserve, after which an untrusted connection also passes the pacing gate if its
// wait was too long for good clients to have caused, or was ended by an eviction.
func (c *Claim) ReservePaced(ctx context.Context, n int64) error {
	if c.TryReserve(n) {
		return nil
	}
	began := time.Now()
	if err := c.Reserve(ctx, n); err != nil || c.tier == trusted {
		return err
	}
	pause := longPause
	if time.Since(began) < StallCheck/3 {
		if !c.budget().evictedSince(began) {
			return nil
		}
		pause = mediumPause
	}
	if c.account.Draining() { // otherwise a shutdown would wait for one stall after another
		return ErrDraining
	}
	if c.pool == ProducePool && !c.budget().evictedRecently() { // a disk or an election was slow
		return nil
	}
	return c.memory.passGate(ctx, c.account, func() time.Duration { return pause })
}

// passGate waits for a connection's turn, unless it is known to read. The gate then stays shut for
// as long as pause says.
func (m *Memory) passGate(ctx context.Context, a *Account, pause func() time.Duration) error {
	if a.written.Load() > unreadBytes {
		return nil
	}
	gate, claim := &m.pacingGate, m.NewClaim(a, ResponsePool)
	one := gate.portion(gate.size)
	if err := gate.acquire(ctx, one, a.arrived.Load(), claim.giveUp); err != nil {
		return err
	}
	time.AfterFunc(pause(), func() { gate.release(one) })
	return nil
}
