package archiver

import (
	"context"

	"github.com/millrace/millrace/internal/archive"
)

// publish finishes the proposed point, if there is one, and returns the published root. While the
// store shows another writer the proposal stays, and that stops uploads, local trims and sweeps.
func (c *controller) publish(ctx context.Context) (*published, error) {
	base, err := c.catalog.load(ctx)
	at := c.view().Archive()
	if err != nil || len(at.Proposed) == 0 || at.Index != base.index {
		return base, err
	}
	point, err := archive.PointOf(c.store, base.Cluster, at.Point+1, at.Proposed)
	if err != nil {
		return nil, err
	}
	root, err := point.Root(ctx)
	if err == nil {
		err = point.Put(ctx)
	}
	if err == nil { // a copy of the cluster may be so far ahead that its sweep has freed the name
		err = base.Check(ctx)
	}
	if err == nil {
		err = c.change(ctx, c.publication(newPublished(point, root, at.Index)))
	}
	if err != nil {
		return nil, err
	}
	return c.catalog.load(ctx)
}
