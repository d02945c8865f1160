package progress

import "github.com/millrace/millrace/segment"

const (
	// FarBehind is the lag in bytes above which throttled catch-up starts, and CloseBehind the lag at
	// which it ends. Near a single threshold, a follower would switch connections with every request.
	FarBehind   = 16 << 20
	CloseBehind = 2 << 20
	// maxExempt bounds the new writes that are made up for at once. More than that has piled up while the
	// follower was away, and is throttled.
	maxExempt = 256 << 20
)

// Catchup decides whether the entries to a follower are throttled, and which of their bytes count.
type Catchup struct {
	throttled bool

	// lowestLag is the follower's lowest lag in bytes after a throttled request. It is 0 if that is
	// unknown, and while the follower is not throttled.
	lowestLag int64

	// copyEnd is where the leader's log ended when it began to send it to a new replica. It is 0 for a
	// follower that was a voter then.
	copyEnd segment.Index
	begun   bool
}

// Begun reports whether Begin was called.
func (c *Catchup) Begun() bool { return c.begun }

// Begin records that the first entries are about to be sent. Those up to copyEnd are throttled, however
// few they are.
func (c *Catchup) Begin(copyEnd segment.Index) {
	c.copyEnd = copyEnd
	c.begun = true
}

// Throttled reports what Measure has last decided.
func (c *Catchup) Throttled() bool { return c.throttled }

// Measure decides whether the entries after an index are throttled. lag is the size of all of them.
func (c *Catchup) Measure(after segment.Index, lag int64) (throttled bool) {
	limit := int64(FarBehind)
	if c.throttled {
		limit = CloseBehind
	}

	c.throttled = lag > limit || after < c.copyEnd
	if !c.throttled {
		c.lowestLag = 0
	}
	return c.throttled
}

// Charge records a request of size bytes, and returns how far it takes the follower's lag below its
// lowest so far. The rest only makes up for new writes, which may fill many requests while one waits
// for the rate limit. A repeated request costs nothing.
func (c *Catchup) Charge(lag, size int64) int64 {
	lowest := lag
	if c.lowestLag > 0 {
		lowest = min(lag, max(c.lowestLag, lag-maxExempt))
	}

	c.lowestLag = min(lowest, max(0, lag-size))
	return lowest - c.lowestLag
}
