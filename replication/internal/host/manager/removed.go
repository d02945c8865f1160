package manager

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
)

// A replica is deleted once its removal from the group's configuration is committed
// (docs/internals/raft.md#deleting-a-replica). A running broker learns that from the metadata,
// which lists the replica as leaving until then. A broker that was down instead finds the directory
// of a replica that the metadata does not list at all. That proves nothing: after a forced recovery
// of the metadata, it may have forgotten which brokers hold the partition. So the directory stays
// in place, and the broker asks the group's leader for the members, confirmed by a majority. If
// this replica is not among them, the others hold everything that was ever acknowledged, and the
// directory is deleted.
//
// That does not follow after a forced recovery of the partition: the surviving log may lack records
// that this one has. Such a directory is quarantined, like any other unknown one. So is one that the
// vote file does not know, as after a reset of the broker: it may be of another history of its group.

// removedReplica is a replica that the metadata no longer lists, and whose directory still exists.
type removedReplica struct {
	id         raft.ServerID
	committed  bool // its removal is known to be committed
	discovered bool // this node did not see it leave
	foreign    bool // the vote file has no record of it
}

// errStillMember means that the group may have a member that the metadata does not know.
var errStillMember = errors.New("the replica is not known to have left its group")

// removedReplicas tracks removed replicas, and asks their groups' leaders until each removal is
// known to be committed. The Reconciler deletes the directories.
type removedReplicas struct {
	meta        Metadata
	members     MembersFunc
	logger      *slog.Logger
	onCommitted func()
	added       chan struct{} // capacity 1: there is a new removal to confirm

	mu      sync.Mutex // guards byGroup; a leaf
	byGroup map[transport.GroupID]removedReplica
}

func newRemovedReplicas(meta Metadata, members MembersFunc, logger *slog.Logger, onCommitted func()) *removedReplicas {
	return &removedReplicas{meta: meta, members: members, logger: logger, onCommitted: onCommitted,
		added: make(chan struct{}, 1), byGroup: map[transport.GroupID]removedReplica{}}
}

func (t *removedReplicas) set(group transport.GroupID, removed removedReplica) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byGroup[group] = removed
	if !removed.committed {
		syncutil.Signal(t.added)
	}
}

func (t *removedReplicas) delete(group transport.GroupID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byGroup, group)
}

func (t *removedReplicas) all() map[transport.GroupID]removedReplica {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.byGroup)
}

// run confirms removals until ctx ends. It has no timer while there are none.
func (t *removedReplicas) run(ctx context.Context) {
	for {
		var again <-chan time.Time
		if t.confirm(ctx) {
			again = time.After(AskInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-again:
		case <-t.added:
		}
	}
}

// confirm asks the leaders about the unconfirmed removals, and reports whether some remain.
func (t *removedReplicas) confirm(ctx context.Context) (remaining bool) {
	var groups []transport.GroupID
	all := t.all()
	for group, removed := range all {
		if !removed.committed {
			groups = append(groups, group)
		}
	}
	if len(groups) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, timing.MetadataChange)
	defer cancel()
	for i, err := range syncutil.ParallelUpTo(askConcurrency, groups, func(group transport.GroupID) error {
		members, err := t.members(ctx, group)
		if err == nil && (len(members) == 0 || slices.Contains(members, all[group].id)) {
			err = errStillMember
		}
		if err == nil { // the leader may stem from a recovery that this node has not heard of
			err = t.meta.CaughtUp(ctx)
		}
		return err
	}) {
		if err != nil {
			remaining = true
			continue
		}
		t.logger.Info("a replica left its group while this broker was down", "topic_id", groups[i].Topic, "partition", groups[i].Partition)
		confirmed := all[groups[i]]
		confirmed.committed, confirmed.discovered = true, true
		t.set(groups[i], confirmed)
		t.onCommitted()
	}
	return remaining
}

