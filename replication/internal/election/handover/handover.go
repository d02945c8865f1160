package handover

import (
	"context"
	"log/slog"
	"time"

	"github.com/millrace/millrace/replication/internal/election/leaders"
	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/election/ranking"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Balance says when leadership returns to preferred replicas.
type Balance struct {
	// Interval is how often a leader checks; 0: never.
	Interval time.Duration
	// Percentage of the partitions of which a broker is the preferred leader may be led
	// by others before anything is moved to it.
	Percentage int
}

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
	Balance     Balance
	// CorruptOn asks a node whether its replica is corrupt.
	CorruptOn func(context.Context, metadata.NodeID, transport.GroupID) bool
	// LoadingOn asks a node whether its replica could not serve clients yet. It is optional.
	LoadingOn func(context.Context, metadata.NodeID, transport.GroupID) bool
	Logger    *slog.Logger
	// Closed is closed with the node; calls that still wait then return raftutil.ErrClosed.
	Closed <-chan struct{}
}
