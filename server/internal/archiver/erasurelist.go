package archiver

import (
	"context"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// saveErasures uploads the cluster's orders, by which a restore filters this point and all earlier ones.
func (r *round) saveErasures(ctx context.Context) error {
	view := r.controller.view()

	list := archive.ErasureList{Orders: func() []tags.ErasureOrder { return wholeOrders(view) }}
	for order := range view.Orders() {
		list.IDs = append(list.IDs, order.ID)
	}
	return r.writer.SetErasures(ctx, &r.next.root, list)
}

// wholeOrders also has the orders of topics that are not archived, since those may be copies of archived ones.
func wholeOrders(view *metadata.View) (all []tags.ErasureOrder) {
	for order := range view.Orders() {
		whole, _ := order.Whole(func(metadata.ErasedTopic) bool { return true })
		all = append(all, whole)
	}
	return all
}
