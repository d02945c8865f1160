package archive

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// This file stores the cluster's orders of erasures in a point, in an object of their own.

// ErasureList is a cluster's orders. It may have a million entries, so they are built only for an upload.
type ErasureList struct {
	// IDs are those of the orders. No order ever changes, so they tell one list from another.
	IDs    []uint64
	Orders func() []tags.ErasureOrder
}

func erasuresOf(state State) ErasureList {
	list := ErasureList{Orders: func() []tags.ErasureOrder { return state.Erasures }}
	for _, order := range state.Erasures {
		list.IDs = append(list.IDs, order.ID)
	}
	return list
}

// SetErasures uploads the orders, unless the root has them.
func (w *Writer) SetErasures(ctx context.Context, root *Root, list ErasureList) (err error) {
	if len(list.IDs) == 0 {
		root.Erasures = Ref{}
		root.ErasuresDigest = ""
		return nil
	}

	if digest := Digest(list.IDs); digest != root.ErasuresDigest || w.mustSeal(root.Erasures) {
		root.ErasuresDigest = digest
		root.Erasures, err = w.putDocument(ctx, "erasures", list.Orders())
	}
	return err
}

// NewestErasures returns the orders of the cluster's newest point. It passes over later points that are corrupt, as
// if they had never been written, and returns how many. It fails if the orders themselves cannot be read.
func (p Point) NewestErasures(ctx context.Context) (orders []tags.ErasureOrder, passed int, _ error) {
	entries, err := p.entriesToNewest(ctx)
	if err != nil {
		return nil, 0, err
	}

	newest := p
	for _, e := range slices.Backward(entries) {
		if e.number <= p.Number {
			break
		}

		later, err := p.loadWithRoot(ctx, e)
		if err == nil {
			newest = later
			break
		}
		if errors.Is(err, ErrKey) && !later.saysItHasErasures() {
			return nil, passed, nil
		}
		if !errors.Is(err, ErrCorrupt) {
			return nil, 0, err
		}
		passed++
	}

	root, err := newest.Root(ctx)
	if err == nil && root.Erasures.Object != "" {
		err = newest.document(ctx, root.Erasures, &orders)
	}
	return orders, passed, err
}

// loadWithRoot is load, and fails unless the point's root can be read too.
func (p Point) loadWithRoot(ctx context.Context, e pointEntry) (Point, error) {
	loaded, err := p.load(ctx, e)
	if err == nil {
		_, err = loaded.Root(ctx)
	}
	return loaded, err
}

// saysItHasErasures reports whether an encrypted point has orders, which it tells without its key.
func (p Point) saysItHasErasures() bool {
	var d pointDocument
	return decode(p.Content(), &d) != nil || d.HasErasures
}
