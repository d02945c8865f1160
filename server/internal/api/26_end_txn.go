package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// endTxn handles EndTxn (key 26), which commits or aborts a transaction.
// The logic and the version notes are in package transactions.
func (h *transactionHandlers) endTxn(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.coordinator.EndTxn(ctx, r.Body.(*kmsg.EndTxnRequest), r.client.connection()), nil
}
