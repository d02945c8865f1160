package produce

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// A batch that opens a transaction in a partition holds back its consumers until a marker arrives,
// and a coordinator sends markers only to the partitions that it has recorded. So before such a
// batch is proposed, its coordinator must say that the partition is in the transaction (KIP-890).
// The transaction may end while that response travels. The response therefore goes into the batch's
// guard, and the log decides at the append (docs/internals/transactions.md#data-partitions).

const (
	// abortableVersion is the first version of Produce whose clients know TRANSACTION_ABORTABLE.
	abortableVersion = 11
	// addVersion is the first version of Produce that adds its partitions to the transaction.
	addVersion = 12
)

// transactional reports whether the request comes from a transactional producer. No such producer
// has an empty id.
func (p *Request) transactional() bool {
	return p.body.TransactionID != nil && *p.body.TransactionID != ""
}

// verify rejects each valid transactional batch of the request, or fills in its guard. It holds no
// processor slot, and asks the coordinator at most once.
func (p *Request) verify(ctx context.Context) {
	var items []*produceItem
	for _, item := range p.items {
		if item.failure == nil && item.header.Attributes.Transactional() {
			items = append(items, item)
		}
	}
	if len(items) == 0 {
		return
	}
	if failure := p.checkTransactional(ctx, items); failure != nil {
		for _, item := range items {
			item.failure = failure
		}
		return
	}
	var opening []*produceItem
	for _, item := range items {
		item.guard.Transaction.SequenceFromZero = p.body.Version >= addVersion
		if records := item.partition.Log(); !records.InTransaction(item.header.ProducerID, item.header.ProducerEpoch) {
			item.guard.Term, item.guard.Transaction.AskedAt = item.term, records.LastIndex()
			opening = append(opening, item)
		}
	}
	if len(opening) > 0 {
		p.ask(ctx, opening)
	}
}

// checkTransactional returns why the request may not write its transactional batches, or nil. The
// codes are Kafka's.
func (p *Request) checkTransactional(ctx context.Context, items []*produceItem) *apierror.Error {
	if p.body.TransactionID == nil {
		return apierror.New(kerr.TransactionalIDAuthorizationFailed, "a transactional batch needs a request with a transactional id")
	}
	if n := len(*p.body.TransactionID); n == 0 || n > math.MaxInt16 { // no coordinator stores one, so it need not travel
		return apierror.New(kerr.InvalidRequest, "a transactional id must have 1 to 32,767 bytes")
	}
	first := &items[0].header
	for _, item := range items[1:] {
		if item.header.ProducerID != first.ProducerID || item.header.ProducerEpoch != first.ProducerEpoch {
			return apierror.New(kerr.InvalidProducerIDMapping, "the transactional batches of a request must have one producer id and epoch")
		}
	}
	return nil
}

// ask verifies the batches of one producer with its coordinator.
func (p *Request) ask(ctx context.Context, items []*produceItem) {
	question := txnrpc.VerifyRequest{
		TransactionalID: *p.body.TransactionID, ProducerID: items[0].header.ProducerID, Epoch: items[0].header.ProducerEpoch,
		Add: p.body.Version >= addVersion, Partitions: make([]txnrpc.Partition, len(items)),
	}
	for i, item := range items {
		question.Partitions[i] = txnrpc.Partition{Topic: item.topic.Name, TopicID: item.topic.ID, Number: item.number}
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeLeft())
	defer cancel()
	response := p.handler.coordinators.Verify(ctx, question)
	for i, item := range items {
		if item.failure = p.fromCoordinator(response.Codes[i]); item.failure == nil {
			item.guard.Transaction.Verified, item.guard.Transaction.Stamp = true, response.Stamp
		}
	}
}

// fromCoordinator translates a coordinator's code for the producer, and 0 to nil.
func (p *Request) fromCoordinator(code int16) *apierror.Error {
	switch err := kerr.TypedErrorForCode(code); {
	case err == nil:
		return nil
	case err == kerr.ProducerFenced, err == kerr.InvalidProducerEpoch:
		return apierror.New(kerr.InvalidProducerEpoch, "the transaction has timed out, or another producer has taken over the transactional id")
	case err == kerr.TransactionAbortable, err == kerr.InvalidTxnState:
		return p.notInTransaction()
	case err.Retriable, err == kerr.ConcurrentTransactions, err == kerr.OperationNotAttempted:
		// As in Kafka: every client retries after this code, and none refreshes its metadata.
		return apierror.New(kerr.NotEnoughReplicas, "the transaction coordinator could not verify the transaction: "+err.Message)
	default:
		return apierror.New(err, "the transaction coordinator rejected the partition: "+err.Description)
	}
}

// notInTransaction returns the error for a batch whose transaction has ended, or lacks the partition.
func (p *Request) notInTransaction() *apierror.Error {
	const message = "the partition is not in an open transaction of this producer; abort the transaction"
	if p.body.Version >= abortableVersion {
		return apierror.New(kerr.TransactionAbortable, message)
	}
	return apierror.New(kerr.InvalidTxnState, message)
}
