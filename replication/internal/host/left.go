package host

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// A replica is deleted once its removal from the group's configuration is committed
// (docs/internals/raft.md#deleting-a-replica). While its broker runs the metadata says so: it names
// the replica as leaving until then. A broker that was down finds the folder of a replica that the
// metadata does not name at all. That proves nothing: the metadata may have forgotten who has it,
// where an operator has recovered them. So the folder stays in its place, and the group's leader is
// asked who the members are, with a majority behind it. If this replica is none of them, the others
// hold all that was ever acknowledged, and it goes.
//
// Where an operator has recovered the partition that does not follow: the log that went on may
// lack what this one has. Such a folder is set aside, as any other that nobody knows.

// leftReplica is one that has no place in its group any more, as far as the metadata knows.
type leftReplica struct {
	id       raft.ServerID
	released bool // its removal is committed
	found    bool // it was not seen to leave
}

// removeLeft removes the replicas of this node that have left their groups. That is
// said by the metadata only after the group's configuration without them was committed.
func (h *Host) removeLeft(view *metadata.View, topics []*metadata.Topic) error {
	for p, topic := range h.runningOf(topics) {
		now := topic.Partitions[p.ID().Partition]
		if slices.Contains(raftutil.ServerIDs(now.Members()), p.ServerID()) {
			continue
		}
		h.logger.Info("a replica has left its group and is removed", "topic", p.Topic(), "partition", p.ID().Partition)
		h.dropPartition(p.ID())
		if err := p.Close(); diskerr.Fatal(err) {
			return err
		} else if err != nil {
			h.logger.Warn("closing a replica that left", "topic", p.Topic(), "err", err)
		}
		released := p.ReleasedBy(now)
		h.setLeft(p.ID(), leftReplica{id: p.ServerID(), released: released, found: !released})
		if !released {
			syncutil.Signal(h.lost)
		}
	}
	return h.removeReleased(view)
}

// removeReleased deletes the folders of replicas that are known to have left. One that could not
// be deleted is tried again.
func (h *Host) removeReleased(view *metadata.View) (failed error) {
	for group, left := range h.leftReplicas() {
		topic, exists := view.Topic(group.Topic)
		switch {
		case !exists, h.assigned(view, group.Topic, group.Partition):
			// The folder goes with the topic, or makes room for the new replica.
		case left.found && (h.wasRecovered(group) || h.mayBeNamesake(topic, group)):
			dir := h.dir(datadir.Assignment{Topic: topic, Partition: group.Partition})
			if err := h.quarantine(topic.Name, filepath.Base(dir), "its partition, or the metadata, was recovered without it"); err != nil && !errors.Is(err, fs.ErrNotExist) {
				failed = errors.Join(failed, err)
				continue
			}
		case !left.released:
			continue
		default:
			if err := h.removeFolder(datadir.Assignment{Topic: topic, Partition: group.Partition}); err != nil {
				failed = errors.Join(failed, err)
				continue
			}
		}
		h.mu.Lock()
		delete(h.left, group)
		h.mu.Unlock()
	}
	return failed
}

// wasRecovered asks the latest view: the reconciler's may be from before a replica was released.
func (h *Host) wasRecovered(group transport.GroupID) bool {
	topic, ok := h.meta.View().Topic(group.Topic)
	return ok && topic.Partitions[group.Partition].Recovery != nil
}

// removeFolder deletes a replica's vote record, and then its folder: after a crash the
// folder is what is looked for.
func (h *Host) removeFolder(a datadir.Assignment) error {
	if err := h.votes.Forget(a.Group()); err != nil {
		return err
	}
	dir := h.dir(a)
	if err := h.config.FS.RemoveAll(dir); err != nil {
		return err
	}
	h.forget(a.Group())
	return h.config.FS.SyncDir(filepath.Dir(dir))
}

func (h *Host) setLeft(group transport.GroupID, left leftReplica) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.left[group] = left
}

func (h *Host) leftReplicas() map[transport.GroupID]leftReplica {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return maps.Clone(h.left)
}

// mayHaveLeft notes a folder that the metadata does not know as that of a replica that may have
// left its group while this broker was down; false if it can be none.
func (h *Host) mayHaveLeft(view *metadata.View, name string, id segment.TopicID, partition int32) bool {
	topic, ok := view.Topic(id)
	if !ok || topic.Name != name || int(partition) >= len(topic.Partitions) || topic.Partitions[partition].Recovery != nil {
		return false
	}
	a := datadir.Assignment{Topic: topic, Partition: partition}
	identity, err := log.ReadIdentity(h.config.FS, h.dir(a))
	if err != nil || identity.Cluster != h.node.ClusterID() || identity.TopicID != id || identity.Partition != partition {
		return false
	}
	h.setLeft(a.Group(), leftReplica{id: transport.ServerID(h.node.ID(), identity.Incarnation), found: true})
	syncutil.Signal(h.lost)
	return true
}

// releaseLeft asks the leaders of groups whether replicas have left them; true if some are not
// known to have.
func (h *Host) releaseLeft() (waiting bool) {
	var groups []transport.GroupID
	all := h.leftReplicas()
	for group, left := range all {
		if !left.released {
			groups = append(groups, group)
		}
	}
	if len(groups) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(h.context, replaceTimeout)
	defer cancel()
	for i, err := range syncutil.ParallelUpTo(askedTogether, groups, func(group transport.GroupID) error {
		said, err := h.askLeader(ctx, group)
		if err == nil && (len(said.Members) == 0 || slices.Contains(said.Members, all[group].id)) {
			err = errStillMember
		}
		if err == nil { // the leader may be that of a recovery of which this node has not heard
			err = h.meta.CaughtUp(ctx)
		}
		return err
	}) {
		if err != nil {
			waiting = true
			continue
		}
		h.logger.Info("a replica left its group while this broker was down, and is removed", "topic_id", groups[i].Topic, "partition", groups[i].Partition)
		h.setLeft(groups[i], leftReplica{id: all[groups[i]].id, released: true, found: true})
		syncutil.Signal(h.poke)
	}
	return waiting
}

// errStillMember: a group may have a replica that the metadata does not know.
var errStillMember = errors.New("the replica is not known to have left its group")
