package api

import (
	"context"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// finish notes that an erasure lacks no order. Nor do the earlier ones of the same request, whose work it has done.
func (h *erasureHandler) finish(ctx context.Context, r *request, view *metadata.View, number uint64) *apierror.Error {
	own, isUnfinished := view.UnfinishedErasure(number)
	if !isUnfinished {
		// The call is a repetition.
		return nil
	}
	if failure := checkErasureRights(r, view, number); failure != nil {
		return failure
	}

	command := &metadata.FinishErasures{}
	for other := range view.UnfinishedErasures() {
		isCovered := other.Request == own.Request && other.Erasure <= number

		// With fewer rights, the same globs select fewer topics.
		if isCovered && checkErasureRights(r, view, other.Erasure) == nil {
			command.Erasures = append(command.Erasures, other.Erasure)
		}
	}

	if _, err := h.meta.changeEverywhere(ctx, command); err != nil {
		return apierror.FromChange(err)
	}
	return nil
}

// checkErasureRights fails unless the caller may erase from each topic of an erasure that still exists.
func checkErasureRights(r *request, view *metadata.View, number uint64) *apierror.Error {
	for order := range view.Orders() {
		if order.Erasure != number {
			continue
		}

		for _, erased := range order.Topics {
			topic, exists := view.Topic(erased.ID)
			if !exists {
				continue
			}
			if failure := r.client.caller.EraseFrom(topic); failure != nil {
				return failure
			}
		}
	}
	return nil
}
