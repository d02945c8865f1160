package replication

import (
	"context"
	"errors"
	"log/slog"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/repair/offline"
	"github.com/millrace/millrace/replication/internal/storage/journal"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// AuditFolder verifies every file of a data directory, and changes nothing.
func AuditFolder(ctx context.Context, fsys vfs.FS, dir string, progress func(left int)) (segment.Audit, error) {
	return offline.AuditFolder(ctx, fsys, dir, progress)
}

// ReplayJournal writes what the journal of a stopped broker holds into its segment files, as the next
// start would. After a power cut, a program calls it before it reads those files itself.
func ReplayJournal(fsys vfs.FS, dir string, logger *slog.Logger) error {
	node, err := datadir.Inspect(fsys, dir)
	if err != nil {
		return err
	}
	return errors.Join(journal.Replay(node, fsys, logger), node.Close())
}

// PlanFolderRepair locks the data directory of a stopped broker and plans its repair.
func PlanFolderRepair(ctx context.Context, fsys vfs.FS, dir string, hopeless []string, progress func(left int)) (*FolderRepair, error) {
	return offline.PlanFolderRepair(ctx, fsys, dir, hopeless, progress)
}

// PlanNodeReset locks the data directory of a stopped broker and plans to make it a new
// incarnation.
func PlanNodeReset(fsys vfs.FS, dir string, node metadata.NodeID) (*NodeReset, error) {
	return offline.PlanNodeReset(fsys, dir, node)
}

// OpenMetadataSurvivor locks the data directory of a stopped broker and reads its metadata, for a
// forced recovery. stores may be nil.
func OpenMetadataSurvivor(fsys vfs.FS, dir string, stores StoreFactory) (*MetadataSurvivor, error) {
	return metagroup.OpenMetadataSurvivor(fsys, dir, stores)
}

// FolderRepair is a plan to repair a data directory. Close it.
type FolderRepair = offline.FolderRepair

// Unrepaired is corruption that a FolderRepair leaves.
type Unrepaired = offline.Unrepaired

// NodeReset is a plan to make a data directory a new incarnation. Close it.
type NodeReset = offline.NodeReset

// MetadataSurvivor is the metadata in the directory of a stopped broker. Close it.
type MetadataSurvivor = metagroup.MetadataSurvivor

// MetadataMember is a broker as a MetadataSurvivor knows it.
type MetadataMember = metagroup.MetadataMember

// AcceptRestore lets a stopped broker go on from its data directory, although other brokers have seen
// it at a later point. It is for a cluster whose disks were all restored, from different moments. The
// broker then starts once all voters of the metadata are there. stores may be nil.
func AcceptRestore(fsys vfs.FS, dir string, stores StoreFactory) (AcceptedRestore, error) {
	return offline.AcceptRestore(fsys, dir, stores)
}

// AcceptedRestore is the data directory that AcceptRestore has changed.
type AcceptedRestore = offline.AcceptedRestore
