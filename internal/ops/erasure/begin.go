package erasure

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/timeutil"
)

// This file carries out a plan.

// Done is what an erasure has changed so far.
type Done struct {
	// Erasure is its number, or 0 while it has no order.
	Erasure uint64
	// Canceled counts scheduled records, and Tombstones the keys that have got one.
	Canceled, Tombstones int
	// Unordered are the topics that still lack an order.
	Unordered []string
	// Uncertain names a change that was sent without an answer, such as "a tombstone", or is empty.
	Uncertain string
	// LacksLateLetters says that CarryOut has given the orders, and has not covered the letters since the search.
	LacksLateLetters bool
}

// Begin cancels the scheduled records, writes the tombstones, and gives the orders. After an error, Done says how far
// it has come, and a new plan for the same request finds what is left.
func (p *Plan) Begin(ctx context.Context) error {
	p.Done.Unordered = namesOf(p.where(isTouched))

	steps := []func(context.Context) error{
		// The user may have taken a while to answer, so what can still refuse the plan is asked again.
		p.checkProjections,
		p.catchUp,
		p.settleSchedules,
		p.catchUp,
		p.chooseWholeIDs,
		p.checkChosen,
		// The tombstones precede the orders, so that no older value is ever a key's last.
		p.writeTombstones,
		p.findTombstones,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}

	touched := p.where(isTouched)
	return p.give(ctx, slices.Concat(keyOrders(touched), offsetOrders(touched), deferredOrders(touched)))
}

// catchUp reads what the selected topics have gained. It chooses the scheduled records that were delivered meanwhile,
// and fails if a key that is to get a tombstone has a later value.
func (p *Plan) catchUp(ctx context.Context) error {
	topics := p.where(func(t *topic) bool {
		s := p.schedules[t.Name]
		return t.countTombstones() > 0 || s != nil && len(s.deliveries) > 0
	})

	var changed error
	err := p.read(ctx, topics, sinceEnd, func(t *topic, r *kgo.Record) error {
		s := p.schedules[t.Name]
		isDelivery := s != nil && s.isCopy(r)

		switch {
		case t.isTable() && (isDelivery || t.erasesKeyOf(r)):
			changed = changedIn(t.Name)
		case isDelivery:
			t.chooseRecord(r)
		}
		return nil
	})
	return errors.Join(err, changed)
}

// settleSchedules returns once no chosen record can be delivered any more, and no chosen claim is needed.
func (p *Plan) settleSchedules(ctx context.Context) error {
	deadline := time.Now().Add(p.eraser.Timeout)
	for {
		// A record that was claimed meanwhile is in a new claim, and one that repeats has a new version too.
		err := p.read(ctx, p.scheduleTopics(), sinceLastReading, func(t *topic, r *kgo.Record) error {
			return p.scheduleOf(t).take(r, matchNothing)
		})
		if err != nil {
			return err
		}

		unsettled := p.where(func(t *topic) bool {
			s := p.scheduleOf(t)
			return s != nil && len(s.pending)+len(s.openClaims) > 0
		})
		if len(unsettled) == 0 {
			return nil
		}

		canceledBefore := p.Done.Canceled
		for _, t := range unsettled {
			if err := p.cancel(ctx, p.scheduleOf(t)); err != nil {
				return err
			}
		}

		switch {
		case p.Done.Canceled > canceledBefore:
			deadline = time.Now().Add(p.eraser.Timeout)
		case time.Now().After(deadline):
			return fmt.Errorf("%s has not finished a delivery, whose batch has other records too: %w", unsettled[0].Name, context.DeadlineExceeded)
		case !timeutil.Sleep(ctx, pause):
			return context.Cause(ctx)
		}
	}
}

