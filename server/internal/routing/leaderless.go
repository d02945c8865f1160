package routing

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

// A partition is briefly leaderless whenever its leader stops, dies or transfers leadership. The
// next leader is there within milliseconds, or after about a second if the old one fell silent. A
// client that is told that there is no leader retries after a backoff of its own, which is 100 ms
// in some libraries and 5 s in others. So a response that must name a leader waits here for the
// next one, and redirects the client at once. If none appears within the time of an election, the
// response is sent without one, and later responses are not delayed again.
//
// A response that also carries an acknowledgment or records is never delayed. Nor is a Metadata
// response while other requests of its connection wait behind it, since those may be writes to
// healthy partitions. (Clients that send both on one connection have short backoffs.) A controlled
// shutdown is an exception: see shutdown.go.

const (
	// LeaderWait is how long responses wait for the next leader, from when the partition was first
	// seen without one.
	LeaderWait = time.Second
	// leaderPoll is how often a waiting request checks for a leader.
	leaderPoll = 10 * time.Millisecond
	// maxLeaderless bounds how many leaderless partitions are remembered. One that is forgotten is
	// waited for once more.
	maxLeaderless = 100_000
)

// PartitionID identifies a partition.
type PartitionID struct {
	Topic     segment.TopicID
	Partition int32
}

// leaderGap is a period in which a partition has no leader.
type leaderGap struct {
	since time.Time    // when it was first seen
	last  segment.Term // the term of the last leader known at that time
}

// leaderWaiter tracks the partitions that were seen without a leader.
type leaderWaiter struct {
	mu   sync.Mutex
	gaps map[PartitionID]leaderGap // guarded by mu
}

// left returns how much longer to wait for a partition's leader, or 0 if it has one. last is the
// term of the last known leader. If it has increased, the partition had a leader in between,
// although no request may have seen it, and a new gap begins.
func (w *leaderWaiter) left(id PartitionID, hasLeader bool, last segment.Term, now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if hasLeader {
		delete(w.gaps, id)
		return 0
	}
	known, ok := w.gaps[id]
	if !ok || last > known.last {
		if w.gaps == nil || len(w.gaps) >= maxLeaderless {
			w.gaps = map[PartitionID]leaderGap{}
		}
		known = leaderGap{now, last}
		w.gaps[id] = known
	}
	return max(0, LeaderWait-now.Sub(known.since))
}

// waitLeft returns how much longer to wait for a partition's leader. lost is the term in which this
// broker lost the leadership, or 0.
func (r *Router) waitLeft(id PartitionID, lost segment.Term) (left time.Duration, led bool) {
	l, known := r.cluster.Leader(id.Topic, id.Partition)
	led = known && r.hasLeader(id, l, lost)
	return r.leaderless.left(id, led, l.Term, time.Now()), led
}

// hasLeader reports whether clients can be sent to l. This broker does not count in a term that it
// has lost: the caller may know of the loss before the table of leaders does.
func (r *Router) hasLeader(id PartitionID, l replication.LeaderInfo, lost segment.Term) bool {
	switch l.Node {
	case replication.NoLeader:
		return false
	case r.cluster.Node():
		p, ok := r.cluster.Partition(id.Topic, id.Partition)
		return ok && l.Term > lost && p.Leadership().Ready
	}
	return r.Serving(l.Node)
}

// beginWaits removes the partitions that are not worth waiting for. It reports all that have no
// leader to the cluster, so that their elections go first.
func (r *Router) beginWaits(partitions map[PartitionID]segment.Term) {
	var unled []replication.GroupID
	for id, lost := range partitions {
		left, led := r.waitLeft(id, lost)
		if !led {
			unled = append(unled, replication.GroupID(id))
		}
		if left == 0 {
			delete(partitions, id)
		}
	}
	r.cluster.Demand(unled...)
}

// isAwaited reports whether a partition's leader is still worth waiting for.
func (r *Router) isAwaited(id PartitionID, lost segment.Term) bool {
	left, _ := r.waitLeft(id, lost)
	return left > 0
}

// AwaitLeaders blocks until each partition has a leader or is no longer worth waiting for, but no
// longer than atMost, and reports whether it waited. The map gives the term that this broker lost
// in each partition, or 0; AwaitLeaders modifies it. If backlogged is not nil, the wait ends when
// it returns true. A stopping broker waits too, since it is redirecting its clients.
//
// When a broker dies, thousands of partitions elect leaders one after the other while many clients
// wait. So each waiter polls one partition at a time, instead of checking all of them after every
// election.
func (r *Router) AwaitLeaders(ctx context.Context, partitions map[PartitionID]segment.Term, atMost time.Duration, backlogged func() bool) (waited bool) {
	// Check all partitions first, so that each gap starts now and not when the loop reaches it.
	r.beginWaits(partitions)
	if len(partitions) == 0 || atMost <= 0 {
		return false
	}
	// Without a limit, a partition that keeps gaining and losing leaders would be waited for
	// forever.
	ctx, cancel := context.WithTimeout(ctx, min(atMost, LeaderWait))
	defer cancel()
	tick := time.NewTicker(leaderPoll)
	defer tick.Stop()
	for id, lost := range partitions {
		for r.isAwaited(id, lost) && (backlogged == nil || !backlogged()) {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return true
			}
		}
	}
	return true
}
