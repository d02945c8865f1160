package erasure

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// CarryOut is Begin and then FollowLetters. It tells progress what is done once the orders are given, and then each
// time with the reason why it waits. After an error, Done says how far it has come.
func (p *Plan) CarryOut(ctx context.Context, progress func(done Done, waitsFor string)) error {
	if err := p.Begin(ctx); err != nil {
		return err
	}

	p.Done.LacksLateLetters = true
	progress(p.Done, "")

	err := p.FollowLetters(ctx, func(reason string) { progress(p.Done, reason) })
	p.Done.LacksLateLetters = err != nil
	return err
}

// finish tells the cluster that the erasure lacks no order.
func (p *Plan) finish(ctx context.Context) error {
	if len(p.request.Keys) == 0 {
		return nil
	}

	if _, err := p.eraser.call(ctx, tags.ErasureRequest{Finish: p.Done.Erasure}); err != nil {
		return fmt.Errorf("note that all orders are given: %w", err)
	}
	return nil
}

// identity returns tags.ErasureOrder.Request. It is zero unless the request has keys: any other would no longer find
// the records that are erased, and so could not finish an erasure that was stopped.
func (r Request) identity() (hash [16]byte) {
	if len(r.Keys) == 0 {
		return hash
	}

	sum := sha256.New()
	fmt.Fprintf(sum, "%q %q", slices.Sorted(slices.Values(r.Globs)), slices.Sorted(slices.Values(r.Keys)))
	return [16]byte(sum.Sum(nil))
}

// commandHolders returns the line for an erasure that may lack orders, or none.
func commandHolders(isUnfinished bool) []Holder {
	if !isUnfinished {
		return nil
	}

	const state = "has not finished, so some topics or late dead letters may lack an order; if it was stopped, run the same one again"
	return []Holder{{Name: "command", Progress: Pending, State: state}}
}
