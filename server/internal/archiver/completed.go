package archiver

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	// completedMemory is how long a broker remembers a complete deletion for the next round.
	completedMemory = 24 * time.Hour
	// resultWait is how long a round waits for the result of a deletion that is just ending.
	resultWait = peerTimeout / 2
)

// completedDeletions tells the round that first misses a topic whether the topic's last point has all
// its records. It is only in memory: a deletion that no broker remembers counts as incomplete.
type completedDeletions struct {
	peers   *peers
	service relay.Service[[]segment.TopicID, []segment.TopicID]

	mu    sync.Mutex
	times map[segment.TopicID]time.Time
}

func newCompletedDeletions(p *peers) *completedDeletions {
	c := &completedDeletions{peers: p, times: map[segment.TopicID]time.Time{}}
	c.service = relay.Register(p.Relay, "archive-deletions", c.serve)
	return c
}

// add notes that this broker has deleted a topic after a point with all its records.
func (c *completedDeletions) add(id segment.TopicID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.times[id] = time.Now()
}

// forgetOld bounds the memory.
func (c *completedDeletions) forgetOld() {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.times, func(_ segment.TopicID, at time.Time) bool { return time.Since(at) > completedMemory })
}

func (c *completedDeletions) has(id segment.TopicID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, found := c.times[id]
	return found
}

// serve returns those of some deleted topics whose deletion by this broker was complete.
func (c *completedDeletions) serve(ctx context.Context, deleted []segment.TopicID) []segment.TopicID {
	ctx, cancel := context.WithTimeout(ctx, resultWait)
	defer cancel()

	// The round may have seen the topic go before the deleter has.
	undecided := func(id segment.TopicID) bool { return c.peers.isDeleting(id) && !c.has(id) }
	for slices.ContainsFunc(deleted, undecided) && ctx.Err() == nil {
		await(ctx, nil, progressPoll)
	}

	return slices.DeleteFunc(deleted, func(id segment.TopicID) bool { return !c.has(id) })
}

// askAll returns those of some deleted topics whose deletion any broker knows as complete, by their IDs
// as a root has them.
func (c *completedDeletions) askAll(ctx context.Context, deleted []segment.TopicID) map[string]bool {
	complete := map[string]bool{}
	for _, ids := range c.service.AskAll(ctx, peerTimeout, deleted) {
		for _, id := range ids {
			complete[id.String()] = true
		}
	}
	return complete
}
