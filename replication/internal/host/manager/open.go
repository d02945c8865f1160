package manager

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// openConcurrency is how many replicas are opened at once. After a crash each waits for several
// syncs, which concurrent replicas share (see vfs.Schedule).
const openConcurrency = 64

// missing returns the assigned replicas that are neither running nor failed for good: those that
// were never created, and those that must exist on disk.
func (r *Reconciler) missing(topics []*metadata.Topic) (toCreate, toOpen []datadir.Assignment) {
	node := r.config.Node
	for _, topic := range topics {
		for i, p := range topic.Partitions {
			local, ok := p.On(node.ID())
			a := datadir.Assignment{Topic: topic, Partition: int32(i), Replica: local}
			switch {
			case !ok:
			case r.isBlocked(a.Group()):
				toOpen = append(toOpen, a)
			case r.config.Replicas.Has(a.Group()):
			case node.MayMake(a.Since()) && local.NodeIncarnation == node.Incarnation():
				toCreate = append(toCreate, a)
			default:
				toOpen = append(toOpen, a)
			}
		}
	}
	return toCreate, toOpen
}

// open starts a replica. One that cannot start is failed. One that only lacks disk space or file
// descriptors is returned as an error, and so retried.
func (r *Reconciler) open(a datadir.Assignment) error {
	p, err := r.start(a)
	switch {
	case errors.Is(err, segment.ErrNewerFormat): // copied from elsewhere, or FORMAT would show it
		err = fmt.Errorf("open replica %s: %w", r.config.Store.Dir(a), err)
		r.config.Fatal(err)
		return err
	case diskerr.Transient(err) || diskerr.Fatal(err):
		return fmt.Errorf("open replica %s/%d: %w", a.Topic.Name, a.Partition, err)
	case err != nil:
		r.fail(a.Group(), a.Replica.Incarnation, err)
	default:
		r.publish(p)
	}
	return nil
}

// start starts a replica on the log that Store.Create left open, or else on the one on disk.
func (r *Reconciler) start(a datadir.Assignment) (_ *replica.Replica, err error) {
	l := a.Log
	if l == nil {
		if l, err = r.config.Store.Open(a); err != nil {
			return nil, err
		}
	}
	partition, config := a.Topic.Partitions[a.Partition], r.config.Replica
	config.Group, config.Topic, config.Internal = a.Group(), a.Topic.Name, a.Topic.HoldsState()
	config.Local = raftgroup.ServerID(a.Replica.Node, a.Replica.Incarnation)
	config.Replicas, config.Recovery = partition.Members(), replica.LastRecovery(partition)
	config.Log, config.Options = l, r.config.Store.LogOptions(a)
	config.Stable = r.config.Votes.Group(a.Group())
	config.OnFatal = r.config.ReplicaFatal(r.config.Store.Dir(a))
	return replica.Start(config)
}

// publish adds a started replica to the set and tells its peers.
func (r *Reconciler) publish(p *replica.Replica) {
	r.config.Replicas.Add(p)
	r.config.Replica.OnReclaimable(p) // a crash may have left trimmed segments to delete
	// Corruption found while the log was opened came too early for the repair to find the replica.
	if l := p.Log(); l.Health().Files > 0 {
		r.config.Corrupt(l.Identity())
	}
	r.config.Leaders.TellPeers(p)
}
