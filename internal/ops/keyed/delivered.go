package keyed

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
)

// This file gives the records of a schedule the form in which their topic gets them.

// WithDeliveredKey returns a record of a schedule with the key that it was given, if any, and with its id
// in a header. Its topic gets it in that form.
func WithDeliveredKey(r *kgo.Record) *kgo.Record {
	delivered := *r
	delivered.Headers = nil
	for _, h := range r.Headers {
		if h.Key != protocol.HeaderDeliverKey {
			delivered.Headers = append(delivered.Headers, h)
		} else if h.Value != nil {
			delivered.Key = h.Value
		}
	}

	delivered.Headers = append(delivered.Headers, kgo.RecordHeader{Key: protocol.HeaderScheduleID, Value: r.Key})
	return &delivered
}

// Claimed returns the records that a claim holds, and the partition of the topic that they are for. Each has the
// claim's place.
func Claimed(claim *kgo.Record) (records []*kgo.Record, partition int32, err error) {
	partition, _, batch, ok := protocol.SplitClaim(claim.Key, claim.Value)
	if !ok {
		return nil, 0, fmt.Errorf("the claim at %s/%d/%d is malformed", claim.Topic, claim.Partition, claim.Offset)
	}

	records, _, err = ops.Page{Raw: &kmsg.FetchResponseTopicPartition{RecordBatches: batch}}.Records()
	if err != nil {
		return nil, 0, fmt.Errorf("read the claim at %s/%d/%d: %w", claim.Topic, claim.Partition, claim.Offset, err)
	}

	for _, r := range records {
		r.Topic, r.Partition, r.Offset = claim.Topic, claim.Partition, claim.Offset
	}
	return records, partition, nil
}
