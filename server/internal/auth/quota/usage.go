package quota

import (
	"math"
	"sync/atomic"
	"time"
)

const (
	// requestCost is the processor time that every request is charged, since Go does not measure
	// that of a goroutine. It is about what a small request takes, with its system calls.
	requestCost = 50 * time.Microsecond
	// maxLoggedID bounds a client id in the log.
	maxLoggedID = 200
)

// Connection is the state of one client connection.
type Connection struct {
	manager *Manager
	rules   *rules // of the last request; only Begin uses it
	hold    atomic.Pointer[hold]
}

// hold is the time until which a connection is not read, and the quotas that decided it.
type hold struct {
	until   time.Time
	version uint64
}

// Connection returns the state of a new connection.
func (m *Manager) Connection() *Connection { return &Connection{manager: m} }

// Begin starts to count a request, and charges its fixed cost. Only the connection's reader may call
// it. A nil Connection is exempt from all quotas.
func (c *Connection) Begin(user, clientID string) Usage {
	if c == nil {
		return Usage{}
	}
	t := c.manager.current()
	if len(t.rates) == 0 {
		return Usage{}
	}
	if r := c.rules; r == nil || r.table != t || r.user != user || r.clientID != clientID {
		c.rules = t.resolve(c.manager.seed, user, clientID)
	}
	if !c.rules.limited {
		return Usage{}
	}
	u := Usage{connection: c, rules: c.rules}
	u.Worked(requestCost)
	return u
}

// Delay returns for how much longer the connection must not be read. A change of the quotas ends
// the wait, so that a quota that was set too low can be lifted at once.
func (c *Connection) Delay() time.Duration {
	h := c.hold.Load()
	if h == nil {
		return 0
	}
	if left := time.Until(h.until); left > 0 && h.version == c.manager.view().QuotasVersion() {
		return left
	}
	c.hold.CompareAndSwap(h, nil)
	return 0
}

// holdUntil prolongs the connection's hold. The reader and the writer may call it at once.
func (c *Connection) holdUntil(next *hold) {
	for {
		h := c.hold.Load()
		if h != nil && h.version == next.version && h.until.After(next.until) || c.hold.CompareAndSwap(h, next) {
			return
		}
	}
}

// Usage counts what one request uses. With the zero value nothing is limited. One goroutine at a
// time may use it.
type Usage struct {
	connection *Connection
	rules      *rules
	until      time.Time // the end of the request's longest throttle time
}

// Limits reports whether a quota of that kind applies.
func (u *Usage) Limits(k Kind) bool { return u.rules != nil && u.rules.of[k].rate > 0 }

// Charge counts an amount, and throttles the connection if that exceeds the quota.
func (u *Usage) Charge(k Kind, amount float64) { u.charge(k, amount) }

// Worked charges processor time.
func (u *Usage) Worked(d time.Duration) { u.charge(RequestTime, 100*d.Seconds()) }

// Exceeded reports whether the client is over a quota already, and if so throttles the connection.
func (u *Usage) Exceeded(k Kind) bool { return u.charge(k, 0) > 0 }

// FetchLimit returns how many bytes of records a response may have, apart from its first batch.
func (u *Usage) FetchLimit() int64 {
	if !u.Limits(FetchedBytes) {
		return math.MaxInt32
	}
	return int64(min(u.rules.of[FetchedBytes].rate*kinds[FetchedBytes].burst.Seconds(), math.MaxInt32))
}

// ThrottleMillis returns the throttle_time_ms of the response. It is rounded up, so that a client
// that waits for as long is within its quota again.
func (u *Usage) ThrottleMillis() int32 {
	if u.until.IsZero() {
		return 0
	}
	// At least 1: the client's metrics should show that it is throttled, also if the time has passed
	// while its records were replicated.
	return int32(max((time.Until(u.until)+time.Millisecond-1)/time.Millisecond, 1))
}

func (u *Usage) charge(k Kind, amount float64) time.Duration {
	if !u.Limits(k) {
		return 0
	}
	m, r := u.connection.manager, u.rules
	delay, _ := m.buckets.charge(r.of[k], amount, false)
	if until := time.Now().Add(delay); delay > 0 && until.After(u.until) {
		u.until = until
		u.connection.holdUntil(&hold{until, r.table.version})
		id := r.clientID[:min(len(r.clientID), maxLoggedID)]
		m.report(r.of[k], delay, r.user+"\x00"+id, "user", r.user, "client_id", id)
	}
	return delay
}
