package raftgroup

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// A follower that lags far behind needs gigabytes that are already committed, and that no writer
// waits for. They travel on the connections for segment files, so that they delay no writes, and
// share one rate limit for the whole node (Catchup). The last part goes the usual way. A new replica
// gets all that it lacks like this, however little, because a move may have thousands of small logs.
//
// On a long link these requests are pipelined like any others. All that are in flight to one broker
// share a catchupWindow, and the follower pauses between them (deliverCatchup).
//
// There are two exceptions. A follower without which nothing can be committed blocks writers, so it
// is sent everything as fast as it can take it, however far it lags. And new writes do not count
// against the rate limit; otherwise a follower would never catch up with a leader that is written
// to faster than the limit.

const (
	// farBehind is the lag in bytes at which throttled catch-up starts, and closeBehind the lag at
	// which it ends. The gap is hysteresis: a follower near a single threshold would switch
	// connections with every request.
	farBehind   = 16 << 20
	closeBehind = 2 << 20
	// maxExempt bounds the new writes that are made up for at once. More than that has piled up while the
	// follower was away, and is throttled.
	maxExempt = 256 << 20
	// ackTimeout is how long a voter that lacks entries may go without acknowledging before it is
	// no longer relied on.
	ackTimeout = time.Second
)

// Catchup throttles what all groups of a node send to followers that lag far behind.
type Catchup struct {
	budget *rate.Limiter

	mu      sync.Mutex
	windows map[metadata.NodeID]*catchupWindow
}

// NewCatchup returns a Catchup that draws on a rate limit in bytes, which may have other users.
func NewCatchup(budget *rate.Limiter) *Catchup {
	return &Catchup{budget: budget, windows: map[metadata.NodeID]*catchupWindow{}}
}

// windowTo returns the window of a follower's broker. Each broker has its own, so that a slow one holds
// up no other.
func (c *Catchup) windowTo(p *replica) *catchupWindow {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.windows[p.node] == nil {
		c.windows[p.node] = &catchupWindow{room: transport.NewBudget(p.link.MaxBytes())}
	}
	return c.windows[p.node]
}

// entryReader reads the entries of a request, and returns their size.
type entryReader func() (bytes int64, err error)

// takeEntries reads the entries of a request of raft's (see readEntries), in catch-up if the follower
// needs that. After a success the caller releases the route.
func (g *Transport) takeEntries(ctx context.Context, p *replica, args *raft.AppendEntriesRequest) (data [][]byte, table []entryMeta, way route, err error) {
	read := func() (int64, error) {
		var err error
		data, table, err = g.readEntries(args)
		return transport.TotalLength(data), err
	}

	way, err = g.readForCatchup(ctx, p, args.PrevLogEntry, read)
	if errors.Is(err, errNoCatchup) {
		way = unlimited
		_, err = read()
	}
	return data, table, way, err
}

// errNoCatchup means that a request goes the usual way: its follower is close, or writers depend on it.
var errNoCatchup = errors.New("the follower is not in catch-up")

// readForCatchup calls read for the entries after an index when it is the follower's turn, and returns
// when they may be sent. After errNoCatchup it has not called read.
func (g *Transport) readForCatchup(ctx context.Context, p *replica, after uint64, read entryReader) (route, error) {
	behind, far := g.farBehind(p, after)
	if !far {
		return route{}, errNoCatchup
	}

	window := g.config.Catchup.windowTo(p)
	place := window.queue()
	defer window.leave(place)

	expected := int64(g.config.MaxEntriesBytes)
	err := g.awaitRoom(ctx, p, window, place, expected)
	if err != nil {
		return route{}, err
	}

	bytes, err := read()
	if err != nil {
		window.room.Release(expected)
		return route{}, err
	}
	// The difference is negative for a batch that is larger than a usual request.
	window.room.Release(expected - bytes)

	progress := g.netProgress(p, behind, bytes)
	g.config.CopyRate.NoteSent(progress)
	err = g.throttle(ctx, p, progress)
	if err != nil {
		window.room.Release(bytes)
		return route{}, err
	}
	return route{class: transport.Seed, release: func() { window.room.Release(bytes) }}, nil
}

// awaitRoom waits for the turn of a place in a window's queue, and then takes bytes of the window. It
// fails with errNoCatchup as soon as writers depend on the follower.
func (g *Transport) awaitRoom(ctx context.Context, p *replica, window *catchupWindow, place <-chan struct{}, bytes int64) error {
	for ready := place; ; {
		waited, err := unlessNeeded(ctx, g, p, ready)
		if err != nil {
			return err
		}
		if !waited {
			return errNoCatchup
		}

		freed, taken := window.room.TryAcquire(bytes)
		if taken {
			return nil
		}
		ready = freed
	}
}

