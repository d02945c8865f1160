// Package clock keeps one wrong wall clock from deleting anything. It tells two times apart:
//
//	stamp := c.Now()        // the best guess: for dating records, and for judging producers' dates
//	now, ok := c.Reached()  // a time that has certainly come: for delivering what is due
//	now, ok = c.Steady()    // the same, but not for an hour after it has jumped: for deleting
//
// The package does no I/O. Package monitor reads the other voters' clocks and calls [Clock.Compare].
// See docs/internals/clocks.md.
package clock

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/metadata"
)

// Source reads a node's wall clock and its monotonic clock.
type Source func() (wall time.Time, monotonic time.Duration)

// SourceOf returns the Source of a wall clock and of the machine's monotonic clock.
func SourceOf(wall func() time.Time) Source {
	start := time.Now()
	return func() (time.Time, time.Duration) { return wall(), time.Since(start) }
}

// Clock is a node's view of the cluster's time. It is safe for concurrent use, but only one goroutine
// may call Compare and TrustOwn.
type Clock struct {
	source  Source
	pause   time.Duration
	saved   Saved
	state   atomic.Pointer[state]
	stepped chan struct{}

	mu    sync.Mutex
	watch *jumpWatch // nil until Reached has had a value; guarded by mu
}

// basis says what a node goes by.
type basis int

const (
	// nothing: this start has not compared clocks yet. Reached has no value.
	nothing basis = iota
	// ownClock: the node is the only voter.
	ownClock
	// majority: a majority of the voters has told its time.
	majority
)

// state is the outcome of the comparisons so far. It is immutable.
//
// A clock is held as its origin: the time that it showed when this node's monotonic clock was zero.
// An origin stays the same as time passes, and no step of this node's wall clock changes it.
type state struct {
	basis basis
	// own is this node's wall clock when the last comparison began, and judged when the last one began
	// in which a majority answered.
	own, judged time.Time
	// doubtUntil is the monotonic time until which the last step of the wall clock may prove right.
	doubtUntil time.Duration
	// reached is a clock that is not ahead of a majority, and likely the best guess. They count only
	// with the basis majority.
	reached, likely time.Time
	// dispute is set if the voters differed, and no majority decided between them.
	dispute Difference
	// replaced is closed when a newer state is published.
	replaced chan struct{}
}

// Difference says how far a node's clock is ahead of another clock. Ahead is negative if it is behind.
type Difference struct {
	Node  metadata.NodeID
	Ahead time.Duration
}

// New returns a clock that has not compared yet. A pause of 0 stands for DefaultPause.
func New(source Source, pause time.Duration, saved Saved) *Clock {
	c := &Clock{source: source, pause: cmp.Or(pause, DefaultPause), saved: saved, stepped: make(chan struct{}, 1)}
	c.state.Store(&state{basis: nothing, replaced: make(chan struct{})})
	return c
}

// originOf returns the origin of a clock that shows a time at some monotonic time.
func originOf(shown time.Time, monotonic time.Duration) time.Time {
	return shown.Round(0).Add(-monotonic)
}

// differ reports whether two clocks, given by their origins, are further apart than timing.ClockTolerance.
func differ(a, b time.Time) bool { return a.Sub(b).Abs() > timing.ClockTolerance }

// read returns the state and both own clocks. It asks for a comparison if the wall clock has stepped
// since the last one, since all machines may have been corrected or suspended together.
func (c *Clock) read() (s *state, wall time.Time, monotonic time.Duration) {
	s = c.state.Load()
	wall, monotonic = c.source()
	if s.hasStepped(originOf(wall, monotonic)) {
		c.AskForComparison()
	}
	return s, wall, monotonic
}

// Stepped receives a value when the last comparison is out of date.
func (c *Clock) Stepped() <-chan struct{} { return c.stepped }

// Elapsed reads the monotonic clock.
func (c *Clock) Elapsed() time.Duration {
	_, monotonic := c.source()
	return monotonic
}

// Now returns this node's wall clock, or the majority's time if that contradicts it.
func (c *Clock) Now() time.Time {
	now, _ := c.Estimate()
	return now
}

// Skew returns how far this node's wall clock is ahead of the majority's time, or 0 within timing.ClockTolerance.
func (c *Clock) Skew() time.Duration {
	s, wall, monotonic := c.read()
	return s.skewOf(wall, monotonic)
}

func (s *state) skewOf(wall time.Time, monotonic time.Duration) time.Duration {
	ahead := originOf(wall, monotonic).Sub(s.likely)
	if s.basis != majority || ahead.Abs() <= timing.ClockTolerance {
		return 0
	}
	return ahead
}

// Dispute returns the voter whose clock is furthest from this node's, if the last comparison could
// not tell which of them is right, and otherwise the zero Difference.
func (c *Clock) Dispute() Difference { return c.state.Load().dispute }

// Reached returns a time that this node and a majority of the voters have reached. It reports false
// until this start has compared clocks.
func (c *Clock) Reached() (_ time.Time, known bool) {
	now, _, known := c.reached()
	return now, known
}

func (c *Clock) reached() (now time.Time, monotonic time.Duration, known bool) {
	s, wall, monotonic := c.read()
	switch {
	case s.basis == nothing:
		return time.Time{}, monotonic, false
	case s.basis == ownClock, planted.OwnClockDeletes:
		return wall, monotonic, true
	}
	return earlier(wall, s.reached.Add(monotonic)), monotonic, true
}

// Steady is Reached, but it also reports false for an hour after that time has jumped. A majority
// can be wrong too, above all a majority of one.
func (c *Clock) Steady() (_ time.Time, steady bool) {
	now, pause, known := c.Watched()
	return now, known && pause == 0
}

// Watched returns Reached, and how much longer Steady reports false because of a jump.
func (c *Clock) Watched() (_ time.Time, pause time.Duration, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.watch == nil {
		return time.Time{}, 0, false
	}
	now, pause := c.watch.read()
	return now, pause, true
}

// TrustOwn makes the node go by its own wall clock, until the next Compare.
func (c *Clock) TrustOwn() { c.publish(&state{basis: ownClock}) }

// publish replaces the state, and begins to watch for jumps once there is a time.
func (c *Clock) publish(next *state) {
	c.mu.Lock()
	defer c.mu.Unlock()

	next.replaced = make(chan struct{})
	previous := c.state.Swap(next)
	close(previous.replaced)

	if c.watch != nil || next.basis == nothing {
		return
	}
	reached := func() (time.Time, time.Duration) {
		now, monotonic, _ := c.reached() // it stays known
		return now, monotonic
	}
	c.watch = new(newJumpWatch(reached, c.pause, c.saved))
}
