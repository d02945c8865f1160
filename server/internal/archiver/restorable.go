package archiver

import (
	"context"

	"github.com/millrace/millrace/internal/archive"
)

// Restorable is what the archive can bring back.
type Restorable struct {
	// Points are some of the PointCount, oldest first.
	Points     []archive.Point
	PointCount int
	Deleted    []archive.Deleted
}

// Restorable reads the store for up to so many points, and for the deleted topics. It needs an archive.
func (a *Archiver) Restorable(ctx context.Context, points int) (Restorable, error) {
	// Unlike load, read leaves the catalog as it is if ctx ends.
	newest, err := a.catalog.read(ctx)
	if err != nil {
		return Restorable{}, err
	}

	r := Restorable{Deleted: newest.root.Deleted}
	r.Points, r.PointCount, err = newest.Sample(ctx, points)
	return r, err
}
