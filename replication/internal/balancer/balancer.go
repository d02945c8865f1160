// Package balancer moves leaderships and replicas between brokers.
//
// [Mover] transfers one leadership on request, or all of them before a shutdown. Three loops decide
// by themselves: [PreferredLeaders] returns leaderships to the preferred replicas, [Drainer] moves
// them off a broker that is drained or low on space, and [Rebalancer] reassigns replicas.
//
//	config := balancer.Config{Node: id, Replicas: replicas, Leaders: leaders, ...}
//	mover := balancer.NewMover(config)
//	mux.Handle(transport.MethodMoveLeader, mover.Handle)
//	go balancer.NewDrainer(config, mover).Run(ctx)
//	err := mover.Move(ctx, group, 2)
//
// The caller also registers [Rebalancer.HandleLogSize] for peers.
package balancer

import (
	"context"
	"log/slog"

	"github.com/millrace/millrace/replication/internal/leaders"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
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

// Metadata is this node's member of the metadata group.
type Metadata interface {
	View() *metadata.View
	Watch(chan<- struct{}) (cancel func())
	Change(context.Context, metadata.Command) (metadata.Result, uint64, error)
	Leads() bool
}

// Config is what the package needs of its node.
type Config struct {
	Node     metadata.NodeID
	Replicas Replicas
	Leaders  Leaders
	Peers    Peers
	Metadata Metadata
	// Low reports whether a broker is low on space.
	Low    func(metadata.NodeID) bool
	Logger *slog.Logger
	// Closed is closed with the node; calls that still wait then return raftutil.ErrClosed.
	Closed <-chan struct{}
}
