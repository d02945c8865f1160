package manager

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
)

// fail records why a replica does not run, and reports corruption for repair.
func (r *Reconciler) fail(group transport.GroupID, incarnation uint64, err error) {
	r.config.Replicas.SetFailed(group, replicaset.Failure{Incarnation: incarnation, Err: err})
	if diskerr.Corruption(err) != nil {
		r.config.Corrupt(log.Identity{TopicID: group.Topic, Partition: group.Partition})
	}
}

// isBlocked reports whether the last attempt to open a replica could not use one of its files.
func (r *Reconciler) isBlocked(group transport.GroupID) bool {
	failure, _ := r.config.Replicas.Failure(group)
	return failure.Blocked()
}

// blockedError returns an error while a replica is blocked, so that the next pass tries it again.
// It stands for all of them, since one cause usually blocks thousands.
func (r *Reconciler) blockedError() error {
	var blocked []error
	for _, failure := range r.config.Replicas.Failures() {
		if failure.Blocked() {
			blocked = append(blocked, failure.Err)
		}
	}
	if len(blocked) == 0 {
		return nil
	}

	remedy := diskerr.Unblock(blocked[0], r.config.Node.Dir())
	return fmt.Errorf("%d replicas cannot be opened, and are left as they are: %w; %s", len(blocked), blocked[0], remedy)
}

// stopLost stops the replicas that must no longer take part: those marked as lost, and those that
// the metadata has replaced. It runs in the Reconciler because only the Reconciler removes
// directories and registers votes. A replica that stored a term after that would fail, and stop
// the broker.
func (r *Reconciler) stopLost(view *metadata.View, topics []*metadata.Topic) {
	c := &r.config
	stopped := slices.DeleteFunc(c.Replicas.TakeLost(), func(p *replica.Replica) bool {
		_, exists := view.Topic(p.ID().Topic) // a deleted topic's replicas are removed soon
		running, ok := c.Replicas.Get(p.ID())
		return !exists || !ok || running != p
	})
	for p, topic := range c.Replicas.OfTopics(topics) {
		now, assigned := topic.Partitions[p.ID().Partition].On(c.Node.ID())
		if assigned && raftgroup.ServerID(now.Node, now.Incarnation) != p.ServerID() && !slices.Contains(stopped, p) {
			stopped = append(stopped, p)
		}
	}
	lost := fmt.Errorf("%w: its manifest was removed, it cannot be healed, or another replica takes its place", replicaset.ErrLostReplica)
	for i, p := range stopped {
		if i == replicastore.MaxReported {
			c.Logger.Error("more replicas are lost and stopped", "replicas", len(stopped)-i)
			break
		}
		c.Logger.Error("replica is lost and stopped", "topic", p.Topic(), "partition", p.ID().Partition, "dir", p.Options().Dir, "err", lost)
	}
	syncutil.Parallel(stopped, func(p *replica.Replica) error {
		if err := p.Close(); err != nil {
			c.Logger.Debug("closing a lost replica", "topic", p.Topic(), "partition", p.ID().Partition, "err", err)
		}
		r.fail(p.ID(), p.Options().Identity.Incarnation, lost)
		return nil
	})
}

// clearFailures drops the failures that no longer apply: the replica has left this node, its topic
// was deleted, or the metadata names a replacement, which can now be created.
func (r *Reconciler) clearFailures(view *metadata.View) (failed error) {
	for group, failure := range r.config.Replicas.Failures() {
		now, assigned := datadir.AssignmentOf(view, r.config.Node.ID(), group)
		if assigned {
			if now.Replica.Incarnation != failure.Incarnation {
				r.config.Replicas.ClearFailure(group)
			}
			continue
		}
		// The rest of the directory goes with the topic, or the next start finds it
		// (trackIfRemoved).
		if err := r.config.Votes.Forget(group); err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		r.forget(group)
	}
	return failed
}

// logFailures logs which of the replicas could not be opened, and what happens to them next. A
// replaced disk loses thousands for the same reason, so it names only a few lost ones.
func (r *Reconciler) logFailures(assignments []datadir.Assignment) {
	lost := 0
	for _, a := range assignments {
		failure, failed := r.config.Replicas.Failure(a.Group())
		if !failed || failure.Blocked() { // blockedError names those
			continue
		}
		replicas := len(a.Topic.Partitions[a.Partition].Replicas)
		next := "it stays out until an operator looks at it"
		if diskerr.Corruption(failure.Err) != nil && replicas > 1 {
			next = "it is healed from the others, or replaced when they have a leader"
		}
		if failure.Lost() {
			next = "another takes its place when the others have a leader"
			if replicas == 1 {
				next = "it was the only one: the partition has no leader; if its log is still there, millrace debug recover-partition goes on with it"
			} else if lost++; lost > replicastore.MaxReported {
				continue
			}
		}
		r.config.Logger.Error("replica is out of its group", "topic", a.Topic.Name, "partition", a.Partition,
			"dir", r.config.Store.Dir(a), "err", failure.Err, "next", next)
	}
	if lost > replicastore.MaxReported {
		r.config.Logger.Error("more replicas are lost; others take their places when their groups have leaders", "replicas", lost-replicastore.MaxReported)
	}
}
