package archiver

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
)

// This file decides how far an order to erase records has come in the archive. Nothing in it does I/O.
//
// No upload has the records of an order that its broker knows. What was uploaded before goes in four steps:
//
//  1. A round notices the order, and looks for its records in the packs.
//  2. The leaders replace the chunks that have some. All partitions that need such a pack get chunks instead.
//  3. The first point without those objects is the order's clean point.
//  4. A sweep deletes the points before that one, and the objects of all rounds up to it that it does not need.

// unnoticed returns the orders that no round has taken up. After a recovery of the metadata the list may lack
// the last one that was, and all are taken up again.
func unnoticed(progress archive.ErasureProgress, view *metadata.View) (orders []*metadata.OrderErasure) {
	for order := range view.Orders() {
		orders = append(orders, order)
		if order.ID == progress.Noticed {
			orders = nil
		}
	}
	return orders
}

// withNoticed returns the progress after a round has taken up some orders, of which there is at least one.
func withNoticed(progress archive.ErasureProgress, orders []*metadata.OrderErasure, packRound int64) archive.ErasureProgress {
	next := archive.ErasureProgress{Noticed: orders[len(orders)-1].ID}

	isNew := map[uint64]bool{}
	for _, order := range orders {
		isNew[order.ID] = true
	}
	next.Open = slices.DeleteFunc(slices.Clone(progress.Open), func(o archive.OpenOrder) bool { return isNew[o.ID] })

	for _, order := range orders {
		next.Open = append(next.Open, archive.OpenOrder{ID: order.ID, PackRound: packRound})
	}
	return next
}

// packsToDrop returns the round of the newest pack that may have erased records, or 0.
func packsToDrop(progress archive.ErasureProgress) (round int64) {
	for _, open := range progress.Open {
		round = max(round, open.PackRound)
	}
	return round
}

// hasNoChunks reports whether neither an entry nor its unfinished copy has a chunk.
func hasNoChunks(e archive.Partition) bool { return len(e.Pages) == 0 && e.Copy == nil }

// passOrders returns the orders of an entry's pass, from those that it has yet to carry out. A pass that has
// begun takes no new ones, or a steady flow of orders would keep it from ending.
func passOrders(e archive.Partition, left []*metadata.OrderErasure) []*metadata.OrderErasure {
	last := slices.IndexFunc(left, func(o *metadata.OrderErasure) bool { return o.ID == e.Erasing.Last })
	if last < 0 {
		return left
	}
	return left[:last+1]
}

// chunksMayHave reports whether a partition's chunks may have an order's records.
func (p *published) chunksMayHave(order *metadata.OrderErasure, id replication.GroupID, view *metadata.View) bool {
	e := p.entry(id)
	return !hasNoChunks(e) && slices.Contains(view.OrdersAfter(e.Erased, id.Topic, id.Partition), order)
}

// whyNotClean returns why a root may have the records of an order that was noticed, or "".
func (p *published) whyNotClean(open archive.OpenOrder, view *metadata.View) string {
	if len(p.root.Packs) > 0 && p.root.Packs[0].Round() <= open.PackRound {
		return "packs with the records are being replaced"
	}

	order, isListed := view.Order(open.ID)
	if !isListed {
		// The metadata was recovered without it.
		return ""
	}

	for _, t := range order.Topics {
		for _, part := range t.Partitions {
			if p.chunksMayHave(order, replication.GroupID{Topic: t.ID, Partition: part.Partition}, view) {
				return fmt.Sprintf("the chunks of %s/%d are being rewritten", t.Name, part.Partition)
			}
		}
	}
	return ""
}

// orderFacts is what the controller knows after the uploads of a round.
type orderFacts struct {
	view *metadata.View
	// point and at are the number and the time of the new point.
	point int64
	at    time.Time
	// keptFrom is archive.Findings.KeptFrom of the controller's last sweep.
	keptFrom int64
}

// openOrders returns the orders that stay open in an unpublished root.
func openOrders(next *published, f orderFacts) (all []archive.OpenOrder) {
	for _, open := range next.root.Erasure.Open {
		switch {
		case open.CleanPoint > 0 && f.keptFrom >= open.CleanPoint:
			// Only a sweep proves that the earlier objects are gone, and not the time.
			continue
		case open.CleanPoint == 0 && next.whyNotClean(open, f.view) == "":
			open = archive.OpenOrder{ID: open.ID, CleanPoint: f.point, CleanTime: f.at.UTC()}
		}
		all = append(all, open)
	}
	return all
}

// erasureState is what a root says about all orders of one erasure.
type erasureState struct {
	// pending says why the root may have their records, or is "".
	pending string
	// cleanTime is the time of the first point without them, for as long as earlier ones are in the store.
	cleanTime time.Time
}

// stateOfErasure returns how far a published root has come with the erasure of a number.
func (p *published) stateOfErasure(number uint64, view *metadata.View) (state erasureState) {
	const waitsForPoint = "it waits for the next point"

	isOwn := func(o *metadata.OrderErasure) bool { return o.Erasure == number }
	if slices.ContainsFunc(unnoticed(p.root.Erasure, view), isOwn) {
		return erasureState{pending: waitsForPoint}
	}

	own := map[uint64]bool{}
	for order := range view.Orders() {
		if isOwn(order) {
			own[order.ID] = true
		}
	}

	for _, open := range p.root.Erasure.Open {
		if !own[open.ID] {
			continue
		}
		if open.CleanPoint == 0 {
			return erasureState{pending: cmp.Or(p.whyNotClean(open, view), waitsForPoint)}
		}
		state.cleanTime = later(state.cleanTime, open.CleanTime)
	}
	return state
}
