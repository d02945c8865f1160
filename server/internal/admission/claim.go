package admission

import (
	"context"
	"time"
)

// Claim is the memory of one request or response. One goroutine at a time may use it, and must not
// copy it while it holds memory. The zero value holds nothing and can only be released.
type Claim struct {
	memory  *Memory
	account *Account
	pool    Pool
	tier    tier  // chosen by the first reservation
	covers  int64 // the size that the claim is good for
	bytes   int64 // what it has taken from its budget; see budget.portion
}

// NewClaim returns a claim on a pool that holds nothing yet.
func (m *Memory) NewClaim(a *Account, pool Pool) Claim {
	return Claim{memory: m, account: a, pool: pool}
}

// Pool returns the pool that the claim draws on.
func (c *Claim) Pool() Pool { return c.pool }

// Reserve makes the claim good for at least n bytes in all, blocking if needed. After an error the
// caller must close the connection.
func (c *Claim) Reserve(ctx context.Context, n int64) (err error) {
	if n <= c.covers {
		return nil
	}
	b, bytes := c.budget(), n
	if c.covers == 0 {
		b, bytes = c.choose(n)
		err = b.acquire(ctx, bytes, c.account.arrived.Load(), c.giveUp)
	} else {
		err = b.grow(ctx, n-c.bytes, c.giveUp)
	}
	if err == nil {
		c.record(n, bytes)
	}
	return err
}

// TryReserve is Reserve without blocking. It reports whether the claim is good for n bytes.
func (c *Claim) TryReserve(n int64) bool {
	if n <= c.covers {
		return true
	}
	b, bytes, ok := c.budget(), n, false
	if c.covers == 0 {
		b, bytes = c.choose(n)
		ok = b.tryAcquire(bytes)
	} else {
		ok = n <= b.size/4 && b.tryAcquireSpare(n-c.bytes)
	}
	if ok {
		c.record(n, bytes)
	}
	return ok
}

// Charge makes the claim good for n bytes even if that overdraws the budget. It is for memory that
// is already allocated, where waiting would save nothing.
func (c *Claim) Charge(n int64) {
	if n <= c.covers {
		return
	}
	if c.covers == 0 {
		c.choose(n)
	}
	c.budget().charge(n - c.bytes)
	c.record(n, n)
}

// Shrink releases what the claim holds beyond n bytes.
func (c *Claim) Shrink(n int64) {
	if n < c.bytes {
		c.budget().release(c.bytes - n)
		c.record(n, n)
	}
}

// Release releases all that the claim holds. The claim can be used again.
func (c *Claim) Release() { c.Shrink(0) }

// ShouldEvict is [Memory.ShouldEvict] for the memory of this claim alone.
func (c *Claim) ShouldEvict() bool { return c.bytes > 0 && c.budget().shouldEvict() }

func (c *Claim) budget() *budget { return &c.memory.budgets[c.pool][c.tier] }

// choose picks the budget of an empty claim that is to cover n bytes, and returns how much to take.
func (c *Claim) choose(n int64) (*budget, int64) {
	c.tier = c.account.tier(c.pool, n)
	return c.budget(), c.budget().portion(n)
}

// record updates the claim and its account after bytes were taken from the budget or returned.
func (c *Claim) record(covers, bytes int64) {
	c.account.held[c.pool][c.tier].Add(bytes - c.bytes)
	c.covers, c.bytes = covers, bytes
}

// giveUp is the claim's giveUpFunc. A FIFO queue is worth any wait. Only a waiting response can be
// evicted, because only it keeps its connection from releasing other memory: the requests before a
// waiting request go on without it.
func (c *Claim) giveUp(lifo bool, waited time.Duration) error {
	switch {
	case c.account.Draining():
		return ErrDraining
	case lifo && (waited >= MaxWait || c.pool == ResponsePool && c.memory.shouldEvict(c.account, c.budget())):
		return errNoMemory
	}
	return nil
}

// ResponseClaim is the memory of a response that is built piece by piece and ends where the memory
// does. One goroutine at a time may use it.
type ResponseClaim struct {
	claim  Claim
	used   int64 // by the pieces
	needed int64 // see Needed
}

// NewResponseClaim returns a claim on the ResponsePool that holds nothing yet.
func (m *Memory) NewResponseClaim(a *Account) ResponseClaim {
	return ResponseClaim{claim: m.NewClaim(a, ResponsePool)}
}

// TryAdd counts a piece of n bytes if there is memory for it, and reports whether there was.
func (r *ResponseClaim) TryAdd(n int64) bool {
	if need := r.used + n; need > Allowance && !r.claim.TryReserve(need) {
		r.needed = need
		return false
	}
	r.used += n
	return true
}

// Remove makes n bytes that were added available for other pieces.
func (r *ResponseClaim) Remove(n int64) { r.used -= n }

// Needed returns the total that the claim would have had to cover when TryAdd last failed, or 0 if
// it has not failed since the last Release.
func (r *ResponseClaim) Needed() int64 { return r.needed }

// ReservePaced waits until pieces of n bytes in all can be added; see [Claim.ReservePaced].
func (r *ResponseClaim) ReservePaced(ctx context.Context, n int64) error {
	return r.claim.ReservePaced(ctx, n)
}

// Trim releases what the pieces do not use.
func (r *ResponseClaim) Trim() { r.claim.Shrink(r.used) }

// Release forgets all pieces and releases their memory. The claim can be used again.
func (r *ResponseClaim) Release() {
	r.claim.Release()
	r.used, r.needed = 0, 0
}
