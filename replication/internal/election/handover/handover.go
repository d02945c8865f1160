package handover

import (
	"context"
	"log/slog"

	"github.com/millrace/millrace/replication/internal/election/leaders"
	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/election/ranking"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// Replicas are the replicas that run on this node.
type Replicas interface {
	Get(transport.GroupID) (*replica.Replica, bool)
	All() []*replica.Replica
}

// Leaders is what this node knows of the leaders of all partitions.
type Leaders interface {
	// Leader returns false unless the leader is ready and connected.
	Leader(segment.TopicID, int32) (leaders.Info, bool)
	Watch(chan<- struct{}) (cancel func())
	// Up reports whether a broker is connected; this one always is.
	Up(metadata.NodeID) bool
}

// Peers are the other brokers.
type Peers interface {
	transport.Network
	Handle(transport.Method, transport.Handler)
	Up(metadata.NodeID) bool
}

// A Watcher signals changes.
type Watcher interface {
	Watch(chan<- struct{}) (cancel func())
}

// Config is what the package needs of its node.
type Config struct {
	Node     metadata.NodeID
	Replicas Replicas
	Leaders  Leaders
	Peers    Peers
	View     func() *metadata.View
	Ranking  *ranking.Ranking
	// RankChanges signal when this broker's rank may have become worse. So does [Mover.Wake].
	RankChanges []Watcher
	Order       *priority.Order
	Balance     policies.Balance
	// CorruptOn asks a node whether its replica is corrupt.
	CorruptOn func(context.Context, metadata.NodeID, transport.GroupID) bool
	// LoadingOn asks a node whether its replica could not serve clients yet. It is optional.
	LoadingOn func(context.Context, metadata.NodeID, transport.GroupID) bool
	Logger    *slog.Logger
	// Closed is closed with the node; calls that still wait then return raftutil.ErrClosed.
	Closed <-chan struct{}
}
