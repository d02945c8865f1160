package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/election/leaders"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Errors of Recover. After any but ErrRecoveryWaits, nothing has changed.
var (
	// ErrHasLeader means that the partition is available and needs no recovery.
	ErrHasLeader = errors.New("the partition has a leader")
	// ErrMayRun means that a replica may run where the cluster cannot stop it, and the operator has
	// not declared its broker gone.
	ErrMayRun = errors.New("replicas may still run")
	// ErrNotGone means that the operator declared a broker gone that still responds.
	ErrNotGone = errors.New("the broker answers and stops its replica by itself")
	// ErrNoSurvivor means that no replica has a usable log, or that the named one has none.
	ErrNoSurvivor = errors.New("no replica is left that could go on")
	// ErrRecoveryWaits means that the recovery has begun and continues in the background.
	ErrRecoveryWaits = errors.New("the recovery has begun")
	// ErrNoMetadata means that the metadata group, which a recovery needs, has no leader itself.
	ErrNoMetadata = errors.New("the cluster's metadata has no quorum, and without it no partition can be recovered")
)

// CoordinatorConfig holds the dependencies of a Coordinator. All fields are required.
type CoordinatorConfig struct {
	Metadata Metadata
	Leaders  Leaders
	States   *StateService
	Logger   *slog.Logger
	// Closed is closed when the node stops, which ends a Recover that is waiting.
	Closed <-chan struct{}
}

// Coordinator starts forced recoveries for an operator. It is safe for concurrent use.
type Coordinator struct{ config CoordinatorConfig }

// NewCoordinator returns a Coordinator.
func NewCoordinator(config CoordinatorConfig) *Coordinator { return &Coordinator{config} }

// Candidates queries all brokers that have a replica of a partition. It works on any node.
func (c *Coordinator) Candidates(ctx context.Context, topic segment.TopicID, partition int32) (*Candidates, error) {
	caught, cancel := context.WithTimeout(ctx, timing.MetadataChange)
	defer cancel()
	if err := c.config.Metadata.CaughtUp(caught); err != nil {
		return nil, fmt.Errorf("%w: %s", ErrNoMetadata, rpccode.Reason(err))
	}
	view, group := c.config.Metadata.View(), transport.GroupID{Topic: topic, Partition: partition}
	t, ok := view.Topic(topic)
	if !ok || partition < 0 || int(partition) >= len(t.Partitions) {
		return nil, &metadata.Refusal{Code: metadata.UnknownTopic, Detail: "no such partition"}
	}
	found := &Candidates{Leader: raftutil.NoLeader, topic: t, number: partition, partition: t.Partitions[partition], index: view.Index()}
	if found.Recovering = found.partition.IsRecovering(); found.Recovering {
		for _, r := range found.partition.Recovery.Waiting {
			found.Waiting = append(found.Waiting, r.Node)
		}
	}
	members := found.partition.Members()
	found.Replicas = make([]ReplicaState, len(members))
	var work sync.WaitGroup
	for i, r := range members {
		work.Go(func() { found.Replicas[i] = c.config.States.askReplica(ctx, view, group, r) })
	}
	work.Wait()
	// The last known leader may have lost its replica since, in which case it reports a failure.
	info, known := c.config.Leaders.Leader(topic, partition)
	if known && !slices.ContainsFunc(found.Replicas, func(r ReplicaState) bool { return r.Node == info.Node && r.Up && r.Failure != "" }) {
		found.Leader = info.Node
	}
	for _, r := range found.Replicas {
		if r.Leads {
			found.Leader = r.Node
		}
	}
	return found, nil
}

// Recover makes a partition that has lost the majority of its replicas continue from one log: that
// on broker from, or the longest that a running broker has if from is NoLeader. Acknowledged
// records that are not in that log are lost. tags.FromEmptyLog is like NoLeader, but the partition
// goes on with an empty log if no running broker has any.
//
// gone lists the brokers for which the operator declares that no process runs their replica: those
// that do not respond, or have another disk now.
//
// Recover returns the new leader once there is one. If ctx ends first, the recovery continues in
// the background. While a recovery waits, Recover can be called again with more brokers gone.
func (c *Coordinator) Recover(ctx context.Context, topic segment.TopicID, partition int32, from metadata.NodeID, gone []metadata.NodeID) (leaders.Info, error) {
	found, err := c.Candidates(ctx, topic, partition)
	if err != nil {
		return leaders.Info{}, err
	}

	// An empty log must not be there to choose before a real one is reported.
	if from == tags.FromEmptyLog && CanRecover(found.Replicas, raftutil.NoLeader) == nil {
		from = raftutil.NoLeader
	}
	if err := found.check(from, gone); err != nil {
		return leaders.Info{}, err
	}

	change := found.recoverCommand(from, gone)
	change.Term = max(change.Term, uint64(c.config.Leaders.LastTerm(topic, partition)))
	_, index, err := c.config.Metadata.Change(ctx, change)
	if err != nil {
		return leaders.Info{}, err
	}
	c.config.Logger.Warn("an operator recovers a partition without a majority of its replicas", "topic", found.topic.Name, "partition", partition, "from", from, "gone", gone)

	if err := c.includeOldLogs(ctx, found, *change, index); err != nil {
		return leaders.Info{}, err
	}
	return c.awaitRecovered(ctx, topic, partition)
}

// awaitRecovered waits until this node knows the leader of a recovered partition.
func (c *Coordinator) awaitRecovered(ctx context.Context, topic segment.TopicID, partition int32) (leaders.Info, error) {
	changed := make(chan struct{}, 1)
	defer c.config.Leaders.Watch(changed)()
	defer c.config.Metadata.Watch(changed)()
	for {
		t, ok := c.config.Metadata.View().Topic(topic)
		if !ok {
			return leaders.Info{}, &metadata.Refusal{Code: metadata.UnknownTopic, Detail: "the topic was deleted"}
		}
		recovery := t.Partitions[partition].Recovery
		info, known := c.config.Leaders.Leader(topic, partition)
		if known && recovery != nil && recovery.Ended > 0 && uint64(info.Term) > recovery.Term {
			return info, nil
		}
		waits := fmt.Errorf("%w %s", ErrRecoveryWaits, waitsFor(recovery))
		lacksLog := recovery != nil && recovery.Ended == 0 && len(recovery.Waiting) == 0
		if lacksLog && recovery.From != tags.FromEmptyLog {
			return leaders.Info{}, waits // only another call of Recover can help
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return leaders.Info{}, waits
		case <-c.config.Closed:
			return leaders.Info{}, raftutil.ErrClosed
		}
	}
}

// waitsFor describes why a recovery has not ended.
func waitsFor(r *metadata.Recovery) string {
	switch {
	case r == nil:
		return "and was not heard of here yet"
	case len(r.Waiting) > 0:
		var nodes []metadata.NodeID
		for _, w := range r.Waiting {
			nodes = append(nodes, w.Node)
		}
		return "and waits until the replica is stopped on " + raftutil.FormatBrokers(nodes)
	case r.Ended == 0:
		return "and no replica that was stopped has a log that can go on"
	}
	return "and the replica whose log goes on does not lead yet"
}
