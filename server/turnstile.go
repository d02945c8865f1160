package server

import (
	"context"
	"time"
)

// Answers that nobody reads cost processor time too. Sockets take several before the first
// one stalls, and thousands of connections that all make theirs at once stand in line with
// every good client for seconds. So connections that are not known to read go through a
// turnstile, the last to come first:
//
//   - when they have asked for more before a large answer had left,
//   - when they had to wait for the memory of stalled ones, which is given to many at once,
//   - for their first answer that may be large, but only while others wait for one of these reasons.
//
// A client that waits for each answer hardly ever meets it, and its turn is short as long as
// there is memory: thousands of good ones may come at once too.

// How long the turnstile stays shut behind a connection.
const (
	shortTurn  = time.Millisecond
	middleTurn = 10 * time.Millisecond
	longTurn   = 50 * time.Millisecond
)

// turn waits for a connection's turn, unless it is known to read. The turnstile is a wary
// budget with room for one.
func (m *memory) turn(ctx context.Context, a *account, shut func() time.Duration) error {
	if a.written.Load() > unreadBytes {
		return nil
	}
	b, waiter := &m.turnstile, m.claim(a, forAnswers)
	one := b.portion(b.size)
	if err := b.take(ctx, one, a.came.Load(), waiter.giveUp); err != nil {
		return err
	}
	time.AfterFunc(shut(), func() { b.give(one) })
	return nil
}

// pace waits before a request is handled, if that is due.
func (c *conn) pace(next *call) error {
	if api := next.request.api; api.stream == nil && !api.repeatable() {
		return nil
	}
	m, first := c.node.memory, !c.asked
	c.asked = true
	trial := &m.budgets[forAnswers][onTrial]
	if c.large && next.ahead || first && (m.turnstile.contended() || trial.contended()) {
		return m.turn(c.ctx, &c.client.account, func() time.Duration {
			if c.client.pressed() || trial.contended() {
				return longTurn
			}
			return shortTurn
		})
	}
	return nil
}

// await is cover, with a turn after a wait on trial that was too long for good clients to cause,
// or that ended because stalled ones were closed.
func (c *claim) await(ctx context.Context, n int64) error {
	if c.tryCover(n) {
		return nil
	}
	began := time.Now()
	if err := c.cover(ctx, n); err != nil || c.standing == trusted {
		return err
	}
	shut := longTurn
	if time.Since(began) < stallCheck/3 {
		if !c.budget().oustedSince(began) {
			return nil
		}
		shut = middleTurn
	}
	if c.account.draining.Load() { // else the stop waits for one stall after the other
		return errDraining
	}
	if c.purpose == forRecords && !c.budget().oustedLately() { // a disk or an election took that long
		return nil
	}
	return c.memory.turn(ctx, c.account, func() time.Duration { return shut })
}
