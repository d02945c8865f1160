package api

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/routing"
	"github.com/millrace/millrace/server/internal/topics"
	"github.com/millrace/millrace/server/internal/transactions"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// transactionHandlers serves the APIs of the transaction coordinator, which it connects to the
// partitions of __transaction_state.
type transactionHandlers struct {
	coordinator *transactions.Coordinator
	store       *coordinator.TopicStore
	producerIDs *producerIDs
	creator     *topics.Creator
	meta        *metadataClient
	router      *routing.Router
	offsets     *offsetsWatch
}

// newTransactionHandlers starts the coordinator, which leads no partition until run tells it to.
// nextConnection returns the number that the next client connection will get.
func newTransactionHandlers(d Deps, meta *metadataClient, creator *topics.Creator, rpc *txnrpc.Client, nextConnection func() uint64) *transactionHandlers {
	s := d.Configs.Static()
	store := coordinator.NewTopicStore(coordinatorCluster{meteredCluster{d.Cluster, d.Router}}, protocol.TransactionsTopic)
	h := &transactionHandlers{store: store, producerIDs: newProducerIDs(meta, d.Logger), creator: creator, meta: meta, router: d.Router}
	h.offsets = newOffsetsWatch(d.Stopping, h.hasCoordinator, d.Logger)
	h.coordinator = transactions.New(transactions.Config{
		Store: store,
		Partitions: func() int32 {
			if t, ok := topics.Transactions.Find(meta.View()); ok {
				return int32(len(t.Partitions))
			}
			return 0
		},
		Topic: func(name string) (transactions.Topic, bool) {
			t, ok := meta.View().TopicNamed(name)
			if !ok {
				return transactions.Topic{}, false
			}
			return transactions.Topic{ID: t.ID, Partitions: int32(len(t.Partitions)), Internal: t.Internal}, true
		},
		CaughtUp:           meta.CaughtUp,
		NewProducerID:      h.producerIDs.next,
		WriteMarkers:       rpc.WriteMarkers,
		NextConnection:     nextConnection,
		Logger:             d.Logger,
		Limits:             d.Configs.Limits,
		Clock:              d.Clock,
		ExpirationInterval: time.Duration(s.Number("transaction.remove.expired.transaction.cleanup.interval.ms")) * time.Millisecond,
	})
	return h
}

// run tells the coordinator which partitions of __transaction_state this broker leads, until ctx
// ends. It waits for the broker's own topic: one that a client created is about to be replaced.
func (h *transactionHandlers) run(ctx context.Context) {
	changed := make(chan struct{}, 1)
	defer h.meta.WatchMetadata(changed)()
	for {
		if _, ok := topics.Transactions.Find(h.meta.View()); ok {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	defer h.router.Watch(changed)()
	h.store.Follow(h.coordinator, changed, ctx.Done())
}

// verify is the coordinator's Verify. A group's coordinator calls it for each TxnOffsetCommit, which
// tells this broker that the producer has sent its offsets.
func (h *transactionHandlers) verify(ctx context.Context, r txnrpc.VerifyRequest) txnrpc.VerifyResponse {
	if len(r.Partitions) > 0 && r.Partitions[0].Topic == protocol.OffsetsTopic {
		h.offsets.forget(r.TransactionalID)
	}
	return h.coordinator.Verify(ctx, r)
}

// hasCoordinator reports whether FindCoordinator would name a running broker for a group.
func (h *transactionHandlers) hasCoordinator(group string) bool {
	topic, exists := topics.Offsets.Find(h.meta.View())
	if !exists {
		return false
	}

	leader, known := h.router.Leader(topic.ID, coordinator.PartitionFor(group, int32(len(topic.Partitions))))
	return known && leader.Node != replication.NoLeader && h.router.Serving(leader.Node)
}

// connection describes the client's connection to the transaction coordinator.
func (c *client) connection() transactions.Connection {
	return transactions.Connection{Number: c.number, Renew: c.Drain}
}
