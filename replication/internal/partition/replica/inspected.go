package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/segment"
)

// This file appends a batch on a condition about the records before it, in a topic that has no index of its keys.

// inspectBytes is how much of the log is read at a time.
const inspectBytes = 1 << 20

// AppendInspected appends a batch only after inspect has accepted all batches from an offset up to it, and returns
// once it is committed. It returns the error of inspect, or that of a proposal.
//
// A busy log would always have grown since the last inspection. So other proposals wait at the end, for about two commits.
func (p *Replica) AppendInspected(ctx context.Context, frame []byte, from segment.Offset, inspect func(frames []byte) error) error {
	role := p.Leadership()
	if !role.Ready {
		return ErrNotLeader
	}

	from, err := p.inspectFrom(from, inspect)
	if err != nil {
		return err
	}

	resume, err := p.pauseProposals(ctx)
	if err != nil {
		return err
	}
	defer resume()

	for {
		if from, err = p.inspectFrom(from, inspect); err != nil {
			return err
		}

		proposal := p.propose(ctx, slices.Clone(frame), Guard{Term: role.Term, Check: beginsAt(from)})
		select {
		case <-proposal.Done():
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrUnknownOutcome, ctx.Err())
		}

		// A void follows the batches that were under way, so those can be read now.
		_, err := proposal.Result()
		void, isVoid := errors.AsType[*VoidError](err)
		if !isVoid || void.Void.Code != segment.VoidRejected {
			return err
		}
	}
}

// inspectFrom passes the committed batches from an offset on to inspect, and returns where they end.
func (p *Replica) inspectFrom(from segment.Offset, inspect func(frames []byte) error) (segment.Offset, error) {
	l := p.Log()
	from = max(from, l.StartOffset())

	end := l.HighWatermark()
	for from < end {
		slice, err := l.Read(from, end, inspectBytes, true)
		if err != nil {
			return 0, err
		}

		frames, err := slice.Load()
		if err == nil {
			err = inspect(frames)
		}
		slice.Release()

		if err != nil {
			return 0, err
		}
		if slice.Next <= from {
			return 0, fmt.Errorf("the log has no batch at offset %d", from)
		}
		from = slice.Next
	}
	return end, nil
}

// beginsAt admits a batch only at one offset.
type beginsAt segment.Offset

// Admit implements AppendCheck.
func (want beginsAt) Admit(base segment.Offset) segment.VoidCode {
	if base != segment.Offset(want) {
		return segment.VoidRejected
	}
	return 0
}

// pauseProposals has Propose wait until resume is called.
func (p *Replica) pauseProposals(ctx context.Context) (resume func(), _ error) {
	resumed := make(chan struct{})
	for !p.resumed.CompareAndSwap(nil, &resumed) {
		p.awaitResumed(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}

	return func() {
		p.resumed.Store(nil)
		close(resumed)
	}, nil
}

// awaitResumed waits until a pause or ctx has ended. A batch that passes a pause does no harm, since beginsAt notices it.
func (p *Replica) awaitResumed(ctx context.Context) {
	resumed := p.resumed.Load()
	if resumed == nil {
		return
	}

	select {
	case <-*resumed:
	case <-ctx.Done():
	}
}
