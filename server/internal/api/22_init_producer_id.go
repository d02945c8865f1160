package api

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

// InitProducerId (key 22). Version 3 adds the producer's current id and epoch (KIP-360), 4 an error
// code for fenced producers, and 5 belongs to KIP-890.
//
// An idempotent producer gets a new id with epoch 0 each time it asks. Its sequence numbers are
// stored in the partitions' logs. A transactional producer asks its coordinator: see package
// transactions.

// producerIDWait bounds the wait for a block of ids.
const producerIDWait = 15 * time.Second

func (h *transactionHandlers) initProducerID(ctx context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.InitProducerIDRequest)
	if body.TransactionalID == nil || *body.TransactionalID == "" {
		ctx, cancel := briefIfCutOff(ctx, h.router)
		defer cancel()

		resp := h.producerIDs.initIdempotent(ctx, r)
		r.client.disconnectIfCutOff(resp.ErrorCode == 0, h.router)
		return resp, nil
	}
	return h.coordinator.InitProducerID(ctx, body), nil
}

// initIdempotent serves a producer without a transactional id.
func (h *producerIDs) initIdempotent(ctx context.Context, r *request) *kmsg.InitProducerIDResponse {
	body := r.Body.(*kmsg.InitProducerIDRequest)
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if body.TransactionalID != nil || (body.ProducerID == -1) != (body.ProducerEpoch == -1) {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	ctx, cancel := context.WithTimeout(ctx, producerIDWait)
	defer cancel()
	id, err := h.next(ctx)
	if err != nil {
		// A cut-off broker fails at once, and would log each of the client's retries.
		if !errors.Is(context.Cause(ctx), errCutOff) {
			h.logger.Warn("no producer id for a client", "client", r.client.RemoteAddr, "err", err)
		}

		// Clients retry after this code. After COORDINATOR_NOT_AVAILABLE, Java would look for the
		// coordinator of a transactional id that it does not have.
		resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
		return resp
	}
	resp.ProducerID, resp.ProducerEpoch = id, 0
	return resp
}

// producerIDs assigns producer ids from blocks that the metadata group allocates to this broker.
// The rest of a block is skipped after a restart, so no id is assigned twice.
type producerIDs struct {
	meta   Metadata
	logger *slog.Logger

	turn  chan struct{} // a lock that a waiter can give up; guards first and left
	first int64         // the next id of the current block
	left  int32         // how many ids the block still has
}

func newProducerIDs(meta Metadata, logger *slog.Logger) *producerIDs {
	return &producerIDs{meta: meta, logger: logger, turn: make(chan struct{}, 1)}
}

// next returns an id that was never assigned before.
func (h *producerIDs) next(ctx context.Context) (int64, error) {
	select {
	case h.turn <- struct{}{}:
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	defer func() { <-h.turn }()
	if h.left == 0 || h.first < protocol.RaisedProducerIDs && h.meta.View().NextProducerID() >= protocol.RaisedProducerIDs {
		result, err := h.meta.Change(ctx, &metadata.AllocateProducerIDs{Node: h.meta.Node(), Count: metadata.ProducerIDBlock})
		if err != nil {
			return 0, err
		}
		h.first, h.left = result.FirstID, result.Count
	}
	id := h.first
	h.first++
	h.left--
	return id, nil
}
