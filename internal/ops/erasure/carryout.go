package erasure

import (
	"context"
	"fmt"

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

// Finish tells the cluster that an erasure lacks no order. FollowLetters does so, and a user after it was stopped.
func (e *Eraser) Finish(ctx context.Context, number uint64) error {
	if _, err := e.call(ctx, tags.ErasureRequest{Finish: number}); err != nil {
		return fmt.Errorf("note that erasure %d has all its orders: %w", number, err)
	}
	return nil
}

// commandHolders returns the line for an erasure that may lack orders, or none.
func commandHolders(isUnfinished bool) []Holder {
	if !isUnfinished {
		return nil
	}

	const state = "has not finished, so some topics or late dead letters may lack an order; " +
		"if it was stopped, erase again, and then run millrace erase finish with this number"
	return []Holder{{Name: "command", Progress: Pending, State: state}}
}
