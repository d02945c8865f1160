// Package balancer moves replicas between brokers without an operator. A [Rebalancer] runs on every
// broker, and plans on the one that leads the metadata group:
//
//	rebalancer := balancer.NewRebalancer(balancer.Config{Node: id, Replicas: replicas, ...}, settings)
//	mux.Handle(transport.MethodLogSize, rebalancer.HandleLogSize)
//	go rebalancer.Run(ctx)
package balancer

import (
	"context"
	"log/slog"

	"github.com/millrace/millrace/replication/internal/election/leaders"
	"github.com/millrace/millrace/replication/internal/health/verdict"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Replicas are the replicas that run on this node.
type Replicas interface {
	Get(transport.GroupID) (*replica.Replica, bool)
}

// Leaders is what this node knows of the leaders of all partitions.
type Leaders interface {
	// Leader returns false unless the leader is ready and connected.
	Leader(segment.TopicID, int32) (leaders.Info, bool)
	// Up reports whether a broker is connected; this one always is.
	Up(metadata.NodeID) bool
}

// Metadata is this node's member of the metadata group.
type Metadata interface {
	View() *metadata.View
	Change(context.Context, metadata.Command) (metadata.Result, uint64, error)
	Leads() bool
}

// Health is this node's verdict on the brokers; see monitor.Monitor.
type Health interface {
	Verdict() verdict.Verdict
	Avoids(metadata.NodeID) bool
	Gone(*metadata.Broker) bool
}

// Config is what the package needs of its node.
type Config struct {
	Node     metadata.NodeID
	Replicas Replicas
	Leaders  Leaders
	Peers    transport.Network
	Metadata Metadata
	Health   Health
	// Record adds one of the cluster's events.
	Record func(ctx context.Context, kind string, node metadata.NodeID, message string)
	Logger *slog.Logger
}