// cancel cancels the chosen records of a schedule that are still as they were read.
func (p *Plan) cancel(ctx context.Context, s *scheduleState) error {
	var tombstones []conditional
	for id, version := range s.pending {
		tombstones = append(tombstones, conditional{&kgo.Record{Key: []byte(id)}, version})
	}

	written, err := p.appendAll(ctx, s.topic, tombstones, "a cancellation")
	p.Done.Canceled += written

	if err != nil && !errors.As(err, new(*keyed.ConflictError)) {
		return fmt.Errorf("cancel a record of %s: %w", s.Name, err)
	}
	return nil
}

// give rolls the partitions of some orders, and then gives the orders.
func (p *Plan) give(ctx context.Context, orders []*order) error {
	p.noteUnordered(orders)

	rolls := rollsFor(orders)
	terms, err := p.eraser.roll(ctx, rolls)
	if err != nil {
		return fmt.Errorf("close the segments: %w", err)
	}

	// The orders take a moment, and an interruption between two would leave the erasure in part.
	ctx = context.WithoutCancel(ctx)
	for i, o := range orders {
		o.Erasure = p.Done.Erasure
		o.setTerms(terms)
		o.Unfinished = o.Erasure == 0

		answer, err := p.eraser.call(ctx, tags.ErasureRequest{Order: &o.ErasureOrder})
		if err != nil && mayPass(err) {
			p.Done.Uncertain = "an order"
		}
		if err != nil {
			return fmt.Errorf("give the order: %w", err)
		}

		o.markGiven()
		p.Done.Erasure = answer.Erasure
		p.noteUnordered(orders[i+1:])
	}

	for partition := range rolls {
		p.ordered[partition] = true
	}
	return nil
}

func (p *Plan) noteUnordered(orders []*order) {
	var names []string
	for _, o := range orders {
		names = append(names, namesOf(o.topics)...)
	}

	slices.Sort(names)
	p.Done.Unordered = slices.Compact(names)
}

// FollowLetters covers the dead letters and retries that were written after the plan. A queue or a consumer can make
// one for as long as a leader has the record, so it first waits for the leaders, and tells waiting why.
func (p *Plan) FollowLetters(ctx context.Context, waiting func(reason string)) error {
	for {
		if err := p.awaitLeaders(ctx, waiting); err != nil {
			return err
		}

		// A dead-letter topic may be created with its first letter.
		if err := p.listTopics(ctx); err != nil {
			return err
		}
		if err := p.readLetters(ctx); err != nil {
			return err
		}

		orders := offsetOrders(p.where(isTouched))
		if len(orders) == 0 {
			return p.eraser.Finish(ctx, p.Done.Erasure)
		}

		p.noteUnordered(orders)
		if err := p.give(ctx, orders); err != nil {
			return err
		}
	}
}

// awaitLeaders returns once the leader of each ordered partition has carried out the erasure.
func (p *Plan) awaitLeaders(ctx context.Context, waiting func(reason string)) error {
	return p.eraser.AwaitLeaders(ctx, p.Done.Erasure, slices.Collect(maps.Keys(p.ordered)), waiting)
}

// AwaitLeaders returns once the leaders of some partitions have carried out an erasure, and meanwhile tells waiting why not.
func (e *Eraser) AwaitLeaders(ctx context.Context, number uint64, partitions []ops.Partition, waiting func(reason string)) error {
	for wait := pause; ; wait = min(2*wait, longestPause) {
		var byLeader map[int32][]ops.Partition
		err := e.retry(ctx, func(ctx context.Context) (err error) {
			byLeader, err = e.leadersOf(ctx, partitions)
			return err
		})
		if err != nil {
			return err
		}

		status, err := e.brokersStatus(ctx, tags.ErasureRequest{Status: number, OnlyReadable: true})
		if err != nil {
			return err
		}

		reason := status.whyNotClean(byLeader)
		if reason == "" {
			return nil
		}

		waiting(reason)
		if !timeutil.Sleep(ctx, wait) {
			return context.Cause(ctx)
		}
	}
}
