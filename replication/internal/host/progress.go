package host

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/replication/internal/network/transport"
)

// progressInterval is how often a long start logs how far it is.
const progressInterval = 5 * time.Second

// logProgress logs how many replicas a start has opened or created, until it has tried them all.
func (h *Host) logProgress(ctx context.Context) {
	for timeutil.Sleep(ctx, progressInterval) {
		open, all := 0, 0
		for topic, partition := range h.localReplicas() {
			all++
			if h.Replicas.Has(transport.GroupID{Topic: topic.ID, Partition: partition}) {
				open++
			}
		}
		if open == all && h.Reconciler.IsLoaded() {
			return
		}

		// The metadata group logs its own reasons to wait.
		reason, _ := h.Meta.WaitReason()
		if open < all && reason == "" {
			h.logger.Info("opening replicas, the busy ones first", "open", open, "of", all)
		}
	}
}
