package transport

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/segment"
)

// A follower that is far behind gets gigabytes that are committed without it, and nobody
// waits for them. They travel on the connections of segment files, so that they stand in
// front of nobody's writes, and in one budget of the whole node (Catchup). The last bit goes
// the usual way.
//
// Nor does it work without a break: after each request a follower rests for as long as it took
// to answer, which is the time of its disk. So its disk, and all that others have to sync on
// it, is its own at least half of the time, and the slower it is, the less it is asked.
//
// Two things come first. A follower without which nothing would be committed is the one that
// writers wait for, and is sent everything as fast as it can take it, however far behind. And
// what is written meanwhile comes on top of the budget: a follower of a leader that is
// written to faster than that would never be back otherwise.

const (
	// farBehind is how many bytes a follower lacks when it begins to be caught up so, and
	// closeBehind when that ends. Between them it stays as it is: a follower that hovered
	// around one limit would change connections with each request.
	farBehind   = 16 << 20
	closeBehind = 2 << 20
	// ackTimeout is after how long without an acknowledgement a voter that lacks entries is not
	// relied on any more.
	ackTimeout = time.Second
	// maxCatchupPause bounds a rest: who was stopped for a minute has not worked for one.
	maxCatchupPause = time.Second
)

// Catchup is what the facades of a node share to send entries to followers that are far
// behind. One of them at a time reads entries and waits for the budget, in the order in
// which they came: each group gets its turn, and no more memory is held than one request.
type Catchup struct {
	budget *rate.Limiter

	mu   sync.Mutex
	line []chan struct{} // in order; closed is that of the first, whose turn it is
}

// NewCatchup shares a budget of bytes, perhaps with others.
func NewCatchup(budget *rate.Limiter) *Catchup { return &Catchup{budget: budget} }

// queue takes a place in the line; it is closed when its turn has come.
func (c *Catchup) queue() (place chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	place = make(chan struct{})
	if c.line = append(c.line, place); len(c.line) == 1 {
		close(place)
	}
	return place
}

// leave gives a place up, and with it the turn.
func (c *Catchup) leave(place chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.Index(c.line, place)
	if c.line = slices.Delete(c.line, i, i+1); i == 0 && len(c.line) > 0 {
		close(c.line[0])
	}
}

// takeEntries reads the entries of a request, see readEntries, when it is the follower's
// turn, and says on which connection they go.
func (g *GroupTransport) takeEntries(ctx context.Context, p *replica, args *raft.AppendEntriesRequest) ([][]byte, []entryMeta, Class, error) {
	behind, far := g.farBehind(p, args)
	if rest := g.pauseLeft(p); far && rest > 0 {
		timer := time.NewTimer(rest)
		defer timer.Stop()
		var err error
		if far, err = unlessNeeded(ctx, g, p, timer.C); err != nil {
			return nil, nil, 0, err
		}
	}
	if far {
		place := g.config.Catchup.queue()
		defer g.config.Catchup.leave(place)
		turn, err := unlessNeeded(ctx, g, p, place)
		if err != nil {
			return nil, nil, 0, err
		}
		far = turn
	}
	if !far {
		data, table, err := g.readEntries(args)
		return data, table, Bulk, err
	}
	data, table, err := g.readEntries(args)
	if err != nil {
		return nil, nil, 0, err
	}
	return data, table, Seed, g.throttle(ctx, p, g.netProgress(p, behind, totalLength(data)))
}

// farBehind is how many bytes a follower lacks, and whether that is far.
func (g *GroupTransport) farBehind(p *replica, args *raft.AppendEntriesRequest) (bytes int64, far bool) {
	if g.config.Catchup == nil || g.config.Behind == nil {
		return 0, false
	}
	bytes = g.config.Behind(segment.Index(args.PrevLogEntry))
	g.mu.Lock()
	defer g.mu.Unlock()
	limit := int64(farBehind)
	if p.progress.far {
		limit = closeBehind
	}
	p.progress.far = bytes > limit
	if !p.progress.far {
		p.progress.left = 0
	}
	return bytes, p.progress.far
}

// startPause notes how long a follower that is far behind had to work for an answer.
func (g *GroupTransport) startPause(p *replica, begun time.Time) {
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	p.progress.resumeAt = now.Add(min(now.Sub(begun), maxCatchupPause))
}

// pauseLeft is for how much longer it rests.
func (g *GroupTransport) pauseLeft(p *replica) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Until(p.progress.resumeAt)
}

// netProgress is how much closer a request of size bytes brings a follower, beside what was
// written since the one before. One that is sent again gains nothing.
func (g *GroupTransport) netProgress(p *replica, behind, size int64) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	written := int64(0)
	if p.progress.left > 0 {
		written = max(0, behind-p.progress.left)
	}
	p.progress.left = max(0, behind-size)
	return max(0, size-written)
}

// throttle takes bytes out of the budget, and waits for them unless writers begin to wait.
func (g *GroupTransport) throttle(ctx context.Context, p *replica, bytes int64) error {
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

// unlessNeeded waits until something is ready, and reports false once the writers wait for
// the follower.
func unlessNeeded[T any](ctx context.Context, g *GroupTransport, p *replica, ready <-chan T) (bool, error) {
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
		changed := g.changed // before the check: a later change closes it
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

// needed reports whether a follower's acknowledgement is missing for a majority: without it
// the voters that are connected, hold what is committed and answer are too few.
func (g *GroupTransport) needed(p *replica) bool {
	instance := g.instance()
	if instance == nil {
		return true
	}
	// Before the matches, which only grow: what a majority holds makes the commit index.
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

// keepsUp reports whether a follower holds what is committed, and everything or has
// answered lately.
func (m *Match) keepsUp(commit, last uint64, now time.Time) bool {
	return uint64(m.Index) >= commit && (uint64(m.Index) >= last || now.Sub(m.At) < ackTimeout)
}
