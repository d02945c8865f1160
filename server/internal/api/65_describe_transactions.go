package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeTransactions handles DescribeTransactions (key 65), which returns the state of ids.
// The logic and the version notes are in package transactions.
func (h *transactionHandlers) describeTransactions(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.coordinator.DescribeTransactions(ctx, r.Body.(*kmsg.DescribeTransactionsRequest)), nil
}
