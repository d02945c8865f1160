// Package leaders tells a node which broker leads each partition, and tells the other brokers
// about the partitions that this node leads.
//
// The main object is the [Tracker]. Its table is fed by gossip between brokers, not by the metadata
// log, so that an election never waits for a commit in another raft group.
//
//	t := leaders.New(leaders.Config{Node: id, Peers: mux, Router: router, Replicas: replicas, ...})
//	go t.Run(ctx, meta)
//
//	t.Publish(p)                           // the role or the in-sync set of p has changed
//	info, ok := t.Leader(topic, partition) // where to send clients
//
// The caller must call New before it starts the mux, pass the router's group-up messages to
// [Tracker.HandleGroupUp], call [Tracker.Publish] whenever a local replica's role changes and
// [Tracker.TellPeers] whenever one starts, and have the tracker forget deleted topics.
package leaders

import (
	"context"
	"log/slog"
	"sync"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Peers is the connection to the other brokers. *transport.Mux implements it.
type Peers interface {
	Call(ctx context.Context, node metadata.NodeID, class transport.Class, method transport.Method, body ...[]byte) ([]byte, error)
	Handle(method transport.Method, handler transport.Handler)
	Up(node metadata.NodeID) bool
	Lasting(node metadata.NodeID) bool
	Status(node metadata.NodeID) (status transport.Status, known bool)
	Liveness(node metadata.NodeID) transport.Liveness
	WatchPeers(ch chan<- struct{}) (cancel func())
}

// Router sends group-up messages. *raftgroup.Router implements it.
type Router interface {
	Announce(ctx context.Context, node metadata.NodeID, ups ...raftgroup.GroupUp) error
}

// Replicas is the set of replicas that run on this node.
type Replicas interface {
	Get(transport.GroupID) (*replica.Replica, bool)
	All() []*replica.Replica
}

// Metadata is the source of the list of brokers.
type Metadata interface {
	View() *metadata.View
	Watch(ch chan<- struct{}) (cancel func())
}

// Config holds what a Tracker depends on. All fields are required. The functions must not block,
// and may be called as soon as the mux has started.
type Config struct {
	// Node is this broker's id.
	Node     metadata.NodeID
	Peers    Peers
	Router   Router
	Replicas Replicas
	// Order learns for which partitions clients and peers wait.
	Order *priority.Order
	// Deleted reports whether a topic is being deleted. Gossip about such a topic is dropped.
	Deleted func(segment.TopicID) bool
	// NotLeader is called when a peer reports that its replica does not lead a group in a term.
	NotLeader func(group transport.GroupID, peer metadata.NodeID, term segment.Term)
	// Elected is called when a peer's report or log shows that a group has had a leader in a term.
	Elected func(group transport.GroupID, term segment.Term)
	Logger  *slog.Logger
}

// A Tracker holds one node's view of partition leadership, and exchanges it with the other
// brokers. All methods may be called concurrently.
type Tracker struct {
	config   Config
	table    *table
	watchers syncutil.Notifier

	// publishing is a striped lock over partitions. It is held while a replica's role is read and
	// written to the table.
	publishing [64]sync.Mutex

	mu    sync.RWMutex
	links map[metadata.NodeID]*link // one for each other registered broker; guarded by mu
}

// New returns a Tracker and registers its RPC handler. It receives gossip at once, and sends
// gossip while Run is running.
func New(config Config) *Tracker {
	t := &Tracker{config: config, table: newTable(), links: map[metadata.NodeID]*link{}}
	config.Peers.Handle(transport.MethodGossip, t.handleGossip)
	config.Peers.Handle(transport.MethodDemand, t.handleDemand)
	return t
}

// Run gossips with the brokers in meta until ctx ends, and joins its goroutines. The metadata is
// passed here and not to New because opening it starts the mux.
func (t *Tracker) Run(ctx context.Context, meta Metadata) {
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { t.watchInSync(ctx) })
	t.followPeers(ctx, meta, &workers)
}

// Leader returns the last report on a partition's leadership. The result is false if this node
// knows of no ready leader, or is not connected to it.
func (t *Tracker) Leader(id segment.TopicID, p int32) (Info, bool) {
	info, ok := t.table.get(transport.GroupID{Topic: id, Partition: p})
	return info, ok && info.Node != raftutil.NoLeader && t.Up(info.Node)
}

// LastTerm returns the highest known leader epoch of a partition.
func (t *Tracker) LastTerm(id segment.TopicID, p int32) segment.Term {
	info, _ := t.table.get(transport.GroupID{Topic: id, Partition: p})
	return info.Term
}

// Watch makes a non-blocking send on ch whenever a leadership or a connection to a broker changes.
func (t *Tracker) Watch(ch chan<- struct{}) (cancel func()) { return t.watchers.Watch(ch) }

// Forget drops what is known of a partition of a deleted topic.
func (t *Tracker) Forget(group transport.GroupID) { t.table.forget(group) }

// ForgetTopic drops what is known of all partitions of a deleted topic.
func (t *Tracker) ForgetTopic(id segment.TopicID) { t.table.forgetTopic(id) }
