package transactions

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTransactions serves key 65 (KIP-664). A transaction that waits for its markers is
// described with all its partitions.
func (c *Coordinator) DescribeTransactions(ctx context.Context, r *kmsg.DescribeTransactionsRequest) *kmsg.DescribeTransactionsResponse {
	resp := kmsg.NewPtrDescribeTransactionsResponse()
	described := map[string]bool{}
	for _, id := range r.TransactionalIDs {
		if !described[id] { // a short request could otherwise repeat a large transaction at length
			described[id] = true
			resp.TransactionStates = append(resp.TransactionStates, c.describe(ctx, id))
		}
	}
	return resp
}

func (c *Coordinator) describe(ctx context.Context, id string) kmsg.DescribeTransactionsResponseTransactionState {
	var s state
	v, _ := c.submit(ctx, id, func(e *entry, _ int64) verdict {
		if s = e.state; !s.known() {
			return verdict{code: codeIDNotFound}
		}
		return verdict{}
	})
	d := kmsg.NewDescribeTransactionsResponseTransactionState()
	if d.TransactionalID, d.ErrorCode = id, v.code; v.code != 0 {
		return d
	}
	d.State, d.ProducerID, d.ProducerEpoch = s.phase.String(), s.producer.id, s.producer.epoch
	d.TimeoutMillis, d.StartTimestamp = int32(s.timeout.Milliseconds()), s.started
	for _, t := range s.byTopic() {
		d.Topics = append(d.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	return d
}
