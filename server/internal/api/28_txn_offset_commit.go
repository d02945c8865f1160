package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// txnOffsetCommit handles TxnOffsetCommit (key 28), which commits offsets of a group as a part of a
// transaction. The logic and the version notes are in server/internal/groups/28_txn_offset_commit.go.
func (h *groupHandlers) txnOffsetCommit(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.forward(ctx, r)
}

// offsetsVerifier returns groups.Config.VerifyTransaction.
func offsetsVerifier(meta *metadataClient, rpc *txnrpc.Client) func(context.Context, *kmsg.TxnOffsetCommitRequest, int32) (segment.TxnStamp, int16) {
	return func(ctx context.Context, r *kmsg.TxnOffsetCommitRequest, partition int32) (segment.TxnStamp, int16) {
		topic, exists := meta.View().TopicNamed(protocol.OffsetsTopic)
		if !exists {
			return segment.TxnStamp{}, kerr.CoordinatorNotAvailable.Code
		}
		response := rpc.Verify(ctx, txnrpc.VerifyRequest{
			TransactionalID: r.TransactionalID, ProducerID: r.ProducerID, Epoch: r.ProducerEpoch, Add: r.Version >= 5,
			Partitions: []txnrpc.Partition{{Topic: protocol.OffsetsTopic, TopicID: topic.ID, Number: partition}},
		})
		return response.Stamp, response.Codes[0]
	}
}
