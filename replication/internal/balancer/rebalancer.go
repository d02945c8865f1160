package balancer

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/rpccode"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// Rebalance says which replicas move without an operator's command; with the zero value none do.
type Rebalance struct {
	// Fill gives a broker that was added to the cluster its share of the replicas.
	Fill bool
	// InternalFactor is how many replicas internal topics get when there are brokers for
	// them; 0: as many as they have.
	InternalFactor int
	// ReplaceAfter is how long a broker must be down until its replicas are recreated on
	// others; 0: never.
	ReplaceAfter time.Duration
	// Quiet is how long the cluster must have been healthy and unchanged before anything but the
	// internal topics moves.
	Quiet time.Duration
	// Bytes bounds the total size of the partitions that move concurrently; a larger partition
	// moves alone.
	Bytes int64
}

const (
	// rebalanceInterval is how often the metadata leader checks, and the most that one check adds
	// to the time that a condition has lasted.
	rebalanceInterval = time.Second
	// rebalanceParallel is how many partitions move concurrently.
	rebalanceParallel = 5
	// rebalanceTimeout bounds the requests that start one move.
	rebalanceTimeout = 5 * time.Second
)

// Rebalancer reassigns replicas while this node leads the metadata group. It acts when
//
//   - an internal topic has fewer replicas than it should, and there are brokers for more,
//   - a new broker has not received its share yet, or
//   - a broker has been down for longer than ReplaceAfter.
//
// It changes a few assignments at a time, as a client would (metadata.AlterAssignment), and the
// partitions' leaders do the rest. Internal topics grow at once; anything else waits until the
// cluster has been healthy and unchanged for a while, and for reassignments that others started.
// If an operator changes or cancels a move that fills a new broker, the rebalancer marks all new
// brokers as filled and leaves them to the operator. It remembers only its moves in flight, and
// treats those of an earlier metadata leader like a client's.
type Rebalancer struct {
	config  Config
	planner planner // only Run's goroutine uses it
}

// NewRebalancer returns the loop.
func NewRebalancer(config Config, settings Rebalance) *Rebalancer {
	return &Rebalancer{config, planner{Rebalance: settings, up: config.Leaders.Up, leader: config.Leaders.Leader}}
}

// Run works until ctx ends. It returns at once if the settings move nothing.
func (r *Rebalancer) Run(ctx context.Context) {
	settings := r.planner.Rebalance
	if !settings.Fill && settings.InternalFactor == 0 && settings.ReplaceAfter == 0 {
		return
	}
	tick := time.NewTicker(min(rebalanceInterval, max(settings.Quiet, rebalanceInterval/20)))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if !r.config.Metadata.Leads() {
			r.planner.last = time.Time{}
			continue
		}
		view := r.config.Metadata.View()
		moves, filled := r.planner.check(view, time.Now())
		for _, b := range filled {
			r.markFilled(ctx, b)
		}
		for _, m := range moves {
			if !r.start(ctx, view, m) {
				break
			}
		}
	}
}

// start begins a move; false if it has to wait for others.
func (r *Rebalancer) start(ctx context.Context, view *metadata.View, m replicaMove) bool {
	topic, ok := view.Topic(m.Topic)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, rebalanceTimeout)
	defer cancel()
	group := transport.GroupID{Topic: m.Topic, Partition: m.Partition}
	change := view.Reassign(topic, m.Partition, m.Nodes, func() uint64 { return uint64(datadir.NewIncarnation()) })
	if !slices.Equal(sortedNodes(change.Target), sortedNodes(topic.Partitions[m.Partition].Replicas)) {
		m.bytes = r.logSize(ctx, group, r.planner.Bytes)
	}
	if !r.planner.fits(m.bytes) {
		return false
	}
	if _, _, err := r.config.Metadata.Change(ctx, change); err != nil {
		// Another change came first, or the outcome is unknown. If the move did begin, the planner
		// treats it like a client's.
		r.config.Logger.Debug("a partition is not moved yet", "topic", topic.Name, "partition", m.Partition, "err", err)
		return false
	}
	r.config.Logger.Info("replicas move by themselves", "topic", topic.Name, "partition", m.Partition, "to", m.Nodes, "bytes", m.bytes)
	r.planner.inFlight[group] = m
	return true
}

func sortedNodes(replicas []metadata.Replica) []metadata.NodeID {
	return slices.Sorted(slices.Values(raftutil.NodesOf(replicas)))
}

func (r *Rebalancer) markFilled(ctx context.Context, b *metadata.Broker) {
	ctx, cancel := context.WithTimeout(ctx, rebalanceTimeout)
	defer cancel()
	if _, _, err := r.config.Metadata.Change(ctx, &metadata.InitialRebalanceDone{Node: b.Node, Incarnation: b.Incarnation}); err == nil {
		r.config.Logger.Info("a new broker has its share of the replicas", "peer", b.Node)
	}
}

// logSize returns the size of a partition's log, or fallback if its leader does not respond.
func (r *Rebalancer) logSize(ctx context.Context, group transport.GroupID, fallback int64) int64 {
	c := &r.config
	if p, ok := c.Replicas.Get(group); ok {
		return p.Log().Size()
	}
	info, known := c.Leaders.Leader(group.Topic, group.Partition)
	if !known || info.Node == raftutil.NoLeader {
		return fallback
	}
	response, err := c.Peers.Call(ctx, info.Node, transport.Control, transport.MethodLogSize, raftutil.EncodeGroup(group))
	if err != nil || len(response) != 8 {
		return fallback
	}
	return int64(binary.BigEndian.Uint64(response))
}

// HandleLogSize serves transport.MethodLogSize.
func (r *Rebalancer) HandleLogSize(request *transport.Request) {
	group, err := raftutil.DecodeGroup(request.Body)
	if err != nil {
		request.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	p, ok := r.config.Replicas.Get(group)
	if !ok {
		request.ReplyError(&transport.RemoteError{Code: rpccode.NotLeader, Message: replica.ErrNotLeader.Error()})
		return
	}
	request.Reply(binary.BigEndian.AppendUint64(nil, uint64(p.Log().Size())))
}
