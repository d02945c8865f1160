package metagroup

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// recoveryProducerIDs is how many producer ids a recovery skips. The others may have assigned ids
// that the survivor has not heard of, to producers that still write. The records of a second
// producer with such an id would be taken for duplicates: acknowledged, but not stored.
const recoveryProducerIDs = 1000 * metadata.ProducerIDBlock

// skipIDs returns the commands with which a node skips the ids that a lost part of the metadata may have
// given out. Running clients still use those of producers and schemas.
func skipIDs(view *metadata.View, node metadata.NodeID) []metadata.Command {
	commands := []metadata.Command{&metadata.AllocateProducerIDs{Node: node, Count: recoveryProducerIDs}}
	if view.Level() < metadata.SchemasLevel {
		// A recovery or a restore may come before the floor, and this level has no schemas.
		return commands
	}

	registry := view.Registry()
	skip := registry.Alter("")
	skip.LastID = schemas.AfterGap(registry.LastID())
	return append(commands, skip)
}

// skipForgottenIDs keeps a restored cluster from giving out again the ids that it gave out after the
// snapshots were taken. It tries until it has succeeded or the group closes.
func (m *Group) skipForgottenIDs() error {
	if m.idsSkipped == nil {
		return nil
	}

	// An attempt fails if the registry's settings change under it. Skipping twice only wastes ids.
	return m.retry(m.ctx, func(context.Context) error {
		for _, command := range skipIDs(m.View(), m.node.ID()) {
			if _, _, err := m.commit(m.ctx, command); err != nil {
				m.logger.Debug("ids are not skipped yet after the restore", "err", err)
				return err
			}
		}
		close(m.idsSkipped)
		return nil
	})
}

// awaitSkippedIDs holds a restored disk back until it has skipped the forgotten ids. So it gives out none
// of them. And since a disk stays marked as restored until it has caught up, a crash repeats the skip.
func (m *Group) awaitSkippedIDs(ctx context.Context) error {
	if m.idsSkipped == nil {
		return nil
	}

	select {
	case <-m.idsSkipped:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrMetadataUnavailable, ctx.Err())
	case <-m.ctx.Done():
		return raftutil.ErrClosed
	}
}
