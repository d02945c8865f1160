package produce

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

// If a topic's compression.type is uncompressed, or a weaker codec than the producer's, a batch
// grows beyond the memory that was reserved for its request: a kilobyte can become a megabyte. The
// growth has a budget of its own, and is known only after the recompression.
//
// A batch keeps its new form if that budget has room to spare. Otherwise it must not block at that
// point, because the holders of the budget may come after it in the order of its connection. It
// discards the new form and recompresses again when its turn comes. It then uses the last quarter
// of the budget, whose holders wait only for their own proposals.

// reserveGrowth reserves memory for a batch that has grown by that many bytes. If there is none, it
// returns false and leaves the item to proposeGrown.
func (item *produceItem) reserveGrowth(bytes int64) bool {
	if bytes <= 0 || item.postponed > 0 { // proposeGrown holds the memory
		return true
	}
	if !item.of.handler.recompression.TryReserve(bytes) {
		item.postponed = bytes
		return false
	}
	item.of.grown.Add(bytes)
	return true
}

// proposeGrown waits for memory, then prepares and proposes a batch that was postponed.
func (p *Request) proposeGrown(ctx context.Context, item *produceItem) {
	left := p.timeLeft()
	if p.body.Acks == 0 { // its client has no timeout, and may be gone
		left = admission.MaxWait
	}
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	growth := p.handler.recompression
	if bytes, err := growth.Reserve(ctx, item.postponed); err != nil {
		item.failure = apierror.New(kerr.RequestTimedOut, "no memory in time to recode the batch (millrace.request.memory.bytes)")
	} else {
		defer growth.Release(bytes)
		p.prepareItem(ctx, item)
	}
	if p.enqueue(ctx, item); item.proposal != nil {
		item.proposal = awaitResult(ctx, item.proposal)
	}
	item.frame = nil // the request may live much longer, and no budget covers the frame now
}

// proposalResult replaces a proposal, which would keep its batch in memory. The zero value is never
// done.
type proposalResult struct {
	done   <-chan struct{}
	result replication.Result
	err    error
}

// Done implements routing.Proposal.
func (r proposalResult) Done() <-chan struct{} { return r.done }

// Result implements routing.Proposal.
func (r proposalResult) Result() (replication.Result, error) { return r.result, r.err }

// awaitResult waits for the result of a proposal, which stays unknown if ctx ends first.
func awaitResult(ctx context.Context, p routing.Proposal) (r proposalResult) {
	select {
	case <-p.Done():
	case <-ctx.Done():
	}
	select {
	case <-p.Done():
		r.done = p.Done()
		r.result, r.err = p.Result()
	default:
	}
	return r
}

// releaseGrowth returns the request's share of the recompression budget.
func (p *Request) releaseGrowth() {
	if bytes := p.grown.Swap(0); bytes > 0 {
		p.handler.recompression.Release(bytes)
	}
}
