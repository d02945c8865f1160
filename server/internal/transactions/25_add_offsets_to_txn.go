package transactions

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// AddOffsetsToTxn serves key 25, which adds a group's partition of __consumer_offsets. The caller
// creates that topic. Version 2 adds the code PRODUCER_FENCED.
func (c *Coordinator) AddOffsetsToTxn(ctx context.Context, r *kmsg.AddOffsetsToTxnRequest, conn Connection) *kmsg.AddOffsetsToTxnResponse {
	resp := kmsg.NewPtrAddOffsetsToTxnResponse()
	offsets, ok := c.cfg.Topic(protocol.OffsetsTopic)
	if !ok {
		resp.ErrorCode = codeNotAvailable
		return resp
	}
	partitions := []partition{{protocol.OffsetsTopic, coordinator.PartitionFor(r.Group, offsets.Partitions)}}
	resp.ErrorCode = codeInVersion(c.addFor(ctx, r.TransactionalID, producer{r.ProducerID, r.ProducerEpoch}, partitions, conn), r.Version, 2)
	return resp
}
