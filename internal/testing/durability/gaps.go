package durability

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ResumeLimit is how soon writes must resume once a majority is ready.
const ResumeLimit = 5 * time.Second

// Gaps tracks when each partition last acknowledged a record to an idempotent producer, or served
// another client. Its methods may be called concurrently.
type Gaps struct {
	mu      sync.Mutex
	last    []time.Time
	longest time.Duration // between two acknowledgements of a partition
	recent  time.Duration // the longest gap that ended since the last TakeRecent
	changed chan struct{} // closed and replaced at each acknowledgement that is waited for
}

func newGaps(partitions int32) *Gaps {
	return &Gaps{last: make([]time.Time, partitions), changed: make(chan struct{})}
}

func (g *Gaps) acked(partition int32, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if last := g.last[partition]; !last.IsZero() {
		g.longest, g.recent = max(g.longest, now.Sub(last)), max(g.recent, now.Sub(last))
	}
	g.last[partition] = now
	close(g.changed)
	g.changed = make(chan struct{})
}

// fetched records the partitions from which a consumer received records.
func (g *Gaps) fetched(fetches kgo.Fetches) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 {
			g.acked(p.Partition, time.Now())
		}
	})
}

// Longest is the longest time between two acknowledgements of a partition.
func (g *Gaps) Longest() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.longest
}

// TakeRecent returns the longest gap between two acknowledgments of a partition that has ended
// since the last call. To measure what a producer saw of a fault, call it before the fault, and
// again when every partition acknowledges.
func (g *Gaps) TakeRecent() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	recent := g.recent
	g.recent = 0
	return recent
}

// quiet lists the partitions that have acknowledged nothing since a time, and returns a channel
// that signals a change.
func (g *Gaps) quiet(since time.Time) (partitions []int, changed <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, last := range g.last {
		if !last.After(since) {
			partitions = append(partitions, p)
		}
	}
	return partitions, g.changed
}

// WaitResumed waits until every partition has acknowledged something since a time, and returns how
// long after it the last one did. If ctx ends first, it returns the partitions that are still
// quiet.
func (g *Gaps) WaitResumed(ctx context.Context, since time.Time) (took time.Duration, quiet []int) {
	for {
		var changed <-chan struct{}
		if quiet, changed = g.quiet(since); len(quiet) == 0 {
			return time.Since(since), nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return time.Since(since), quiet
		}
	}
}

// MustResume is WaitResumed with the limit of property LV. It keeps waiting past the limit, so that
// the next step finds a working cluster.
func (l *Load) MustResume(ctx context.Context, since time.Time, after string) time.Duration {
	took, quiet := l.gaps.WaitResumed(ctx, since)
	switch {
	case len(quiet) > 0 && ctx.Err() == context.DeadlineExceeded:
		l.faults.Add(LV, "%s: partitions %v still acknowledge nothing after %s", after, quiet, took.Round(time.Millisecond))
	case len(quiet) == 0 && took > ResumeLimit && !l.Untimed:
		l.faults.Add(LV, "%s: writes resumed after %s", after, took.Round(time.Millisecond))
	}
	return took
}
