package server

import (
	"context"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// hostCluster is a replication.Host as the handlers see it.
type hostCluster struct{ host *replication.Host }

// Node implements cluster.
func (h hostCluster) Node() metadata.NodeID { return h.host.Node() }

// ClusterID implements cluster.
func (h hostCluster) ClusterID() string { return h.host.ClusterID() }

// View implements cluster.
func (h hostCluster) View() *metadata.View { return h.host.Meta().View() }

// CaughtUp implements cluster.
func (h hostCluster) CaughtUp(ctx context.Context) error { return h.host.Meta().CaughtUp(ctx) }

// Controller implements cluster.
func (h hostCluster) Controller() (metadata.NodeID, bool) { return h.host.Meta().Leader() }

// Alive implements cluster.
func (h hostCluster) Alive(node metadata.NodeID) bool { return h.host.Reachable(node) }

// Missed implements cluster.
func (h hostCluster) Missed(node metadata.NodeID) bool { return h.host.Missed(node) }

// Leader implements cluster.
func (h hostCluster) Leader(topic segment.TopicID, number int32) (replication.LeaderInfo, bool) {
	return h.host.Leader(topic, number)
}

// Partition implements cluster.
func (h hostCluster) Partition(topic segment.TopicID, number int32) (partition, bool) {
	p, ok := h.host.Partition(topic, number)
	if !ok {
		return nil, false
	}
	return hostPartition{p, h.host}, true
}

// ReplicaFailed implements cluster.
func (h hostCluster) ReplicaFailed(topic segment.TopicID, number int32) error {
	return h.host.ReplicaFailed(topic, number)
}

// DiskSpace implements cluster.
func (h hostCluster) DiskSpace() replication.DiskSpace { return h.host.DiskSpace() }

// Unhealed implements cluster.
func (h hostCluster) Unhealed() []replication.Unhealed { return h.host.Unhealed() }

// LowOnSpace implements cluster.
func (h hostCluster) LowOnSpace(node metadata.NodeID) bool { return h.host.LowOnSpace(node) }

// Change implements cluster.
func (h hostCluster) Change(ctx context.Context, cmd metadata.Command) (metadata.Result, error) {
	result, _, err := h.host.Meta().Change(ctx, cmd)
	return result, err
}

// MoveLeader implements cluster.
func (h hostCluster) MoveLeader(ctx context.Context, topic segment.TopicID, number int32, to metadata.NodeID) error {
	return h.host.MoveLeader(ctx, topic, number, to)
}

// Survivors implements cluster.
func (h hostCluster) Survivors(ctx context.Context, topic segment.TopicID, number int32) (*replication.Survivors, error) {
	return h.host.Survivors(ctx, topic, number)
}

// Recover implements cluster.
func (h hostCluster) Recover(ctx context.Context, topic segment.TopicID, number int32, from metadata.NodeID, gone []metadata.NodeID) (replication.LeaderInfo, error) {
	return h.host.Recover(ctx, topic, number, from, gone)
}

// Quorum implements cluster.
func (h hostCluster) Quorum(ctx context.Context) (replication.Quorum, error) {
	return h.host.Meta().Quorum(ctx)
}

// WatchLeaders implements cluster.
func (h hostCluster) WatchLeaders(ch chan<- struct{}) (cancel func()) {
	return h.host.WatchLeaders(ch)
}

// WatchMetadata implements cluster.
func (h hostCluster) WatchMetadata(ch chan<- struct{}) (cancel func()) {
	return h.host.Meta().Watch(ch)
}

// hostPartition is a replication.Partition as the handlers see it.
type hostPartition struct {
	*replication.Partition
	host *replication.Host
}

// Propose implements partition.
func (p hostPartition) Propose(ctx context.Context, frame []byte, guard replication.Guard) proposal {
	return p.Partition.Propose(ctx, frame, guard)
}

// InSync implements partition.
func (p hostPartition) InSync() int {
	id := p.ID()
	l, ok := p.host.Leader(id.Topic, id.Partition)
	if !ok || l.Node != p.host.Node() {
		return 1
	}
	return len(l.InSync)
}

// Log implements partition.
func (p hostPartition) Log() partitionLog { return p.Partition.Log() }
