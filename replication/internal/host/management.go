package host

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/host/manager"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/placement/additions"
	"github.com/millrace/millrace/replication/internal/placement/membership"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/repair/recovery"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// Management makes the node's replicas follow the metadata.
type Management struct {
	Store      *replicastore.Store
	Reconciler *manager.Reconciler
	Replacer   *manager.Replacer
	Membership *membership.Controller
	Additions  *additions.Announcer
	States     *recovery.StateService
	Recovery   *recovery.Coordinator

	startup manager.StartupBarrier
}

// wireManagement builds the components of Management. They need repair and retention, which are
// built later and need them in turn, so they reach those through closures.
func (h *Host) wireManagement() {
	c, id := &h.config, h.Node.ID()
	reportCorrupt := func(replica log.Identity) { h.Repair.Report(replica) }
	h.Store = replicastore.New(replicastore.Config{
		Loaded: func() bool { return h.Reconciler.IsLoaded() },
		FS:     h.replicaDirFS(), Logs: &h.fileSystems, DataDir: c.DataDir, Node: h.Node, Votes: h.Votes, Space: h.Space,
		LogOptions: log.Options{
			Flusher: h.flusher, Checkpointer: h.checkpointer, Cache: h.cache, Files: h.files, ProducerBudget: h.producers,
			Durable: h.labeled.Has, Damaged: reportCorrupt, Logger: h.logger,
			Clock:   func() int64 { return h.Clock.Latest().UnixMilli() },
			Elapsed: func() int64 { return h.Clock.Elapsed().Milliseconds() },
		},
		Policy:   h.cachedPolicy(),
		CheckEnd: func(a datadir.Assignment, l *log.Log) error { return h.Repair.CheckEnd(a, l) },
		Logger:   h.logger, Fatal: h.fatal,
	})
	h.States = recovery.NewStateService(recovery.StateConfig{
		Node: id, Replicas: h.Replicas, Store: h.Store, Metadata: h.Meta, Leaders: h.Leaders, Peers: h.Mux,
	})
	h.Recovery = recovery.NewCoordinator(recovery.CoordinatorConfig{
		Metadata: h.Meta, Leaders: h.Leaders, States: h.States, Logger: h.logger, Closed: h.context.Done(),
	})
	h.Replacer = manager.NewReplacer(manager.ReplacerConfig{
		Node: h.Node, Votes: h.Votes, Replicas: h.Replicas, Store: h.Store, Metadata: h.Meta, Leaders: h.Leaders,
		Members: h.States.ConfirmedMembers, ScanInterval: c.LookInterval, Logger: h.logger, Fatal: h.fatal,
		Dispensable: func(ctx context.Context, group transport.GroupID) bool { return h.Repair.MayQuarantine(ctx, group) },
	})
	h.Reconciler = manager.NewReconciler(manager.Config{
		Node: h.Node, Votes: h.Votes, Replicas: h.Replicas, Store: h.Store, Metadata: h.Meta, Leaders: h.Leaders,
		Members: h.States.ConfirmedMembers, Order: h.Order, Startup: &h.startup, Policy: h.policy, Replica: h.replicaConfig(),
		ReplicaFatal: h.Replacer.FatalFor, Corrupt: reportCorrupt, Logger: h.logger, Fatal: h.fatal,
		Recoveries: recovery.NewParticipant(recovery.ParticipantConfig{
			Node: h.Node, Votes: h.Votes, Replicas: h.Replicas, Store: h.Store, Metadata: h.Meta, Leaders: h.Leaders,
			Logger: h.logger, Fatal: h.fatal,
		}),
	})
	h.Membership = membership.New(membership.Config{
		Replicas: h.Replicas, Metadata: h.Meta, Leaders: h.Leaders, Rank: h.Ranking.Of, MoveLeader: h.MoveLeader, Logger: h.logger,
	})
	h.Additions = additions.New(additions.Config{Node: id, Metadata: h.Meta, Leaders: h.Leaders, Logger: h.logger})
}

// cachedPolicy returns a function for a topic's current policy. It keeps its recent results, because
// the store asks several times for each partition, and opens those of several topics at once.
func (h *Host) cachedPolicy() func(*metadata.Topic) policies.Topic {
	type result struct {
		viewIndex uint64
		topic     *metadata.Topic
		policy    policies.Topic
	}
	var recent [256]atomic.Pointer[result]
	return func(topic *metadata.Topic) policies.Topic {
		slot := &recent[topic.ID[0]]
		r := slot.Load()
		view := h.Meta.View()
		if r == nil || r.viewIndex != view.Index() || r.topic != topic {
			r = &result{view.Index(), topic, h.policy(view, topic)}
			slot.Store(r)
		}
		return r.policy
	}
}

// replicaConfig returns the settings that all replicas of this node share.
func (h *Host) replicaConfig() replica.Config {
	return replica.Config{
		Timings:       raftutil.PartitionTimings(h.config.Timings),
		Space:         h.Space,
		Disk:          h.disk,
		SyncQueued:    h.logs.Queued,
		SyncTime:      h.Health.SyncTime,
		Observer:      h.config.Observer,
		Logger:        h.logger,
		OnRoleChange:  h.Leaders.Publish,
		OnLeaderless:  h.Replicas.MarkLeaderless,
		Network:       h.Mux,
		Heartbeats:    h.heartbeats,
		Links:         h.pipelines,
		Rounds:        h.rounds,
		Throttle:      h.Throttle,
		RetentionWait: cmp.Or(h.config.RetentionWait, defaultRetentionWait),
		Register:      h.Router.Register,
		Up:            h.Mux.Up,
		Rank:          h.Ranking.Of,
		ElectionRank:  h.Ranking.Of,
		OnRestart:     h.Leaders.TellPeers,
		OnReclaimable: func(p *replica.Replica) { h.Retention.Reclaim(p) },
		OnWrite:       h.Order.Written,
		OnRoll:        func(p *replica.Replica) { h.Retention.CheckSoon(p) },
		WritesEnded:   func(topic segment.TopicID) bool { return h.Meta.View().WritesEnded(topic) },
		SharesView:    h.Meta.SharesView,
		Joined:        h.joinedReplicas,
		ReportedLost: func(group transport.GroupID, id raft.ServerID) bool {
			return h.States.ReportsLost(h.context, group, id)
		},
	}
}

// joinedReplicas returns those of a partition's replicas that have become voters, by this node's metadata.
func (h *Host) joinedReplicas(group transport.GroupID) []metadata.Replica {
	topic, exists := h.Meta.View().Topic(group.Topic)
	if !exists || int(group.Partition) >= len(topic.Partitions) {
		return nil
	}

	p := topic.Partitions[group.Partition]
	return slices.DeleteFunc(slices.Clone(p.Replicas), p.IsJoining)
}
