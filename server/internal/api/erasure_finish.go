package api

import (
	"context"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// finish notes that an erasure lacks no order. It needs the rights of an order on each of its topics that still exists.
func (h *erasureHandler) finish(ctx context.Context, r *request, view *metadata.View, number uint64) *apierror.Error {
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

	if _, err := h.meta.changeEverywhere(ctx, &metadata.FinishErasure{Erasure: number}); err != nil {
		return apierror.FromChange(err)
	}
	return nil
}
