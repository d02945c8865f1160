package transactions

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTransactions serves key 65 (KIP-664). A transaction that waits for its markers is
// described with all its partitions.
func (c *Coordinator) DescribeTransactions(ctx context.Context, r *kmsg.DescribeTransactionsRequest) *kmsg.DescribeTransactionsResponse {
	resp := kmsg.NewPtrDescribeTransactionsResponse()
	seen, unconfirmed := map[string]bool{}, map[*shard][]int{} // the latter has indexes into resp
	for _, id := range r.TransactionalIDs {
		if seen[id] { // a short request could otherwise repeat a large transaction at length
			continue
		}
		seen[id] = true
		var s state
		v := c.attempt(ctx, id, func(e *entry, _ int64) verdict {
			if s = e.state; !s.known() {
				return verdict{code: codeIDNotFound}
			}
			return verdict{}
		}, -1)
		if v.unconfirmed != nil {
			unconfirmed[v.unconfirmed] = append(unconfirmed[v.unconfirmed], len(resp.TransactionStates))
		}
		resp.TransactionStates = append(resp.TransactionStates, describe(id, v.code, &s))
	}
	for s, indexes := range unconfirmed { // one confirmation covers all that was read before it
		if s.confirm(ctx) {
			continue
		}
		for _, i := range indexes {
			resp.TransactionStates[i] = describe(resp.TransactionStates[i].TransactionalID, codeNotCoordinator, nil)
		}
	}
	return resp
}

func describe(id string, code int16, s *state) kmsg.DescribeTransactionsResponseTransactionState {
	d := kmsg.NewDescribeTransactionsResponseTransactionState()
	if d.TransactionalID, d.ErrorCode = id, code; code != 0 {
		return d
	}
	d.State, d.ProducerID, d.ProducerEpoch = s.phase.String(), s.producer.id, s.producer.epoch
	d.TimeoutMillis, d.StartTimestamp = int32(s.timeout.Milliseconds()), s.started
	for _, t := range s.byTopic() {
		d.Topics = append(d.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	return d
}
