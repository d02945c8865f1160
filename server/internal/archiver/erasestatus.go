package archiver

import (
	"context"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
)

// AddErasureStatus adds the archive to a broker's status of the erasure of a number.
func (a *Admin) AddErasureStatus(ctx context.Context, view *metadata.View, number uint64, status *tags.ErasureStatus) {
	if !a.archiver.expected() || a.archiver.nothingToArchive(view) {
		return
	}

	root := a.newestRoot(ctx, view)
	if root == nil || root.index < view.Archive().Index {
		// An older root may be of an archive that has begun anew since.
		root = nil
	}

	status.Archive = a.describeErasure(root, view, number)
	markTieredReplicas(status.Replicas, root, view, number)
}

// describeErasure returns the state of the archive. root is nil if this broker cannot read it.
func (a *Admin) describeErasure(root *published, view *metadata.View, number uint64) *tags.ErasureArchive {
	// The problems themselves name the store and other topics, which the caller may not be meant to know.
	const seeProblems = "; see: millrace archive status"
	if root == nil {
		return &tags.ErasureArchive{Pending: "a broker cannot read it" + seeProblems}
	}

	state := root.stateOfErasure(number, view)
	switch {
	case state.pending != "" && len(a.archiver.monitor.status().Problems) > 0:
		return &tags.ErasureArchive{Pending: state.pending + seeProblems}
	case state.pending != "":
		return &tags.ErasureArchive{Pending: state.pending}
	case state.cleanTime.IsZero():
		return &tags.ErasureArchive{}
	}

	// The clean point must be old enough, the next sweep must come, and a round must note that.
	settings := a.archiver.settings()
	swept := state.cleanTime.Add(settings.Keep).Add(settings.Keep / sweepsPerKeep)
	return &tags.ErasureArchive{ExpiresBy: swept.Add(settings.Interval)}
}

// markTieredReplicas keeps a replica from counting as clean while it would serve the erasure's records from the
// archive. root may be nil.
func markTieredReplicas(replicas []tags.ErasureReplica, root *published, view *metadata.View, number uint64) {
	serving := map[tags.ErasureReplica]bool{}
	for order := range view.Orders() {
		if order.Erasure != number {
			continue
		}

		for _, t := range order.Topics {
			for _, part := range t.Partitions {
				id := replication.GroupID{Topic: t.ID, Partition: part.Partition}
				isTiered := view.ArchiveStart(id.Topic, id.Partition).Tiered
				if isTiered && (root == nil || root.chunksMayHave(order, id, view)) {
					serving[tags.ErasureReplica{Topic: t.Name, Partition: part.Partition}] = true
				}
			}
		}
	}

	// A replica that is pending for another reason is no key of the map, and keeps that reason.
	for i, replica := range replicas {
		if serving[replica] {
			replicas[i].Pending = "it waits for the archive, which has its tiered records"
		}
	}
}
