package manager

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/replicastore"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
)

// Thousands of elections at once delay each other until they are taken for failed and begun again,
// and their logs close each other's files. So new replicas start in steps, in the same order on all
// brokers. One that has not started has no timeout that could expire.
const (
	// startStep is how many replicas start together. Two steps are in their elections at a time.
	startStep = 128
	// stepTimeout bounds the wait for the leaders of one step.
	stepTimeout = 2 * time.Second
	// maxLateSteps is how many steps in a row may time out before the rest starts without waiting.
	maxLateSteps = 4
	stepPoll     = 5 * time.Millisecond
)

// openPaced starts the existing replicas, and then the created ones as fast as they get leaders.
// While it waits for those, it passes each new view of the metadata to follow.
func (r *Reconciler) openPaced(ctx context.Context, existing, created []datadir.Assignment, follow func(*metadata.View)) error {
	defer r.logFailures(slices.Concat(existing, created))
	errs := r.open(existing)
	var seen *metadata.View
	pace(ctx, created, func(step []datadir.Assignment) { errs = append(errs, r.open(step)...) }, func(a datadir.Assignment) bool {
		if view := r.config.Metadata.View(); view != seen {
			seen = view
			follow(view)
		}
		return r.isElecting(a)
	})
	return replicastore.JoinErrors(errs)
}

// pace calls start for all items, even if ctx ends. Before a step it waits for the last but one.
func pace[T any](ctx context.Context, items []T, start func([]T), pending func(T) bool) {
	steps, late := slices.Collect(slices.Chunk(items, startStep)), 0
	for i, step := range steps {
		if i >= 2 && late < maxLateSteps {
			waiting, cancel := context.WithTimeout(ctx, stepTimeout)
			late++
			if syncutil.Poll(waiting, stepPoll, func() bool { return halfDone(steps[i-2], pending) }) == nil {
				late = 0
			}
			cancel()
		}
		start(step)
	}
}

// halfDone reports whether at most half of a step is pending. The others may be waiting for a
// preferred leader that cannot start its replicas, and those are no load.
func halfDone[T any](step []T, pending func(T) bool) bool {
	count := 0
	for _, item := range step {
		if pending(item) {
			count++
		}
	}
	return count <= len(step)/2
}

// isElecting reports whether a replica runs and its group can be expected to get its leader soon.
func (r *Reconciler) isElecting(a datadir.Assignment) bool {
	_, led := r.config.Leaders.Leader(a.Topic.ID, a.Partition)
	p, runs := r.config.Replicas.Get(a.Group())
	if led || !runs {
		return false
	}
	up, voters := 0, p.Voters()
	for _, voter := range voters {
		if voter.Node == a.Replica.Node || r.config.Replica.Up(voter.Node) {
			up++
		}
	}
	return up > len(voters)/2
}