// stopRemoved stops the running replicas that the metadata no longer lists, and deletes what may be
// deleted. The metadata drops a replica only after the configuration without it is committed.
func (r *Reconciler) stopRemoved(view *metadata.View, topics []*metadata.Topic) error {
	c := &r.config
	for p, topic := range c.Replicas.OfTopics(topics) {
		now := topic.Partitions[p.ID().Partition]
		if slices.Contains(raftutil.ServerIDs(now.Members()), p.ServerID()) {
			continue
		}
		c.Logger.Info("a replica has left its group and is removed", "topic", p.Topic(), "partition", p.ID().Partition)
		c.Replicas.Remove(p.ID())
		if err := p.Close(); diskerr.Fatal(err) {
			return err
		} else if err != nil {
			c.Logger.Warn("closing a replica that left", "topic", p.Topic(), "err", err)
		}
		committed := p.ReleasedBy(now)
		r.removed.set(p.ID(), removedReplica{id: p.ServerID(), committed: committed, discovered: !committed})
	}
	return r.deleteRemoved(view)
}

// deleteRemoved deletes or quarantines the directories of removed replicas. A replica stays tracked
// until that has succeeded.
func (r *Reconciler) deleteRemoved(view *metadata.View) (failed error) {
	store := r.config.Store
	for group, removed := range r.removed.all() {
		topic, exists := view.Topic(group.Topic)
		a := datadir.Assignment{Topic: topic, Partition: group.Partition}
		switch {
		case !exists, datadir.IsAssigned(view, r.config.Node.ID(), group):
			// The directory goes with the topic, or is cleared for the new replica.
		case r.mayHaveOnlyCopy(topic, group, removed):
			err := store.Quarantine(topic.Name, filepath.Base(store.Dir(a)), "its partition has gone on without it, and may lack its records")
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				failed = errors.Join(failed, err)
				continue
			}
		case !removed.committed:
			continue
		default:
			if err := store.Remove(a); err != nil {
				failed = errors.Join(failed, err)
				continue
			}
			r.forget(group)
		}
		r.removed.delete(group)
	}
	return failed
}

// mayHaveOnlyCopy reports whether a removed replica may hold records that its group lacks.
func (r *Reconciler) mayHaveOnlyCopy(topic *metadata.Topic, group transport.GroupID, removed removedReplica) bool {
	if removed.foreign && removed.committed {
		return true
	}
	return removed.discovered && (r.wasRecovered(group) || r.mayBeReusedNumber(topic, group))
}

// wasRecovered reports whether a partition has had a forced recovery. It reads the latest view,
// because that of the current pass may be older than the confirmation of the removal.
func (r *Reconciler) wasRecovered(group transport.GroupID) bool {
	topic, ok := r.config.Metadata.View().Topic(group.Topic)
	return ok && topic.Partitions[group.Partition].Recovery != nil
}

// mayBeReusedNumber reports whether a directory may belong to an earlier partition with the same
// number. Recovered metadata may have forgotten an added partition, and added that number again.
// That the new group does without the replica says nothing about other copies of its records.
func (r *Reconciler) mayBeReusedNumber(topic *metadata.Topic, group transport.GroupID) bool {
	return topic.Created(group.Partition) != topic.Index && r.config.Metadata.MayBeRecovered()
}

// trackIfRemoved reports whether a directory that the metadata does not list may be that of a
// replica that was removed while this broker was down, and if so tracks it.
func (r *Reconciler) trackIfRemoved(view *metadata.View, topicName string, group transport.GroupID) bool {
	topic, ok := view.Topic(group.Topic)
	if !ok || int(group.Partition) >= len(topic.Partitions) || topic.Partitions[group.Partition].Recovery != nil {
		return false
	}

	// Where the file system ignores case, the topics Orders and orders share one directory.
	if !strings.EqualFold(topic.Name, topicName) {
		return false
	}

	node := r.config.Node
	identity, err := r.config.Store.ReadIdentity(datadir.Assignment{Topic: topic, Partition: group.Partition})
	if err != nil || identity.Cluster != node.ClusterID() || identity.TopicID != group.Topic || identity.Partition != group.Partition {
		return false
	}

	voter, _ := r.config.Votes.Incarnation(group)
	id := raftgroup.ServerID(node.ID(), identity.Incarnation)
	r.removed.set(group, removedReplica{id: id, discovered: true, foreign: voter != identity.Incarnation})
	return true
}
