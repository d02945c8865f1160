package metagroup

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/metagroup/floor"
	"github.com/millrace/millrace/replication/metadata"
)

// newFloor connects package floor with the group.
func (m *Group) newFloor() *floor.Keeper {
	return floor.NewKeeper(floor.Config{
		Node: m.node.ID(), Supports: highestLevel(m.config.Version), Without: m.config.UpgradeWithout,
		View: m.View, Watch: m.Watch, Registered: m.registeredIn, Leader: m.liveLeader,
		Connected: func(b *metadata.Broker) bool { return m.connected(brokerID(b)) }, Answers: m.answers,
		Commit: m.commitBelowFloor, FinalizeWithout: m.finalizeWithout, Logger: m.logger,
	})
}

// AwaitFloor returns once this node's view has the lowest level at which a broker serves.
func (m *Group) AwaitFloor(ctx context.Context) error {
	if m.floor.Reached(m.View()) {
		return nil
	}
	if err := m.WaitView(ctx, m.floor.Reached); err != nil {
		return fmt.Errorf("%w: the cluster is not known to have level %d: %w", ErrMetadataUnavailable, metadata.MinLevel, err)
	}
	return nil
}

// BelowFloor says why this node waits for its cluster's level, and what the operator can do, or returns "".
func (m *Group) BelowFloor() string { return m.floor.Reason() }

// commitBelowFloor has the leader apply a command, without the wait for the floor that Change has.
func (m *Group) commitBelowFloor(ctx context.Context, cmd metadata.Command) error {
	ctx, cancel := context.WithTimeout(ctx, m.disk.stretch(timing.MetadataChange))
	defer cancel()

	_, _, err := m.commit(ctx, cmd)
	return err
}

// finalizeWithout sets metadata.MinLevel as the leader, and confirms it for the brokers that are gone.
// After a crash in between, the next leader finds the level set, and only confirms it.
func (m *Group) finalizeWithout(ctx context.Context, gone []metadata.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, m.disk.stretch(timing.MetadataChange))
	defer cancel()

	in := m.current()
	if in == nil || !in.leads() {
		return m.notLeader()
	}

	// These are the disks that were found absent. A disk that registers meanwhile confirms for itself.
	view := m.View()
	level := max(metadata.MinLevel, view.TargetLevel())
	if err := m.finalize(ctx, in, level, gone); err != nil {
		return err
	}

	for _, node := range gone {
		b, registered := view.Broker(node)
		if !registered {
			continue
		}
		if err := m.commitOwn(ctx, in, &metadata.ConfirmLevel{Node: node, Incarnation: b.Incarnation, Level: level}); err != nil {
			return err
		}
	}
	return nil
}
