package fetch

import (
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

// archiveReads is what one pass over a fetch's partitions has got from the archive.
type archiveReads struct {
	// found says that a partition had archived records at hand.
	found bool
	// missing is the first log that waits for the archive, or nil. missingFrom is the offset that it lacks.
	missing     routing.TieredLog
	missingFrom segment.Offset
}

// noteLoading records that a read has returned routing.ErrLoading.
func (a *archiveReads) noteLoading(records routing.Log, from segment.Offset) {
	if tiered, isTiered := records.(routing.TieredLog); isTiered && a.missing == nil {
		a.missing = tiered
		a.missingFrom = from
	}
}

// loading reports whether a partition waits for the archive.
func (a *archiveReads) loading() bool { return a.missing != nil }

// demandIfStalled insists on one download if no archived partition can go on. A consumer that does go on
// frees memory by itself, and a download at any price would evict a block that it has yet to finish.
func (a *archiveReads) demandIfStalled() {
	if a.loading() && !a.found {
		a.missing.Demand(a.missingFrom)
	}
}
