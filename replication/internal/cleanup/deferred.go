package cleanup

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// This file releases the deferred orders, which remove an erasure's tombstones. Those wait for consumers by the rules
// of all other tombstones. Every node checks, since a second release changes nothing.

// deferral is a deferred order with its times, by the current settings of its topic.
type deferral struct {
	order *metadata.OrderErasure
	// From due on, only a reader can keep the tombstones. From deadline on, nobody can.
	due, deadline time.Time
}

// deferrals returns those of a view's deferred orders.
func (p *Policies) deferrals(view *metadata.View) (all []deferral) {
	for order := range view.DeferredOrders() {
		ordered := time.UnixMilli(order.Time)
		d := deferral{order: order, due: ordered, deadline: ordered}

		// A deleted topic has no consumers.
		if topic, exists := view.Topic(order.Topics[0].ID); exists && !planted.TombstonesErasedEarly {
			wait := p.of(view, topic).Tombstones
			d.due = ordered.Add(wait.Age)
			d.deadline = ordered.Add(max(wait.Age, wait.ReaderWait))
		}
		all = append(all, d)
	}
	return all
}

// expiries returns where the tombstones are.
func (d deferral) expiries() (all []Expiry) {
	topic := d.order.Topics[0]
	for _, p := range topic.Partitions {
		e := Expiry{ID: transport.GroupID{Topic: topic.ID, Partition: p.Partition}, End: p.End, Deadline: d.deadline}
		if len(p.Offsets) > 0 {
			e.Start = p.Offsets[0]
		}
		all = append(all, e)
	}
	return all
}

// isNeeded reports whether a reader may still need a tombstone of an order that is due. finished has for each
// partition the offset below which none does.
func (d deferral) isNeeded(now time.Time, finished map[transport.GroupID]segment.Offset) bool {
	isUnread := func(e Expiry) bool { return finished[e.ID] < e.End }
	return now.Before(d.deadline) && slices.ContainsFunc(d.expiries(), isUnread)
}

// dueDeferrals returns the deferrals that were due at a time.
func (r *Retention) dueDeferrals(ctx context.Context, now time.Time) []deferral {
	policies := r.config.Policies
	findDue := func() []deferral {
		return slices.DeleteFunc(policies.deferrals(policies.meta.View()), func(d deferral) bool { return now.Before(d.due) })
	}

	// A retention may have been raised since this node's view.
	if len(findDue()) == 0 || !policies.confirm(ctx) {
		return nil
	}
	return findDue()
}

// release makes a deferred order an ordinary one. After a failure, the next check tries again.
func (r *Retention) release(ctx context.Context, d deferral) {
	limited, cancel := context.WithTimeout(ctx, timing.MajorityCall)
	defer cancel()

	_, _, err := r.config.Policies.meta.Change(limited, &metadata.ReleaseErasure{ID: d.order.ID})
	if err != nil && ctx.Err() == nil {
		r.config.Logger.Warn("could not order the removal of an erasure's tombstones", "erasure", d.order.Erasure, "err", err)
	}
}

// mergeExpiries returns one expiry for each partition, which spans all of that partition.
func mergeExpiries(expiries []Expiry) (merged []Expiry) {
	places := map[transport.GroupID]int{}
	for _, e := range expiries {
		at, isKnown := places[e.ID]
		if !isKnown {
			places[e.ID] = len(merged)
			merged = append(merged, e)
			continue
		}

		known := &merged[at]
		known.Start = min(known.Start, e.Start)
		known.End = max(known.End, e.End)
		if e.Deadline.Before(known.Deadline) {
			known.Deadline = e.Deadline
		}
	}
	return merged
}
