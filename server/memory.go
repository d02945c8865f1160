package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// A request holds memory while its client sends it, an answer while its client reads it,
// and a client may stop doing either. Four rules keep that from hurting the others:
//
//  1. What is small is free, and never waits. A connection has few such things at a time.
//  2. millrace.request.memory.bytes is divided by purpose, so that consumers do not stop
//     producers, and no answer waits for memory that requests behind it hold.
//  3. A connection is trusted with as many bytes as it has moved already. For more it is on
//     trial, with a budget apart: clients that never finish anything only meet each other
//     there, and newcomers, whom that budget prefers (budget.go).
//  4. A connection that makes no progress is closed when others wait for what it holds.

const (
	// allowance is the size up to which a decoded request, or an answer, is free.
	allowance = 8 << 10
	// A client makes progress while it moves stallBytes in each stallCheck.
	stallCheck = 3 * time.Second
	stallBytes = 64 << 10
	// memoryTimeout is how long a wary budget is waited for. Clients give a request up by then.
	memoryTimeout = 30 * time.Second
	// unreadBytes is how much the sockets at both ends take for a client that does not read.
	unreadBytes = 512 << 10
)

// Reasons why a connection is closed for the sake of memory.
var (
	errStalled  = errors.New("the client made no progress while others waited for the memory that it held (millrace.request.memory.bytes)")
	errNoMemory = errors.New("slow clients hold it (millrace.request.memory.bytes)")
)

// lull is how long a client has been at its next stallBytes.
type lull struct {
	lasted time.Duration
	moved  int64
}

// note counts a stallCheck in which n bytes were moved, maybe all at its beginning.
func (l *lull) note(n int64) {
	if l.moved += n; l.moved >= stallBytes {
		*l = lull{}
	}
	l.lasted += stallCheck
}

// purpose is what memory is taken for.
type purpose int

const (
	forRecords   purpose = iota // Produce requests
	forQuestions                // all other requests
	forAnswers
	purposes
)

// How a connection stands for what it asks.
const (
	trusted = iota
	onTrial
	standings
)

// sixteenths divides the memory; the last one is memory.growth.
var sixteenths = [purposes][standings]int64{forRecords: {5, 2}, forQuestions: {2, 1}, forAnswers: {3, 2}}

// memory is what the connections of a node may hold together.
type memory struct {
	budgets [purposes][standings]budget
	// pin is what a range of a file counts as in an answer. It takes no memory, but keeps a
	// segment open; at this price answers cannot keep more open than the node may.
	pin       int64
	turnstile budget // see turn
	growth    budget // of batches that are recoded, see growth.go
}

// newMemory divides size bytes, for a node that may keep so many sealed segments open.
func newMemory(size int64, segments int) *memory {
	m := &memory{turnstile: budget{size: 8, trial: true}, growth: budget{size: size / 16}}
	for p, shares := range sixteenths {
		for s, share := range shares {
			m.budgets[p][s].size, m.budgets[p][s].trial = size/16*share, s == onTrial
		}
	}
	answers := &m.budgets[forAnswers]
	m.pin = max(allowance+1, (answers[trusted].size+answers[onTrial].size)/int64(segments))
	return m
}

// inUse is what is taken at present, in bytes.
func (m *memory) inUse() (sum int64) {
	for p := range purposes {
		for s := range standings {
			sum += m.budgets[p][s].inUse()
		}
	}
	return sum + m.growth.inUse()
}

// account is what one connection has moved and what it holds, in bytes. The zero value
// is that of a new one.
type account struct {
	produced atomic.Int64 // of Produce requests that are done
	written  atomic.Int64 // of answers
	held     [purposes][standings]atomic.Int64
	draining atomic.Bool // the connection is about to end: nothing is waited for long
	// came is when the last request began that was not sent ahead, in Unix nanoseconds. It is the
	// rank in every queue: a crowd that moves from one to the next must not count as new there.
	came atomic.Int64
}

// standing is how the connection stands for n bytes more.
func (a *account) standing(p purpose, n int64) int {
	credit := a.written.Load() - unreadBytes
	if p == forRecords {
		credit = a.produced.Load()
	}
	if a.held[p][trusted].Load()+n <= credit {
		return trusted
	}
	return onTrial
}

