package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// LastStop says how the logs of a data folder were left: by a power cut, if node.json does not tell.
func LastStop(fsys vfs.FS, dir string) log.Options {
	node, _ := ReadNodeFile(fsys, dir)
	return log.Options{FS: fsys, CleanStop: node.Clean, SameBoot: node.Boot != "" && node.Boot == bootID(fsys, dir)}
}

// ReplicaDirs are the paths of all replicas in a data folder. What cannot be listed is noted.
func ReplicaDirs(fsys vfs.FS, dir string, found *segment.Audit) (paths []string) {
	for _, topic := range subdirs(fsys, filepath.Join(dir, "topics"), found) {
		paths = append(paths, subdirs(fsys, topic, found)...)
	}
	return paths
}

// subdirs are the paths of the folders in one, which need not exist.
func subdirs(fsys vfs.FS, dir string, found *segment.Audit) (paths []string) {
	names, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		found.Failed(dir, err)
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		if info, err := fsys.Stat(path); err != nil || info.IsDir() { // who reads it tells the error
			paths = append(paths, path)
		}
	}
	return paths
}

// Assignment is one replica that the metadata gives this node.
type Assignment struct {
	Topic     *metadata.Topic
	Partition int32
	Replica   metadata.Replica
	Log       *log.Log // of one that was made just now, open; nil otherwise
}

// Since is the metadata index of the record that gave the replica to its node.
func (a Assignment) Since() uint64 { return a.Topic.Since(a.Partition, a.Replica) }

func (a Assignment) Group() transport.GroupID {
	return transport.GroupID{Topic: a.Topic.ID, Partition: a.Partition}
}

// Dir is the replica's in a data folder: topics/TOPIC/PARTITION-TOPICID.
func (a Assignment) Dir(data string) string {
	return filepath.Join(data, "topics", a.Topic.Name, fmt.Sprintf("%d-%s", a.Partition, a.Topic.ID))
}

// ParseReplicaDir reads PARTITION-TOPICID.
func ParseReplicaDir(name string) (int32, segment.TopicID, bool) {
	for i := range len(name) {
		if name[i] != '-' {
			continue
		}
		partition, err := strconv.ParseInt(name[:i], 10, 32)
		id, idErr := segment.ParseTopicID(name[i+1:])
		return int32(partition), id, err == nil && idErr == nil && partition >= 0
	}
	return 0, segment.TopicID{}, false
}

// ReplicasOf are those that the metadata gives a node; none without a view.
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

// IsOnlyReplica reports whether the partition has no other replica, nor one on its way in or out.
func (a Assignment) IsOnlyReplica() bool { return len(a.Topic.Partitions[a.Partition].Members()) == 1 }

// Name is TOPIC/PARTITION.
func (a Assignment) Name() string { return fmt.Sprintf("%s/%d", a.Topic.Name, a.Partition) }

// FirstTerm is the term that the partition's group begins in: above the last one announced
// for an older topic of the same name, so that clients that know no topic ids do not take the
// new leader for a stale one. A replica that has run has heard of a later one.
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
