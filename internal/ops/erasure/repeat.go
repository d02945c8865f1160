package erasure

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// This file gives the orders of a mirror's source anew, for its copies.

// Repeat gives orders for copies, as one erasure. It chooses their ids and terms, and appends nothing to a log. The
// topics need their names, and the ends must have been read before the call.
func (e *Eraser) Repeat(ctx context.Context, orders []tags.ErasureOrder) error {
	if len(orders) == 0 {
		return nil
	}

	rolls := map[ops.Partition]tags.ErasureRoll{}
	names := map[[16]byte]string{}
	for _, o := range orders {
		for _, t := range o.Topics {
			names[t.ID] = t.Name
			for _, p := range t.Partitions {
				rolls[ops.Partition{Topic: t.Name, Index: p.Partition}] = tags.ErasureRoll{Topic: t.ID, Partition: p.Partition}
			}
		}
	}

	if err := e.CheckCopies(ctx, names); err != nil {
		return err
	}
	terms, err := e.roll(ctx, rolls)
	if err != nil {
		return fmt.Errorf("close the segments: %w", err)
	}

	var number uint64
	for _, o := range orders {
		o.ID = newOrder(nil).ID
		o.Erasure = number
		o.Topics = withTerms(o.Topics, terms)

		answer, err := e.call(ctx, tags.ErasureRequest{Order: &o})
		if err != nil {
			return fmt.Errorf("give the order: %w", err)
		}
		number = answer.Erasure
	}
	return nil
}

// CheckCopies fails unless the cluster would take orders for some topics, and all of them are still copies. In a
// promoted one, producers may have written below an end that was read earlier. names are by the topics' ids.
func (e *Eraser) CheckCopies(ctx context.Context, names map[[16]byte]string) error {
	var call tags.ErasureRequest
	for id := range names {
		call.Check = append(call.Check, id)
	}

	answer, err := e.call(ctx, call)
	if err != nil {
		return err
	}
	for id, name := range names {
		if !slices.Contains(answer.Copies, id) {
			return refuse("erase its records there by hand", "%s was promoted meanwhile", name)
		}
	}
	return nil
}

// withTerms returns a copy of an order's topics, with the terms in which their partitions were rolled.
func withTerms(topics []tags.ErasureTopic, terms map[ops.Partition]int32) (all []tags.ErasureTopic) {
	for _, t := range topics {
		partitions := slices.Clone(t.Partitions)
		for i, p := range partitions {
			partitions[i].Term = terms[ops.Partition{Topic: t.Name, Index: p.Partition}]
		}
		all = append(all, tags.ErasureTopic{ID: t.ID, Partitions: partitions})
	}
	return all
}
