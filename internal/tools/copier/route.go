package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// lanes is the number of routes between two brokers. With two, the target checks one import
	// while it syncs another.
	lanes = 2
	// The routes share allFetchBytes, within the bounds for one fetch.
	allFetchBytes, minFetchBytes, maxFetchBytes = 16 << 20, 64 << 10, 4 << 20
	// maxPreparing is how many attempts of a route look for their position at a time.
	maxPreparing = 4
)

type routeKey struct {
	addresses [2]string // by side
	lane      int
	after     string // partitions that wait for a topic must hold up no others
}

// route copies partitions from one broker to another, on connections of its own, since a broker
// responds in order and another route's fetch may be waiting for records.
type route struct {
	routeKey
	copier    *Copier
	preparing chan struct{} // a semaphore

	mu      sync.Mutex
	joining []*attempt
	running bool
}

func (c *Copier) routeOf(a *attempt) *route {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := routeKey{[2]string{a.ends[source].address, a.ends[target].address}, a.lane, a.after}
	if c.routes[key] == nil {
		c.routes[key] = &route{routeKey: key, copier: c, preparing: make(chan struct{}, maxPreparing)}
	}
	return c.routes[key]
}

// join has the route copy for an attempt, until that ends.
func (r *route) join(a *attempt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.joining = append(r.joining, a)
	if !r.running {
		r.running = true
		r.copier.spawn(r.serve)
	}
}

// update adds the attempts that have joined, and removes those that have ended. If none is
// left, the caller must return.
func (r *route) update(members []*attempt) []*attempt {
	r.mu.Lock()
	defer r.mu.Unlock()
	members, r.joining = append(members, r.joining...), nil
	members = slices.DeleteFunc(members, func(a *attempt) bool { return a.ctx.Err() != nil })
	r.running = len(members) > 0
	return members
}

// serve copies as long as the route has members. It fetches once more during each import.
func (r *route) serve(ctx context.Context) {
	c := r.copier
	c.serving.Add(1)
	defer c.serving.Add(-1)
	var brokers [2]kmsg.Requestor
	for s, address := range r.addresses {
		// franz-go writes to the list of codecs, so routes that start at once must not share theirs.
		ownCodecs := kgo.ProducerBatchCompression(kgo.NoCompression())
		client, err := kgo.NewClient(append(slices.Clip(c.clients[s].Opts()), kgo.SeedBrokers(address),
			kgo.RequestTimeoutOverhead(30*time.Second), kgo.DisableClientMetrics(), ownCodecs)...)
		if err != nil {
			for members := r.update(nil); len(members) > 0; members = r.update(members) {
				members[0].cancel(side(s).explain(err))
			}
			return
		}
		defer client.Close()
		brokers[s] = client.SeedBrokers()[0]
	}
	var importing sync.WaitGroup
	defer importing.Wait()
	for members := r.update(nil); len(members) > 0; members = r.update(members) {
		// A route that lags shares only with others that do, or idle ones would keep its fetches small.
		sharing, wait := c.serving.Load(), c.times.poll
		lags := slices.ContainsFunc(members, func(a *attempt) bool { return a.behind })
		if lags {
			sharing, wait = c.lagging.Add(1), storedWait
		}
		steps, size := c.read(ctx, brokers[source], members, sharing, wait)
		c.throttle(ctx, size)
		if r.after != "" {
			c.holdBack(ctx, r.after, steps)
		}
		c.beforeImport(ctx, steps)
		importing.Wait()
		importing.Go(func() { write(ctx, brokers[target], steps) })
		if slices.ContainsFunc(steps, func(s step) bool { return s.err != nil }) {
			importing.Wait() // or the next fetch would meet the same error
		}
		if lags {
			c.lagging.Add(-1)
		}
	}
}

// step is what one fetch has yielded for one attempt.
type step struct {
	attempt      *attempt
	part         *Part // nil if there is nothing to send
	end, records int64
	page         Page
	at           time.Time
	healthy      bool  // the attempt has advanced, or has all that is stable
	stuck        error // the attempt goes on
	err          error // ends the attempt, after the import
}

