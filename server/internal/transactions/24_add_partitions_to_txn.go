package transactions

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// AddPartitionsToTxn serves key 24 up to version 3, with which a client adds partitions before it
// writes to them. Version 2 adds the code PRODUCER_FENCED. As in Kafka, it adds all or none, and
// a request without partitions begins a transaction too.
func (c *Coordinator) AddPartitionsToTxn(ctx context.Context, r *kmsg.AddPartitionsToTxnRequest, conn Connection) *kmsg.AddPartitionsToTxnResponse {
	var named []txnrpc.Partition
	var partitions []partition
	for _, t := range r.Topics {
		name := strings.Clone(t.Topic)
		for _, number := range t.Partitions {
			named = append(named, txnrpc.Partition{Topic: name, Number: number})
			partitions = append(partitions, partition{name, number})
		}
	}
	codes := c.lookUp(ctx, named, func(txnrpc.Partition, Topic) bool { return true })
	for i, p := range partitions {
		if t, _ := c.cfg.Topic(p.topic); t.Internal || p.topic == protocol.OffsetsTopic || p.topic == protocol.TransactionsTopic {
			codes[i] = codeTopicDenied
		}
	}
	others := codeNotAttempted
	if len(codes) == 0 || slices.Max(codes) == 0 {
		others = codeInVersion(c.addFor(ctx, r.TransactionalID, producer{r.ProducerID, r.ProducerEpoch}, partitions, conn), r.Version, 2)
	}
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	for _, t := range r.Topics {
		topic := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
		for i, number := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: number, ErrorCode: cmp.Or(codes[i], others)})
		}
		resp.Topics, codes = append(resp.Topics, topic), codes[len(t.Partitions):]
	}
	return resp
}

// addFor adds existing partitions for a client.
func (c *Coordinator) addFor(ctx context.Context, id string, from producer, partitions []partition, conn Connection) int16 {
	slices.SortFunc(partitions, comparePartitions) // outside the lock: a request may repeat them at length
	partitions = slices.Compact(partitions)
	return c.submit(ctx, id, func(e *entry, _ int64) verdict { return e.add(from, partitions, conn.Number) }).code
}
