package host

import (
	"context"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// ReplicaStats are totals over the replicas of a node.
type ReplicaStats struct {
	// Bytes is the size of their frames, by topic.
	Bytes map[segment.TopicID]int64
	// MaxLag is the most records that a follower lacks in a partition that this node leads.
	MaxLag int64
	// OpenTransactions counts the transactions that are open in the partitions that this node leads,
	// once for each partition.
	OpenTransactions int64
	// OldestTransaction is the age of the oldest of them, as far as this process has seen it.
	OldestTransaction time.Duration
}

// ReplicaStats returns the current totals. It asks neither the disk nor a peer.
func (h *Host) ReplicaStats() ReplicaStats {
	all := ReplicaStats{Bytes: map[segment.TopicID]int64{}}
	for _, p := range h.Replicas.All() {
		all.Bytes[p.ID().Topic] += p.Log().Size()
		all.MaxLag = max(all.MaxLag, p.FollowerLag())
		if open, since := p.Log().OpenTransactions(); open > 0 && p.Leadership().Ready {
			all.OpenTransactions += int64(open)
			all.OldestTransaction = max(all.OldestTransaction, time.Since(since))
		}
	}
	return all
}

// HungDisks returns the directories whose disk hangs. Only appends are watched, so a disk that
// receives no writes is never known to hang.
func (h *Host) HungDisks() (hung []raftutil.HungDisk) {
	for _, d := range []*raftutil.DiskHealth{h.disk, h.Meta.Disk()} {
		if one, is := d.Hung(); is {
			hung = append(hung, one)
		}
	}
	return hung
}

// Partition returns this node's running replica of a partition.
func (h *Host) Partition(id segment.TopicID, p int32) (*replica.Replica, bool) {
	return h.Replicas.Get(transport.GroupID{Topic: id, Partition: p})
}

// ReplicaFailed returns why this node's replica is out of its group, nil if it is not.
func (h *Host) ReplicaFailed(id segment.TopicID, p int32) error {
	return h.Replicas.Err(transport.GroupID{Topic: id, Partition: p})
}

// MoveLeader transfers a partition's leadership to the replica on a node.
func (h *Host) MoveLeader(ctx context.Context, topic segment.TopicID, partition int32, to metadata.NodeID) error {
	return h.Mover.Move(ctx, transport.GroupID{Topic: topic, Partition: partition}, to)
}
