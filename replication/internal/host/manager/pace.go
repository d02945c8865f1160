package manager

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/metadata"
)

// minPass is how long a pass opens replicas before it gives way to a change of the metadata.
const minPass = time.Second

// startAll starts replicas in the node's order, as fast as they get leaders. One that has not
// started has no timeout that could expire. startAll passes each new view of the metadata to follow.
//
// It starts all created replicas, whose logs are open. It leaves the rest of the existing ones to
// the next pass if ctx ends or view is outdated, and reports whether it has tried them all.
func (r *Reconciler) startAll(ctx context.Context, view *metadata.View, created, existing []datadir.Assignment,
	follow func(*metadata.View)) (complete bool, err error) {
	all := slices.Concat(created, existing)
	defer r.logFailures(all)

	groups := make([]transport.GroupID, len(all))
	for i, a := range all {
		groups[i] = a.Group()
	}

	errs := make([]error, len(all))
	var createdStarted atomic.Int64
	start := func(i int) (electing bool) {
		errs[i] = r.open(all[i])
		if i < len(created) {
			createdStarted.Add(1)
		}
		return r.isElecting(all[i])
	}

	began := time.Now()
	seen := view
	tick := func() {
		if latest := r.config.Metadata.View(); latest != seen {
			seen = latest
			follow(latest)
		}
	}
	stopped := func() bool {
		mayGiveWay := time.Since(began) >= minPass && int(createdStarted.Load()) == len(created)
		return ctx.Err() != nil || mayGiveWay && seen != view
	}

	left := priority.Run(r.config.Order, priority.Work{
		Groups: groups, Workers: openConcurrency, Do: start, Elected: r.isLed, Tick: tick, Stopped: stopped,
	})

	// A node that stops closes only the logs of replicas that run.
	for _, i := range left {
		if i < len(created) {
			start(i)
		}
	}
	return len(left) == 0, replicastore.JoinErrors(errs)
}

func (r *Reconciler) isLed(group transport.GroupID) bool {
	_, led := r.config.Leaders.Leader(group.Topic, group.Partition)
	return led
}

// isElecting reports whether a replica runs and its group can be expected to get its leader soon.
func (r *Reconciler) isElecting(a datadir.Assignment) bool {
	p, runs := r.config.Replicas.Get(a.Group())
	if !runs || r.isLed(a.Group()) {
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
