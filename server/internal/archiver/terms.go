package archiver

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

// catchUpTimeout bounds how long a request waits for the metadata.
const catchUpTimeout = time.Second

// terms knows the leaderships in which this broker has caught up with the metadata. Before that, its
// view may not say that a partition is tiered, or where it starts. Afterwards only this broker trims.
type terms struct {
	*broker
	wake chan struct{}

	mu     sync.RWMutex
	known  map[replication.GroupID]knownTerm
	next   chan struct{} // closed after the next attempt
	failed time.Time
}

type knownTerm struct {
	term segment.Term
	// index is the metadata.Archive.Index of a root that has all that earlier leaders have trimmed.
	index uint64
}

func newTerms(b *broker) *terms {
	return &terms{broker: b, wake: make(chan struct{}, 1), next: make(chan struct{})}
}

func (t *terms) of(id replication.GroupID) knownTerm {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.known[id]
}

// confirm does not wait right after a failure, since a request may name thousands of partitions.
func (t *terms) confirm(ctx context.Context, id replication.GroupID, term segment.Term, wait bool) bool {
	t.mu.RLock()
	known, next, failed := t.known[id].term == term, t.next, t.failed
	t.mu.RUnlock()
	if known {
		return true
	}
	signal(t.wake)
	return wait && time.Since(failed) > 2*catchUpTimeout && await(ctx, next, 2*catchUpTimeout) && t.of(id).term == term
}

// run confirms all leaderships at once, since they come by the thousand.
func (t *terms) run() {
	for await(t.stopping, t.wake, math.MaxInt64) {
		t.mu.Lock()
		done := t.next
		t.next = make(chan struct{})
		t.mu.Unlock()
		led := map[replication.GroupID]knownTerm{}
		for topic := range t.view().Topics() {
			for i := range topic.Partitions {
				if p, runs := t.Host.Partition(topic.ID, int32(i)); runs {
					if role := p.Leadership(); role.Leader {
						led[p.ID()] = knownTerm{term: role.Term}
					}
				}
			}
		}
		ctx, cancel := context.WithTimeout(t.stopping, catchUpTimeout)
		view, err := t.latestView(ctx)
		cancel()
		t.mu.Lock()
		t.failed = time.Now()
		if err == nil {
			for id, k := range led {
				led[id] = t.known[id]
				if led[id].term != k.term {
					led[id] = knownTerm{k.term, view.Archive().Index}
				}
			}
			t.known, t.failed = led, time.Time{}
		}
		t.mu.Unlock()
		close(done)
	}
}
