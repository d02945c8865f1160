package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// listTransactions handles ListTransactions (key 66), which lists this broker's transactional ids.
// The logic and the version notes are in package transactions.
func (h *transactionHandlers) listTransactions(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.coordinator.ListTransactions(ctx, r.Body.(*kmsg.ListTransactionsRequest)), nil
}
