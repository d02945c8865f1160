package metadata

// An erasure is unfinished while its client may still have orders to give, or has stopped before it gave them.

// BeginErasure is OrderErasure for the first order of an erasure, which is then unfinished.
//
//	as OrderErasure
type BeginErasure struct{ Order OrderErasure }

func (*BeginErasure) number() number { return numberBeginErasure }

func (b *BeginErasure) fields(c *coder) { b.Order.fields(c) }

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

	d.erasures.addUnfinished(d.erasures.lastNumber)
	return Result{}
}

// FinishErasure notes that an erasure lacks no order.
//
//	u64 erasure
type FinishErasure struct{ Erasure uint64 }

func (*FinishErasure) number() number { return numberFinishErasure }

func (f *FinishErasure) fields(c *coder) { code64(c, &f.Erasure) }

func (f *FinishErasure) apply(d *draft) Result {
	if f.Erasure > d.erasures.lastNumber {
		return reject(Malformed, "there is no erasure %d", f.Erasure)
	}

	d.erasures.unfinished = tableRemove(d.erasures.unfinished, orderKey(f.Erasure))
	return Result{}
}

func (e *erasures) addUnfinished(number uint64) {
	e.unfinished = tablePut(e.unfinished, orderKey(number), number)
}

// IsErasureUnfinished reports whether the erasure with a number may lack orders.
func (v *View) IsErasureUnfinished(number uint64) bool {
	_, isUnfinished := tableGet(v.erasures.unfinished, orderKey(number))
	return isUnfinished
}
