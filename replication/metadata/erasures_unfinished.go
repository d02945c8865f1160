package metadata

import "iter"

// UnfinishedErasure is one whose client may still have orders to give, or has stopped before it gave them.
//
//	u64 erasure | 16 request
type UnfinishedErasure struct {
	Erasure uint64
	// Request is a hash of what the user has asked for. A later erasure with the same one does what this one has not.
	Request [16]byte
}

const unfinishedErasureSize = 8 + 16

func codeUnfinishedErasure(c *coder, u *UnfinishedErasure) {
	code64(c, &u.Erasure)
	c.fixed(u.Request[:])
}

// BeginErasure is OrderErasure for the first order of an erasure, which is then unfinished.
//
//	as OrderErasure | 16 request
type BeginErasure struct {
	Order   OrderErasure
	Request [16]byte
}

func (*BeginErasure) number() number { return numberBeginErasure }

func (b *BeginErasure) fields(c *coder) {
	b.Order.fields(c)
	c.fixed(b.Request[:])
}

func (b *BeginErasure) apply(d *draft) Result {
	if d.erasures.knows(b.Order.ID) {
		return Result{}
	}
	if b.Order.Erasure != 0 {
		return reject(Malformed, "erasure %d has begun already", b.Order.Erasure)
	}

	if result := b.Order.apply(d); result.Code != OK {
		return result
	}

	d.erasures.addUnfinished(UnfinishedErasure{Erasure: d.erasures.lastNumber, Request: b.Request})
	return Result{}
}

// FinishErasures notes that some erasures lack no order.
//
//	erasures (u64 each)
type FinishErasures struct{ Erasures []uint64 }

func (*FinishErasures) number() number { return numberFinishErasures }

func (f *FinishErasures) fields(c *coder) { list(c, &f.Erasures, 8, code64[uint64]) }

func (f *FinishErasures) apply(d *draft) Result {
	for _, erasure := range f.Erasures {
		d.erasures.unfinished = tableRemove(d.erasures.unfinished, orderKey(erasure))
	}
	return Result{}
}

func (e *erasures) addUnfinished(u UnfinishedErasure) {
	e.unfinished = tablePut(e.unfinished, orderKey(u.Erasure), u)
}

// UnfinishedErasure returns the erasure with a number, if that is unfinished.
func (v *View) UnfinishedErasure(number uint64) (UnfinishedErasure, bool) {
	return tableGet(v.erasures.unfinished, orderKey(number))
}

// UnfinishedErasures yields all, oldest first.
func (v *View) UnfinishedErasures() iter.Seq[UnfinishedErasure] {
	return tableValues(v.erasures.unfinished)
}
