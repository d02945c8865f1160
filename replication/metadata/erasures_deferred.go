package metadata

import (
	"encoding/binary"
	"iter"
)

// An erasure's tombstones have the erased keys, and consumers need time to read them. So their order is deferred: it
// waits beside the list, and joins the list's end when it is released. Only the list says what is to be removed now.

// DeferErasure stores an order for the tombstones in one topic. Its erasure must have ordered the records before them.
// Snapshots have each deferred order.
//
//	as OrderErasure
type DeferErasure struct{ Order OrderErasure }

func (*DeferErasure) number() number { return numberDeferErasure }

func (e *DeferErasure) fields(c *coder) { e.Order.fields(c) }

func (e *DeferErasure) apply(d *draft) Result {
	order := e.Order
	if d.erasures.knows(order.ID) {
		return Result{}
	}

	if refusal := order.check(&d.View); refusal.Code != OK {
		return refusal
	}
	if order.Erasure == 0 || len(order.Topics) != 1 {
		return reject(Malformed, "a deferred order adds to an erasure, and has one topic")
	}

	d.erasures.addDeferred(&order)
	return Result{}
}

// ReleaseErasure moves a deferred order to the end of the list. It does nothing if no such order is deferred.
// The order keeps its time, so that no restore leaves out a tombstone and takes the values before it.
//
//	u64 id
type ReleaseErasure struct{ ID uint64 }

func (*ReleaseErasure) number() number { return numberReleaseErasure }

func (r *ReleaseErasure) fields(c *coder) { code64(c, &r.ID) }

func (r *ReleaseErasure) apply(d *draft) Result {
	deferred, isDeferred := tableGet(d.erasures.deferred, orderKey(r.ID))
	if !isDeferred {
		return Result{}
	}

	d.erasures.deferred = tableRemove(d.erasures.deferred, orderKey(r.ID))
	d.erasures.entries -= deferred.entries()
	d.erasures.add(deferred)
	return Result{}
}

func (e *erasures) addDeferred(o *OrderErasure) {
	e.deferred = tablePut(e.deferred, orderKey(o.ID), o)
	e.entries += o.entries()
}

// knows reports whether an order is in the list, or deferred.
func (e *erasures) knows(id uint64) bool {
	_, isListed := tableGet(e.byID, orderKey(id))
	_, isDeferred := tableGet(e.deferred, orderKey(id))
	return isListed || isDeferred
}

func orderKey(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

// DeferredOrders yields the orders that have yet to be released. Each has one topic.
func (v *View) DeferredOrders() iter.Seq[*OrderErasure] { return tableValues(v.erasures.deferred) }
