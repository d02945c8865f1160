package erasure

import "context"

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
