package network

import (
	"context"
	"time"

	"github.com/millrace/millrace/server/internal/admission"
)

// throttleCheck is how often a throttled connection looks whether it is drained, or its quota is
// lifted.
const throttleCheck = 250 * time.Millisecond

// throttled returns for how much longer the connection must not be read.
func (c *conn) throttled() time.Duration {
	if c.session.Throttled == nil {
		return 0
	}
	return c.session.Throttled()
}

// awaitQuota waits until the client is within its quotas. The reader calls it before it reserves
// memory for a request, so a throttled connection holds none.
func (c *conn) awaitQuota() error {
	for left := c.throttled(); left > 0; left = c.throttled() {
		if err := c.pause(min(left, throttleCheck)); err != nil {
			return err
		}
	}
	return nil
}

// pause waits for a short time, and fails if the connection ends or is drained.
func (c *conn) pause(d time.Duration) error {
	select {
	case <-time.After(d):
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
	if c.session.Account.Draining() {
		return admission.ErrDraining
	}
	return nil
}

// chargeAddress applies the quota on the new connections of c's address. It closes c if that is
// exceeded by too much, and otherwise returns how long c must wait.
func (l *Listener) chargeAddress(c *conn) (delay time.Duration, ok bool) {
	if l.config.AddressQuota == nil {
		return 0, true
	}
	if delay, ok = l.config.AddressQuota(c.session.Host()); !ok {
		l.counters.rejected.Add(1)
		c.cancel(admission.ErrDraining)
		c.socket.Close()
	}
	return delay, ok
}

// serveAfter is serve after a delay, which comes before the work of a TLS handshake.
func (c *conn) serveAfter(delay time.Duration) {
	if delay > 0 {
		_ = c.pause(delay) // serve finds a connection that has ended
	}
	c.serve()
}
