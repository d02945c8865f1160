package coordinator

import (
	"context"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Cluster is what a TopicStore needs of the replication layer.
type Cluster interface {
	// View returns this broker's copy of the metadata.
	View() *metadata.View
	// Replica returns this broker's replica of a partition, or false if it has none or the replica
	// has failed.
	Replica(topic segment.TopicID, partition int32) (Replica, bool)
}

// Replica is the part of a replication.Partition that a TopicStore uses.
type Replica interface {
	Leadership() replication.Leadership
	Confirm(ctx context.Context, term segment.Term) error
	Propose(ctx context.Context, frame []byte, guard replication.Guard) Proposal
	Log() Log
}

// Proposal is the part of a replication.Proposal that a TopicStore uses.
type Proposal interface {
	Done() <-chan struct{}
	Result() (replication.Result, error)
}

// Log is the part of a log.Log that a TopicStore uses.
type Log interface {
	Read(from, limit segment.Offset, maxBytes int64, minOne bool) (log.Slice, error)
	StartOffset() segment.Offset
	HighWatermark() segment.Offset
	LastIndex() segment.Index
	InTransaction(producer int64, epoch int16) bool
}

// HostCluster returns the Cluster of a host.
func HostCluster(host *replication.Host) Cluster { return hostCluster{host} }

type hostCluster struct{ host *replication.Host }

func (h hostCluster) View() *metadata.View { return h.host.Meta().View() }

func (h hostCluster) Replica(topic segment.TopicID, partition int32) (Replica, bool) {
	p, ok := h.host.Partition(topic, partition)
	return hostReplica{p}, ok && h.host.ReplicaFailed(topic, partition) == nil
}

type hostReplica struct{ *replication.Partition }

func (r hostReplica) Propose(ctx context.Context, frame []byte, guard replication.Guard) Proposal {
	return r.Partition.Propose(ctx, frame, guard)
}

func (r hostReplica) Log() Log { return r.Partition.Log() }
