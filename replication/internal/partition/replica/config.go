package replica

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/rounds"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Config is what a replica needs from its node. Fields are required unless marked optional.
type Config struct {
	Group    transport.GroupID
	Topic    string
	Internal bool               // the topic's records may use the disk reserve
	Local    raft.ServerID      // this replica
	Replicas []metadata.Replica // the initial assignment, in preference order
	Recovery uint64             // LastRecovery of the partition when this replica was opened

	Log     *log.Log         // the open log, which the replica owns from now on
	Options log.Options      // the options that the log was opened with
	Stable  raft.StableStore // the group's term and vote

	Timings       raftutil.Timings
	RetentionWait time.Duration // how long trims keep files for a silent member

	// Shared by all replicas of the node.
	Disk       *raftutil.DiskHealth // optional
	Space      *diskspace.Tracker
	Throttle   *Throttle
	Network    transport.Network
	Heartbeats *raftgroup.Heartbeats // optional; without it raft keeps its own time
	Rounds     *rounds.Limiter       // optional
	Links      *pipeline.Links       // optional; without it no request is pipelined
	Observer   Observer              // optional
	Logger     *slog.Logger

	// Register routes the group's messages to the transport of a new raft instance.
	Register func(*raftgroup.Transport) error
	// SyncQueued is vfs.Scheduled.Queued of the log's file system. It is optional.
	SyncQueued func(dir string, since time.Time) bool
	// SyncTime returns how long a sync takes if the cluster's disks are slow, and otherwise 0. It is optional.
	SyncTime func() time.Duration
	// Up reports whether a node is connected. It must not call the replica.
	Up func(metadata.NodeID) bool
	// Rank orders the successors that this replica chooses as leader, and ElectionRank the candidates of a
	// group that starts. They are optional, and must not call the replica.
	Rank, ElectionRank raftutil.Rank
	// ReportedLost asks the broker of another replica whether that replica is lost with its log.
	ReportedLost func(transport.GroupID, raft.ServerID) bool
	// Joined returns the replicas of a partition that the metadata knows to have become voters. It is optional.
	Joined func(transport.GroupID) []metadata.Replica
	// WritesEnded is metadata.View.WritesEnded of the node's current view. It is optional.
	WritesEnded func(segment.TopicID) bool
	// SharesView reports whether another node confirms, before ctx ends, that it has applied all of this
	// node's current view. It is required with WritesEnded.
	SharesView func(context.Context, metadata.NodeID) bool

	// OnRoleChange is called when leadership or the in-sync set may have changed.
	OnRoleChange func(*Replica)
	// OnLeaderless is called when Replica.Leaderless may have become true. It is optional and must
	// not block.
	OnLeaderless func(transport.GroupID)
	// OnRestart is called when the peers should get the replica's Status: after a new raft instance
	// has started, and during and after probation.
	OnRestart func(*Replica)
	// OnReclaimable is called when files can be removed, after a trim or an unneeded snapshot
	// transfer. It is optional and must not block.
	OnReclaimable func(*Replica)
	// OnWrite is called while records keep arriving, at most once a second. It is optional and must
	// not block.
	OnWrite func(transport.GroupID)
	// OnRoll is called when the log has grown by a segment. It is optional and must not block.
	OnRoll func(*Replica)
	// OnFatal is called when the disk can no longer be trusted. It must stop the node.
	OnFatal func(error)
}

// Observer receives events from the partitions of a node. Its methods are called concurrently, on
// the path of every batch, and must not block.
type Observer interface {
	// Elected reports that a local replica has become a ready leader.
	Elected()
	// Committed reports how long a batch took from Propose until it was applied.
	Committed(took time.Duration)
	// Appended reports how long a leader or follower took to store some entries.
	Appended(took time.Duration)
	// Synced reports how long a sync of appended frames took, including the wait for its turn.
	Synced(took time.Duration)
}