// farBehind returns the bytes that follow an entry, and whether a follower that gets them next needs
// throttled catch-up.
func (g *Transport) farBehind(p *replica, after uint64) (bytes int64, far bool) {
	if g.config.Catchup == nil || g.config.Behind == nil {
		return 0, false
	}
	bytes = g.config.Behind(segment.Index(after))
	isCopy := after < g.copyEnd(p)

	g.mu.Lock()
	defer g.mu.Unlock()
	limit := int64(farBehind)
	if p.progress.far {
		limit = closeBehind
	}
	p.progress.far = bytes > limit || isCopy
	if !p.progress.far {
		p.progress.left = 0
	}
	return bytes, p.progress.far
}

// copyEnd returns the last entry that the log had when this leader began to send it to a new replica,
// or 0 for a follower that was a voter then.
func (g *Transport) copyEnd(p *replica) uint64 {
	g.mu.Lock()
	known := p.progress.copyEnd
	g.mu.Unlock()
	if known != nil {
		return *known
	}

	var end uint64
	if role, isMember := g.suffrage(p.id); isMember && role != raft.Voter {
		end = g.instance().LastIndex()
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	p.progress.copyEnd = new(end)
	return end
}

// netProgress returns how far a request of size bytes takes a follower's lag below its lowest so far.
// The rest only makes up for new writes, which may fill many requests while one waits for the rate
// limit. A repeated request makes no progress.
func (g *Transport) netProgress(p *replica, behind, size int64) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()

	lowest := behind
	if p.progress.left > 0 {
		lowest = min(behind, max(p.progress.left, behind-maxExempt))
	}
	p.progress.left = min(lowest, max(0, behind-size))
	return lowest - p.progress.left
}

// throttle waits for bytes from the rate limit, unless writers start to depend on the follower.
func (g *Transport) throttle(ctx context.Context, p *replica, bytes int64) error {
	budget := g.config.Catchup.budget
	for bytes > 0 {
		part := min(bytes, int64(budget.Burst()))
		bytes -= part
		reserved := budget.ReserveN(time.Now(), int(part))
		delay := reserved.Delay()
		if delay == 0 {
			continue
		}
		timer := time.NewTimer(delay)
		waited, err := unlessNeeded(ctx, g, p, timer.C)
		timer.Stop()
		if !waited {
			reserved.Cancel()
			return err
		}
	}
	return nil
}

// unlessNeeded waits until ready fires. It reports false as soon as writers depend on the follower.
func unlessNeeded[T any](ctx context.Context, g *Transport, p *replica, ready <-chan T) (bool, error) {
	g.mu.Lock()
	g.waiters++
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		g.waiters--
		g.mu.Unlock()
	}()
	look := time.NewTicker(ackTimeout) // a voter may fall silent without an event
	defer look.Stop()
	for {
		g.mu.Lock()
		changed := g.changed // before the check, so that a later change closes it
		g.mu.Unlock()
		if g.needed(p) {
			return false, nil
		}
		select {
		case <-ready:
			return true, nil
		case <-changed:
		case <-look.C:
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// needed reports whether a majority depends on this follower: without it, too few voters are
// connected, responsive and up to the commit index.
func (g *Transport) needed(p *replica) bool {
	instance := g.instance()
	if instance == nil {
		return true
	}
	// Read these before the match indexes, which only grow and from which the commit index derives.
	commit, last := instance.CommitIndex(), instance.LastIndex()
	servers, now := instance.GetConfiguration().Configuration().Servers, time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	voters, with, votes := 0, 0, false
	for _, server := range servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		other := g.replicas[server.ID]
		switch {
		case server.ID == p.id:
			votes = true
		case server.ID == g.config.LocalID:
			with++
		case other != nil && g.config.Network.Up(other.node) && other.progress.match.keepsUp(commit, last, now):
			with++
		}
	}
	return votes && with <= voters/2
}

// keepsUp reports whether a follower holds all committed entries, and either holds everything or
// has responded recently.
func (m *Match) keepsUp(commit, last uint64, now time.Time) bool {
	return uint64(m.Index) >= commit && (uint64(m.Index) >= last || now.Sub(m.At) < ackTimeout)
}
