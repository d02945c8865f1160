package replication

import (
	"github.com/millrace/millrace/replication/internal/election/leaders"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/partition/backlog"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/repair/recovery"
	"github.com/millrace/millrace/replication/internal/repair/scrub"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/metadata"
)

// NoLeader as LeaderInfo.Node says that the last known leader stepped down.
const NoLeader = raftutil.NoLeader

// LeaderInfo is what a node knows of a partition's leadership.
type LeaderInfo = leaders.Info

// Position is an offset in a partition.
type Position = backlog.Position

// Backlog is what follows a Position.
type Backlog = backlog.Backlog

// DiskSpace describes the volume of a node's partitions.
type DiskSpace = diskspace.Usage

// HungDisk is a directory whose disk does not complete a write or sync.
type HungDisk = raftutil.HungDisk

// Holdings are totals over the replicas of a node.
type Holdings = host.ReplicaStats

// Healing counts repairs from other replicas.
type Healing = scrub.Stats

// Unhealed is a corrupt range for which no replica has an intact copy.
type Unhealed = scrub.Unrepaired

// Survivors are the candidates for a forced recovery of a partition.
type Survivors = recovery.Candidates

// ReplicaState is what is left of one replica.
type ReplicaState = recovery.ReplicaState

// RecoverReport is the state of a partition that is to be recovered.
type RecoverReport struct {
	// Leader is the partition's leader, or -1. With a leader there is nothing to recover.
	Leader int32 `json:"leader"`
	// LeaderEpoch is the epoch of that leader after a recovery.
	LeaderEpoch int32 `json:"leader_epoch"`
	// Recovering reports that a recovery has begun and waits for the brokers in Waiting.
	Recovering bool    `json:"recovering"`
	Waiting    []int32 `json:"waiting"`
	// Replicas lists all replicas of the partition.
	Replicas []ReplicaState `json:"replicas"`
	// Best is the broker with the longest known log, or -1.
	Best int32 `json:"best"`
	// MayRun lists the brokers whose replicas cannot be stopped from here. The operator must
	// confirm that they are not running.
	MayRun []int32 `json:"may_run"`
}

// OfflinePartition is a partition that has lost its majority with a broker's earlier disk.
type OfflinePartition = recovery.OfflinePartition

// OfflinePartitions returns the partitions that wait for an operator because this node's disk has
// changed. It asks neither the disk nor a peer.
func (h *Host) OfflinePartitions() []OfflinePartition { return h.inner.States.Offline() }

// CanGoOn returns an error unless a partition can be recovered from the replica on a node.
func CanGoOn(replicas []ReplicaState, from metadata.NodeID) error {
	return recovery.CanRecover(replicas, from)
}