// read fetches and converts. It moves the members that had their turn to the back, even one that
// could not use it, so that each comes first in time and gets a batch of any size.
func (c *Copier) read(ctx context.Context, from kmsg.Requestor, members []*attempt, sharing int64, wait time.Duration) (steps []step, size int) {
	reads := make([]*read, len(members))
	for i, a := range members {
		reads[i] = &read{replica: a.on(source), offset: max(a.Next, a.start)}
	}
	share := min(allFetchBytes, cmp.Or(c.config.BytesPerSecond, allFetchBytes)) / sharing
	at := time.Now()
	fetch(ctx, from, int32(min(max(share, minFetchBytes), maxFetchBytes)), wait, reads...)
	steps = make([]step, 0, len(members))
	var passed, served []*attempt
	idle := true
	for i, a := range members {
		r, before := reads[i], a.Next
		switch {
		case r.err == errOmitted:
		case r.err != nil:
			steps = append(steps, step{attempt: a, err: source.explain(fmt.Errorf("read offset %d: %w", r.offset, r.err))})
		case r.page.Start > r.offset: // the next attempt reports the range
			steps = append(steps, step{attempt: a, err: fmt.Errorf("the source has deleted offset %d", r.offset)})
		default:
			steps = append(steps, c.convert(a, r.page, at, len(served) == 0))
		}
		idle = idle && a.Next == before
		if size += len(r.page.Batches); a.Next > before || a.behind && len(served) == 0 {
			served = append(served, a)
		} else {
			passed = append(passed, a)
		}
	}
	copy(members, append(passed, served...))
	if idle { // a broker may respond at once with nothing of use
		timeutil.Sleep(ctx, c.times.retry-time.Since(at))
	}
	return steps, size
}

// convert advances an attempt by a page. first means that no other partition took the fetch's room.
func (c *Copier) convert(a *attempt, page Page, at time.Time, first bool) step {
	before := a.Next
	batches, records, err := a.Convert(page)
	s := step{attempt: a, end: a.End, records: records, page: page, at: at, err: err}
	a.behind = a.Next < page.Stable
	s.page.Batches, s.healthy = nil, err == nil && (a.Next > before || !a.behind)
	if a.followStart.Load() {
		a.trim = page.Start
	}
	// An idle partition sends an import now and then, to learn of a promotion.
	if trim := min(a.trim, a.End); len(batches) > 0 || trim > a.sent || at.Sub(a.lastImport) >= c.times.refresh {
		s.part = &Part{Partition: a.Partition, ImportRequest: tags.ImportRequest{Source: a.source, Start: trim}, Batches: batches}
		a.sent, a.lastImport = trim, at
	}
	switch {
	case a.Next > before || a.Next >= page.End:
		a.stuckSince = time.Time{}
	case a.stuckSince.IsZero():
		a.stuckSince = at
	case at.Sub(a.stuckSince) < c.times.stuck:
	case !a.behind:
		s.stuck = openTransaction(page)
	case first:
		s.stuck = noBatch(page, a.Next)
	}
	return s
}

// throttle waits for the time that size bytes take.
func (c *Copier) throttle(ctx context.Context, size int) {
	for ; c.limiter != nil && size > 0 && ctx.Err() == nil; size -= minFetchBytes {
		timeutil.Sleep(ctx, c.limiter.ReserveN(time.Now(), min(size, minFetchBytes)).Delay())
	}
}

// beforeImport replaces the steps that have records by failures, if Config.BeforeImport fails.
func (c *Copier) beforeImport(ctx context.Context, steps []step) {
	if c.config.BeforeImport == nil {
		return
	}
	ready := sync.OnceValue(func() error { return c.config.BeforeImport(ctx) })
	for i, s := range steps {
		if s.records > 0 && ready() != nil {
			steps[i] = step{attempt: s.attempt, err: errors.New(ready().Error())} // no cause of it stops a partition for good
		}
	}
}

// write imports the steps, and publishes their results.
func write(ctx context.Context, to kmsg.Requestor, steps []step) {
	var parts []*Part
	for _, s := range steps {
		if s.part != nil && s.attempt.ctx.Err() == nil {
			parts = append(parts, s.part)
		}
	}
	if len(parts) > 0 {
		Import(ctx, to, parts...)
	}
	for _, s := range steps {
		if err := s.publish(); err != nil {
			s.attempt.cancel(err)
		}
	}
}

func (s step) publish() error {
	a := s.attempt
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ctx.Err() != nil || s.at.IsZero() {
		return s.err
	}
	if s.part != nil {
		if s.part.Err != nil || s.part.End != s.end {
			return cmp.Or(s.part.Err, ErrMoved)
		}
		a.progress.End = s.end
		a.progress.Records += s.records
		a.progress.Bytes += int64(len(s.part.Batches))
	}
	if a.saw(s.page, s.at); s.healthy || s.stuck != nil {
		a.progress.Waiting = s.stuck
	}
	return s.err
}
