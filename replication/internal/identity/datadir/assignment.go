package datadir

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// Assignment is one replica that the metadata assigns to this node.
type Assignment struct {
	Topic     *metadata.Topic
	Partition int32
	Replica   metadata.Replica
	Log       *log.Log // the open log of a replica that was just created; else nil
}

// Since returns the metadata index of the command that assigned the replica to its node.
func (a Assignment) Since() uint64 { return a.Topic.Since(a.Partition, a.Replica) }

// Group returns the id of the partition's Raft group.
func (a Assignment) Group() transport.GroupID {
	return transport.GroupID{Topic: a.Topic.ID, Partition: a.Partition}
}

// Dir returns the replica's path in a data directory: topics/TOPIC/PARTITION-TOPICID.
func (a Assignment) Dir(data string) string {
	return filepath.Join(data, "topics", a.Topic.Name, fmt.Sprintf("%d-%s", a.Partition, a.Topic.ID))
}

// ReplicasOf returns the replicas that a view assigns to a node; none if view is nil.
func ReplicasOf(view *metadata.View, node metadata.NodeID) (all []Assignment) {
	if view == nil {
		return nil
	}
	for topic := range view.Topics() {
		for i, p := range topic.Partitions {
			if replica, here := p.On(node); here {
				all = append(all, Assignment{Topic: topic, Partition: int32(i), Replica: replica})
			}
		}
	}
	return all
}

// IsOnlyReplica reports whether the partition has no other replica, including one that is being
// added or removed.
func (a Assignment) IsOnlyReplica() bool { return len(a.Topic.Partitions[a.Partition].Members()) == 1 }

// Name returns TOPIC/PARTITION.
func (a Assignment) Name() string { return fmt.Sprintf("%s/%d", a.Topic.Name, a.Partition) }

// FirstTerm returns the term in which the partition's group starts. It is above the last term
// announced for an older topic of the same name, so that clients without topic ids do not take the
// new leader for a stale one. A replica that has run has seen a later term.
func (a Assignment) FirstTerm() uint64 { return max(1, a.Topic.StartTerm) }

// AssignmentOf returns the replica of a group that the view gives a node.
func AssignmentOf(view *metadata.View, node metadata.NodeID, group transport.GroupID) (Assignment, bool) {
	topic, ok := view.Topic(group.Topic)
	if !ok || group.Partition < 0 || int(group.Partition) >= len(topic.Partitions) {
		return Assignment{}, false
	}
	replica, ok := topic.Partitions[group.Partition].On(node)
	return Assignment{Topic: topic, Partition: group.Partition, Replica: replica}, ok
}

// IsAssigned reports whether the view lists any replica of a group on a node, even a leaving one.
func IsAssigned(view *metadata.View, node metadata.NodeID, group transport.GroupID) bool {
	topic, ok := view.Topic(group.Topic)
	return ok && int(group.Partition) < len(topic.Partitions) &&
		slices.ContainsFunc(topic.Partitions[group.Partition].Members(), func(r metadata.Replica) bool { return r.Node == node })
}
