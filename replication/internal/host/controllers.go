package host

import (
	"context"

	"github.com/millrace/millrace/replication/internal/backlog"
	"github.com/millrace/millrace/replication/internal/balancer"
	"github.com/millrace/millrace/replication/internal/cleanup"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/offline"
	"github.com/millrace/millrace/replication/internal/repair"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
)

// newControllers wires the components that need the metadata group, and registers their RPCs.
func (h *Host) newControllers() {
	c, id := &h.config, h.node.ID()
	moves := balancer.Config{
		Node: id, Replicas: h.replicas, Leaders: h.leaders, Peers: h.mux, Metadata: h.meta, Low: h.space.Low,
		Logger: h.logger, Closed: h.context.Done(),
	}
	h.mover = balancer.NewMover(moves)
	h.repair = repair.New(repair.Config{
		Node: h.node, Votes: h.votes, Replicas: h.replicas, Manager: repairManager{h.replicas, h.store, h.replacer}, Peers: h.mux, Throttle: h.copying,
		Scrub: c.Scrub, View: h.meta.View, Leader: h.leaderOf, Transfer: h.mover.Transfer,
		AuditOwnFiles: h.auditOwnFiles, Opened: h.reconciler.Loaded(), Logger: h.logger, Fatal: h.fatal, Failed: h.unsound.Load,
	})
	h.preferred = balancer.NewPreferredLeaders(moves, c.Balance, h.mover, h.repair.CorruptOn)
	h.drainer = balancer.NewDrainer(moves, h.mover)
	h.rebalancer = balancer.NewRebalancer(moves, c.Rebalance)

	policies := cleanup.NewPolicies(h.meta, h.policy, h.logger)
	h.retention = cleanup.NewRetention(cleanup.RetentionConfig{
		Replicas: h.replicas, Policies: policies, Node: h.node, Space: h.space, Interval: c.RetentionInterval,
		Logger: h.logger, Fatal: h.fatal,
	})
	h.cleaner = cleanup.NewCleaner(cleanup.CleanerConfig{
		Replicas: h.replicas, Policies: policies, Node: h.node, Settings: c.Cleaner, Logger: h.logger, Fatal: h.fatal,
	})
	h.spaceMonitor = cleanup.NewSpaceMonitor(cleanup.SpaceConfig{
		Replicas: h.replicas, Space: h.space, Retention: h.retention, DataDir: c.DataDir, Leader: h.leaderOf,
		Announce: h.leaders.TellPeers, SendLevel: h.leaders.TellSpaceLevel, OnLow: h.drainer.Wake,
		OnRoom: h.reconciler.Wake, Logger: h.logger,
	})
	h.backlogs = backlog.New(backlog.Config{Node: id, Replicas: h.replicas, Peers: h.mux, Leader: h.leaderOf, Logger: h.logger})

	h.mux.Handle(transport.MethodMoveLeader, h.mover.Handle)
	h.mux.Handle(transport.MethodLogSize, h.rebalancer.HandleLogSize)
	h.mux.Handle(transport.MethodFrames, h.repair.HandleFrames)
	h.mux.Handle(transport.MethodVouch, h.repair.HandleVerify)
	h.mux.Handle(transport.MethodReclaimed, h.retention.HandleReclaimed)
	h.mux.Handle(transport.MethodLogStart, h.spaceMonitor.HandleLogStart)
	h.mux.Handle(transport.MethodBacklogs, h.backlogs.Handle)
}

// start runs loops until the host closes.
func (h *Host) start(loops ...func(context.Context)) {
	for _, loop := range loops {
		h.workers.Go(func() { loop(h.context) })
	}
}

// leaderOf returns the node that leads a group, if it is ready and connected.
func (h *Host) leaderOf(group transport.GroupID) (metadata.NodeID, bool) {
	info, known := h.leaders.Leader(group.Topic, group.Partition)
	return info.Node, known
}

// auditOwnFiles verifies the votes, node.json and the metadata.
func (h *Host) auditOwnFiles() segment.Audit {
	found, _ := votes.Audit(h.node.FS(), h.node.Path(datadir.VotesName))
	if h.config.MetaStores == nil { // other stores have files of another kind
		found.Add(segment.Confirm(func() segment.Audit { return offline.AuditNodeAndMetadata(h.node.FS(), h.node.Dir()) }))
	}
	return found
}

// Backlogs is backlog.Service.Lookup.
func (h *Host) Backlogs(ctx context.Context, positions []backlog.Position, dated bool) map[backlog.Position]backlog.Backlog {
	return h.backlogs.Lookup(ctx, positions, dated)
}

// MoveLeader is balancer.Mover.Move.
func (h *Host) MoveLeader(ctx context.Context, topic segment.TopicID, partition int32, to metadata.NodeID) error {
	return h.mover.Move(ctx, transport.GroupID{Topic: topic, Partition: partition}, to)
}

// HandOver is balancer.Mover.HandOver.
func (h *Host) HandOver(ctx context.Context, p *replica.Replica) error {
	return h.mover.HandOver(ctx, p)
}

// HandOverAll is balancer.Mover.HandOverAll.
func (h *Host) HandOverAll(ctx context.Context) { h.mover.HandOverAll(ctx) }

// Healing is repair.Service.Stats.
func (h *Host) Healing() repair.Stats { return h.repair.Stats() }

// Unhealed is repair.Service.Unrepaired.
func (h *Host) Unhealed() []repair.Unrepaired { return h.repair.Unrepaired() }

// LowOnSpace is diskspace.Tracker.Low.
func (h *Host) LowOnSpace(node metadata.NodeID) bool { return h.space.Low(node) }