// ousts reports whether a connection that makes no progress has to give way, for what it
// holds of any budget but one, which may be nil.
func (m *memory) ousts(a *account, but *budget) bool {
	for p := range purposes {
		for s := range standings {
			if b := &m.budgets[p][s]; b != but && a.held[p][s].Load() > 0 && b.ousts() {
				return true
			}
		}
	}
	return false
}

// claim is the memory of one request or answer, for one goroutine at a time.
type claim struct {
	memory   *memory
	account  *account
	purpose  purpose
	standing int
	covers   int64 // what it is good for
	bytes    int64 // what that counts as, see portion
}

// claim makes one that holds nothing.
func (m *memory) claim(a *account, p purpose) claim {
	return claim{memory: m, account: a, purpose: p}
}

func (c *claim) budget() *budget { return &c.memory.budgets[c.purpose][c.standing] }

// choose picks the budget for an empty claim that is to cover n bytes, and says what to take.
func (c *claim) choose(n int64) (*budget, int64) {
	c.standing = c.account.standing(c.purpose, n)
	return c.budget(), c.budget().portion(n)
}

// note books what was taken from the budget, or given to it.
func (c *claim) note(covers, bytes int64) {
	c.account.held[c.purpose][c.standing].Add(bytes - c.bytes)
	c.covers, c.bytes = covers, bytes
}

// cover makes the claim good for n bytes at least, and waits for that. An error ends the
// connection.
func (c *claim) cover(ctx context.Context, n int64) (err error) {
	if n <= c.covers {
		return nil
	}
	b, bytes := c.budget(), n
	if c.covers == 0 {
		b, bytes = c.choose(n)
		err = b.take(ctx, bytes, c.account.came.Load(), c.giveUp)
	} else {
		err = b.grow(ctx, n-c.bytes, c.giveUp)
	}
	if err == nil {
		c.note(n, bytes)
	}
	return err
}

// giveUp says why to wait no longer, if so. A queue that is served in order is worth any wait.
// Only an answer that waits keeps its connection from giving other memory back; the requests
// before one that waits go on without it.
func (c *claim) giveUp(wary bool, waited time.Duration) error {
	switch {
	case c.account.draining.Load():
		return errDraining
	case wary && (waited >= memoryTimeout || c.purpose == forAnswers && c.memory.ousts(c.account, c.budget())):
		return errNoMemory
	}
	return nil
}

// tryCover is cover without waiting.
func (c *claim) tryCover(n int64) bool {
	if n <= c.covers {
		return true
	}
	b, bytes, ok := c.budget(), n, false
	if c.covers == 0 {
		b, bytes = c.choose(n)
		ok = b.tryTake(bytes)
	} else {
		ok = n <= b.size/4 && b.trySpare(n-c.bytes)
	}
	if ok {
		c.note(n, bytes)
	}
	return ok
}

// charge is cover for what exists already: waiting would save nothing.
func (c *claim) charge(n int64) {
	if n <= c.covers {
		return
	}
	if c.covers == 0 {
		c.choose(n)
	}
	c.budget().charge(n - c.bytes)
	c.note(n, n)
}

// shrink gives back what is more than n bytes.
func (c *claim) shrink(n int64) {
	if n < c.bytes {
		c.budget().give(c.bytes - n)
		c.note(n, n)
	}
}

// answerMemory is the claim of an answer that is put together piece by piece, and ends where
// the memory does.
type answerMemory struct {
	claim
	used  int64
	lacks int64 // what the claim would have had to cover when a piece was refused; 0 if none was
}

// use reports whether there is memory for a piece of n bytes, and counts it then.
func (m *answerMemory) use(n int64) bool {
	if need := m.used + n; need > allowance && !m.tryCover(need) {
		m.lacks = need
		return false
	}
	m.used += n
	return true
}

// unuse makes n bytes available for other pieces.
func (m *answerMemory) unuse(n int64) { m.used -= n }

// release gives all back.
func (m *answerMemory) release() {
	m.shrink(0)
	m.used, m.lacks = 0, 0
}
