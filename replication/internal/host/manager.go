package host

import (
	"cmp"
	"context"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/additions"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/manager"
	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/recovery"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/replicastore"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// newManager wires the components that create, replace, reassign and recover replicas, and
// registers their RPC. They need repair and retention, which are wired later and need them in
// turn, so those are reached through closures.
func (h *Host) newManager() {
	c, id := &h.config, h.node.ID()
	reportCorrupt := func(replica log.Identity) { h.repair.Report(replica) }
	h.store = replicastore.New(replicastore.Config{
		FS: c.FS, DataDir: c.DataDir, Node: h.node, Votes: h.votes, Space: h.space, LogFS: h.logs,
		LogOptions: log.Options{
			Flusher: h.flusher, Checkpointer: h.checkpointer, Cache: h.cache, Files: h.files,
			Damaged: reportCorrupt, Logger: h.logger,
		},
		Policy:   func(topic *metadata.Topic) replica.Policy { return h.policy(h.meta.View(), topic) },
		CheckEnd: func(a datadir.Assignment, l *log.Log) error { return h.repair.CheckEnd(a, l) },
		Logger:   h.logger, Fatal: h.fatal,
	})
	h.states = recovery.NewStateService(recovery.StateConfig{
		Node: id, Replicas: h.replicas, Store: h.store, Metadata: h.meta, Leaders: h.leaders, Peers: h.mux,
	})
	h.recovery = recovery.NewCoordinator(recovery.CoordinatorConfig{
		Metadata: h.meta, Leaders: h.leaders, States: h.states, Logger: h.logger, Closed: h.context.Done(),
	})
	h.replacer = manager.NewReplacer(manager.ReplacerConfig{
		Node: h.node, Votes: h.votes, Replicas: h.replicas, Store: h.store, Metadata: h.meta, Leaders: h.leaders,
		Members: h.states.ConfirmedMembers, ScanInterval: c.LookInterval, Logger: h.logger, Fatal: h.fatal,
		Dispensable: func(ctx context.Context, group transport.GroupID) bool { return h.repair.MayQuarantine(ctx, group) },
	})
	h.reconciler = manager.NewReconciler(manager.Config{
		Node: h.node, Votes: h.votes, Replicas: h.replicas, Store: h.store, Metadata: h.meta, Leaders: h.leaders,
		Members: h.states.ConfirmedMembers, Startup: &h.startup, Policy: h.policy, Replica: h.replicaConfig(),
		ReplicaFatal: h.replacer.FatalFor, Corrupt: reportCorrupt, Logger: h.logger, Fatal: h.fatal,
		Recoveries: recovery.NewParticipant(recovery.ParticipantConfig{
			Node: h.node, Votes: h.votes, Replicas: h.replicas, Store: h.store, Metadata: h.meta, Leaders: h.leaders,
			Logger: h.logger, Fatal: h.fatal,
		}),
	})
	h.membership = membership.New(membership.Config{
		Replicas: h.replicas, Metadata: h.meta, Leaders: h.leaders, MoveLeader: h.MoveLeader, Logger: h.logger,
	})
	h.additions = additions.New(additions.Config{Node: id, Metadata: h.meta, Leaders: h.leaders, Logger: h.logger})

	h.mux.Handle(transport.MethodReplicaState, h.states.Handler(h.context))
}

// replicaConfig returns the settings that all replicas of this node share.
func (h *Host) replicaConfig() replica.Config {
	return replica.Config{
		Timings:    raftutil.PartitionTimings(h.config.Timings),
		Space:      h.space,
		Disk:       h.disk,
		Observer:   h.config.Observer,
		Logger:     h.logger,
		Announce:   h.leaders.Publish,
		Network:    h.mux,
		Heartbeats: h.heartbeats,
		Copying:    h.copying,
		Patience:   cmp.Or(h.config.RetentionWait, defaultRetentionWait),
		Register:   h.router.Register,
		Up:         h.mux.Up,
		Restarted:  h.leaders.TellPeers,
		Tidy:       func(p *replica.Replica) { h.retention.Reclaim(p) },
		SaidLost: func(group transport.GroupID, id raft.ServerID) bool {
			return h.states.ReportsLost(h.context, group, id)
		},
	}
}

// repairManager implements repair.Manager.
type repairManager struct {
	replicas *replicaset.Set
	store    *replicastore.Store
	replacer *manager.Replacer
}

func (m repairManager) Failure(group transport.GroupID) error { return m.replicas.Err(group) }

func (m repairManager) LogOptions(a datadir.Assignment) log.Options { return m.store.LogOptions(a) }

func (m repairManager) StorageFailed(dir string, err error) { m.replacer.FatalFor(dir)(err) }

func (m repairManager) Reopen(group transport.GroupID, cause *log.CorruptionError) {
	m.replicas.RetryCorrupt(group, cause)
}

func (m repairManager) MarkLost(group transport.GroupID, cause *log.CorruptionError) bool {
	return m.replicas.MarkCorruptLost(group, cause)
}

func (m repairManager) Abandon(p *replica.Replica) bool { return m.replicas.MarkLost(p) > 0 }

// Partition returns this node's running replica of a partition.
func (h *Host) Partition(id segment.TopicID, p int32) (*replica.Replica, bool) {
	return h.replicas.Get(transport.GroupID{Topic: id, Partition: p})
}

// ReplicaFailed is replicaset.Set.Err.
func (h *Host) ReplicaFailed(id segment.TopicID, p int32) error {
	return h.replicas.Err(transport.GroupID{Topic: id, Partition: p})
}

// TornTails is replicastore.Store.TornTails.
func (h *Host) TornTails() int64 { return h.store.TornTails() }

// RecoveryCandidates is recovery.Coordinator.Candidates.
func (h *Host) RecoveryCandidates(ctx context.Context, topic segment.TopicID, partition int32) (*recovery.Candidates, error) {
	return h.recovery.Candidates(ctx, topic, partition)
}

// Recover is recovery.Coordinator.Recover.
func (h *Host) Recover(ctx context.Context, topic segment.TopicID, partition int32, from metadata.NodeID, gone []metadata.NodeID) (LeaderInfo, error) {
	return h.recovery.Recover(ctx, topic, partition, from, gone)
}
