// Package keyindex knows the version of each key in the keyed topics of a broker, and when the
// records of its schedules are due. A [Set] runs an [Index] for every replica. On a leader, a [Check]
// judges a batch's conditions at the end of the log. docs/internals/keyed.md has the reasons.
package keyindex

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// Wait is how long a request waits for an index that is behind.
	Wait = time.Second
	// maxLag is how many committed records an index may lack before writers wait for it. That bounds
	// the overlay, and the time that a read waits.
	maxLag = 100_000
)

// Set holds the indexes of a broker. It is safe for concurrent use.
type Set struct {
	ctx     context.Context
	host    *replication.Host
	router  *routing.Router
	configs *configs.Live
	logger  *slog.Logger
	budget  budget
	workers sync.WaitGroup
	// wallClock reports false after a jump of the clock.
	wallClock func() (now time.Time, steady bool)

	mu      sync.Mutex
	indexes map[replication.GroupID]*running
}

type running struct {
	*Index
	ended context.Context
	stop  context.CancelFunc
}

// New returns a Set that works until ctx ends. The caller must call Run.
func New(ctx context.Context, host *replication.Host, router *routing.Router, live *configs.Live, logger *slog.Logger) *Set {
	s := &Set{ctx: ctx, host: host, router: router, configs: live, logger: logger, indexes: map[replication.GroupID]*running{}}
	s.wallClock = host.SteadyClock()
	s.budget.limit = func() int64 { return live.Broker().KeyedMemory }
	s.budget.slots = make(chan struct{}, live.Static().Budgets().Codecs)
	host.Handle(replication.MethodKeyIndex, s.serveLoading)
	return s
}

// Run starts and stops indexes as replicas come and go, and expires their keys.
func (s *Set) Run() {
	defer s.workers.Wait()
	s.workers.Go(s.expireKeys)
	Watch(s.ctx, s.host, (*metadata.Topic).Keyed, s.reconcile)
	s.reconcile(nil) // its lock orders the start of the last worker before the wait
}

// Watch calls reconcile with the chosen topics whenever they or their replicas may have changed,
// until ctx ends. Without such topics it wakes only for changes of the metadata.
func Watch(ctx context.Context, host *replication.Host, chosen func(*metadata.Topic) bool, reconcile func([]*metadata.Topic)) {
	watch(ctx, host, pollInterval, chosen, reconcile)
}

// watch is Watch with the longest time between two calls of reconcile.
func watch(ctx context.Context, host *replication.Host, interval time.Duration, chosen func(*metadata.Topic) bool, reconcile func([]*metadata.Topic)) {
	altered, led := make(chan struct{}, 1), make(chan struct{}, 1)
	defer host.Meta().Watch(altered)()
	defer host.WatchLeaders(led)()
	var seen *metadata.View
	var topics []*metadata.Topic
	for ctx.Err() == nil {
		if view := host.Meta().View(); view != seen {
			seen, topics = view, nil
			for t := range view.Topics() {
				if chosen(t) {
					topics = append(topics, t)
				}
			}
		}
		reconcile(topics)
		leaders := led
		poll := time.After(interval) // nothing signals a log that was replaced
		if len(topics) == 0 {
			leaders, poll = nil, nil
		}
		select {
		case <-altered:
		case <-leaders:
		case <-poll:
		case <-ctx.Done():
		}
	}
}

func (s *Set) reconcile(topics []*metadata.Topic) {
	for _, t := range topics {
		for i := range t.Partitions {
			s.index(t, int32(i))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, x := range s.indexes {
		_, exists := s.router.View().Topic(id.Topic)
		if _, runs := s.host.Partition(id.Topic, id.Partition); !exists || !runs {
			x.stop()
			delete(s.indexes, id)
		}
	}
}

// index returns the index of a local replica's current log, which it may have to start, or nil.
func (s *Set) index(t *metadata.Topic, number int32) *Index {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, runs := s.host.Partition(t.ID, number)
	if !runs || s.ctx.Err() != nil {
		return nil
	}
	if old := s.indexes[p.ID()]; old != nil {
		if old.log == Log(p.Log()) && old.ended.Err() == nil {
			return old.Index
		}
		old.stop()
	}
	ctx, stop := context.WithCancel(s.ctx)
	x := newIndex(p.Log(), s.configs.Topic(t), &s.budget)
	x.storedEnd = p.Log().NextOffset()
	s.indexes[p.ID()] = &running{x, ctx, stop}
	s.workers.Go(func() {
		defer stop()
		x.run(ctx, s.logger.With("topic", t.Name, "partition", number))
	})
	return x
}

// Leader is the index of a replica that leads in a term. It is comparable.
type Leader struct {
	*Index
	Replica routing.Partition
	Term    segment.Term
}

// Leading returns a partition's Leader if this broker is its ready leader. The index may be behind.
func (s *Set) Leading(t *metadata.Topic, number int32) (Leader, *apierror.Error) {
	replica, role, failure := s.router.Leading(t, number, -1)
	if failure != nil {
		return Leader{}, failure
	}
	x := s.index(t, number)
	if x == nil || !role.Ready {
		return Leader{}, apierror.New(kerr.NotLeaderForPartition, "")
	}
	return Leader{x, replica, role.Term}, nil
}

// Writable is Leading, and waits until the deadline for an index that can judge new batches.
func (s *Set) Writable(ctx context.Context, t *metadata.Topic, number int32, deadline time.Time) (Leader, *apierror.Error) {
	l, failure := s.Leading(t, number)
	if failure != nil {
		return l, failure
	}
	goal := l.log.HighWatermark()
	if l.readyIn.Load() == uint64(l.Term) {
		goal -= maxLag
	}
	if !l.reached(goal) {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if err := l.Await(ctx, goal); err != nil {
			return l, apierror.New(kerr.NotEnoughReplicas, err.Error())
		}
	}
	l.readyIn.Store(uint64(l.Term))
	return l, nil
}

// NewCheck begins the Check of a batch. The memory limit does not apply to it.
func (l Leader) NewCheck() *Check { return &Check{index: l.Index, term: l.Term, Record: -1} }

// DeliveryGuard returns the guard for a batch of the broker's own, which no rule rejects.
func (s *Set) DeliveryGuard(ctx context.Context, t *metadata.Topic, number int32, frame []byte) (replication.Guard, *apierror.Error) {
	l, failure := s.Writable(ctx, t, number, time.Now().Add(Wait))
	if failure != nil {
		return replication.Guard{}, failure
	}
	c := l.NewCheck()
	if err := segment.Scan(frame, nil, func(r *segment.Record) bool { c.Add(r, Unconditional); return true }); err != nil {
		return replication.Guard{}, apierror.FromBatch(err)
	}
	return c.Guard(), nil
}
