// Package copier copies partitions from Kafka or Millrace into Millrace, with their offsets. It
// copies what a read_committed consumer sees, and its only position is the end of the target's log.
//
//	c := copier.New(copier.Config{Source: source, Target: target})
//	c.Set(topics)
//	go c.Run(ctx)
//	progress := c.Progress()
//
// A partition is copied in attempts. An attempt asks the target for its end, compares the last
// record there with the source's, and joins the route between its two leaders. Any error or new
// leader epoch ends it, so every failure has the same recovery. A route fetches for all its
// partitions in one request, and imports in another. It holds two fetches at most, so the memory
// for records depends only on the number of brokers and on the largest batch.
//
// An [Exporter] and an [Importer] are the two halves for one partition, for backup and restore.
package copier

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/time/rate"
)

// times are fields so that tests can shorten them.
type times struct {
	poll    time.Duration // how long a fetch waits for records
	retry   time.Duration // the first pause between attempts
	refresh time.Duration // the longest pause between attempts, imports, and lookups of leaders
	missing time.Duration // after which a topic that the source lacks counts as deleted
	stuck   time.Duration // after which a partition that cannot advance says so
}

// Copier copies partitions. Its methods are safe for concurrent use.
type Copier struct {
	config  Config
	clients [2]*kgo.Client
	times   times
	limiter *rate.Limiter    // nil without a throttle
	stale   [2]chan struct{} // signals that a side's leaders should be looked up
	changed chan struct{}    // signals a Set
	serving atomic.Int64     // routes that have members
	lagging atomic.Int64     // routes that have a member that is behind
	spawn   func(func(context.Context))

	mu         sync.Mutex
	partitions map[Partition]*partition // replaced, never changed
	routes     map[routeKey]*route
}

// New returns a Copier without topics.
func New(config Config) *Copier {
	c := &Copier{
		config: config, clients: [2]*kgo.Client{config.Source, config.Target}, routes: map[routeKey]*route{},
		stale: [2]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)}, changed: make(chan struct{}, 1),
		times: times{
			poll: 250 * time.Millisecond, retry: 50 * time.Millisecond,
			refresh: 5 * time.Second, missing: 10 * time.Second, stuck: 30 * time.Second,
		},
	}
	if config.BytesPerSecond > 0 {
		c.limiter = rate.NewLimiter(rate.Limit(config.BytesPerSecond), minFetchBytes)
	}
	return c
}

// Set names all topics to copy, which the caller has created on the target. A partition that has
// stopped begins again only with another source, or after a Set without it.
func (c *Copier) Set(topics []Topic) {
	c.mu.Lock()
	defer c.mu.Unlock()
	partitions := map[Partition]*partition{}
	for _, t := range topics {
		for index := range t.Partitions {
			name := Partition{t.Name, index}
			p := c.partitions[name]
			if p == nil || p.source != t.Source || p.ids[source] != t.ID {
				p = &partition{
					Partition: name, ids: [2][16]byte{source: t.ID}, source: t.Source, after: t.After, lane: len(partitions) % lanes,
					moved: make(chan struct{}, 1), interrupt: func(error) {},
					progress: Progress{End: -1, SourceStart: -1, SourceStable: -1, SourceEnd: -1},
				}
			}
			p.followStart.Store(t.FollowStart)
			partitions[name] = p
		}
	}
	c.partitions = partitions
	signal(c.changed)
	c.lookAgain()
}

func (c *Copier) lookAgain() {
	signal(c.stale[source])
	signal(c.stale[target])
}

// Run copies until ctx ends, and returns its error. It may be called once.
func (c *Copier) Run(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	c.spawn = func(run func(context.Context)) { group.Go(func() { run(ctx) }) }
	group.Go(func() { c.watch(ctx, source) })
	group.Go(func() { c.watch(ctx, target) })
	running := map[*partition]context.CancelFunc{}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.changed:
		}
		c.mu.Lock()
		for p, cancel := range running {
			if c.partitions[p.Partition] != p {
				cancel()
				delete(running, p)
			}
		}
		for _, p := range c.partitions {
			if running[p] == nil {
				ctx, cancel := context.WithCancel(ctx)
				running[p] = cancel
				group.Go(func() { c.follow(ctx, p) })
			}
		}
		c.mu.Unlock()
	}
}

// Progress returns the state of each partition.
func (c *Copier) Progress() map[Partition]Progress {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[Partition]Progress, len(c.partitions))
	for name, p := range c.partitions {
		p.mu.Lock()
		all[name] = p.progress
		p.mu.Unlock()
	}
	return all
}

// Check returns what a run would find at each partition's position now. It only reads, so it does
// not notice a promotion. It reports an open transaction however young that is.
func Check(ctx context.Context, config Config, topics []Topic) (map[Partition]Progress, error) {
	c := New(config)
	c.times.missing = 0
	c.Set(topics)
	if err := cmp.Or(c.refresh(ctx, source), c.refresh(ctx, target)); err != nil {
		return nil, err
	}
	var group sync.WaitGroup
	for _, p := range c.partitions {
		group.Go(func() {
			a, _ := p.begin(ctx)
			defer a.cancel(nil)
			c.prepare(a, true)
		})
	}
	group.Wait()
	return c.Progress(), ctx.Err()
}
