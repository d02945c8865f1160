package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/admission"
)

// A topic whose compression.type is uncompressed, or a weaker codec than its producer's, makes
// batches larger than the requests for which memory was taken: a kilobyte can become a megabyte.
// What they grow by has a budget of its own, and is known only when the work is done.
//
// A batch keeps its new form while that budget has room to spare. Else it must not wait there and
// then: those that hold the budget may stand behind it in the order of its connection. It throws
// the new form away and makes it again when its turn has come, out of the last quarter of the
// budget, whose holders wait for nothing but their own outcome.

// keepsGrowth reports whether there is memory for a batch that has grown by so many bytes.
// If not, the item is left for proposeGrown.
func (item *produceItem) keepsGrowth(bytes int64) bool {
	if bytes <= 0 || item.postponed > 0 { // proposeGrown has taken it
		return true
	}
	if !item.of.node.memory.Recompression().TryReserve(bytes) {
		item.postponed = bytes
		return false
	}
	item.of.grown.Add(bytes)
	return true
}

// proposeGrown prepares a batch that was postponed, and queues it, as soon as there is memory.
func (p *producing) proposeGrown(ctx context.Context, item *produceItem) {
	left := p.timeLeft()
	if p.body.Acks == 0 { // its client has no time-out, and may be gone
		left = admission.MaxWait
	}
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	growth := p.node.memory.Recompression()
	if bytes, err := growth.Reserve(ctx, item.postponed); err != nil {
		item.failure = fail(kerr.RequestTimedOut, "no memory in time to recode the batch (millrace.request.memory.bytes)")
	} else {
		defer growth.Release(bytes)
		p.prepareItem(ctx, item)
	}
	if p.enqueue(ctx, item); item.proposal != nil {
		item.proposal = awaitReceipt(ctx, item.proposal)
	}
	item.frame = nil // the request may wait for long yet, and no budget counts this any more
}

// receipt stands for a proposal, without keeping its batch in memory as that does. The zero
// value is never done.
type receipt struct {
	done   <-chan struct{}
	result replication.Result
	err    error
}

// Done implements proposal.
func (r receipt) Done() <-chan struct{} { return r.done }

// Result implements proposal.
func (r receipt) Result() (replication.Result, error) { return r.result, r.err }

// awaitReceipt waits for the outcome of a proposal, which stays unknown if ctx ends first.
func awaitReceipt(ctx context.Context, p proposal) (r receipt) {
	select {
	case <-p.Done():
	case <-ctx.Done():
	}
	if closed(p.Done()) {
		r.done = p.Done()
		r.result, r.err = p.Result()
	}
	return r
}

// releaseGrowth is called when the request has ended.
func (p *producing) releaseGrowth() {
	if bytes := p.grown.Swap(0); bytes > 0 {
		p.node.memory.Recompression().Release(bytes)
	}
}
