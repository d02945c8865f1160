package archive

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/archive/store"
)

// pointsPerPage is how many points a History holds at a time.
const pointsPerPage = 256

// History is the points of one cluster, as one listing has shown them.
type History struct {
	Span
	listed listing
}

// Histories returns the history of each cluster. It reads two points of each, however many there are.
func Histories(ctx context.Context, s store.Store) ([]History, error) {
	clusters, err := clustersOf(ctx, s, "")
	if err != nil {
		return nil, err
	}

	var all []History
	for _, c := range clusters {
		span, err := c.span(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, History{Span: span, listed: c})
	}
	return all, nil
}

// EarlierPages visits the points before the newest, oldest first and a page at a time. It leaves out
// corrupt ones, since a sweep may just have deleted those.
func (h History) EarlierPages(ctx context.Context, visit func([]Point) error) error {
	earlier := h.listed.list[:len(h.listed.list)-1]
	for entries := range slices.Chunk(earlier, pointsPerPage) {
		page, err := h.loadPage(ctx, entries)
		if err != nil {
			return err
		}
		if err := visit(page); err != nil {
			return err
		}
	}
	return nil
}

// loadPage reads some listed points at once, and leaves out the corrupt ones.
func (h History) loadPage(ctx context.Context, entries []pointEntry) ([]Point, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(2 * parallelReads)

	page := make([]Point, len(entries))
	for i, e := range entries {
		group.Go(func() error {
			p, err := h.listed.load(ctx, e)
			if errors.Is(err, ErrCorrupt) {
				return nil
			}
			page[i] = p
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(page, func(p Point) bool { return p.Time.IsZero() }), nil
}

// Sample returns some points of the same cluster, oldest first, and how many there are. They are
// evenly spaced, from the oldest to the newest. most is at least 2.
func (p Point) Sample(ctx context.Context, most int) (points []Point, total int, err error) {
	all, err := p.entriesToNewest(ctx)
	if err != nil {
		return nil, 0, err
	}

	chosen := all
	if len(all) > most {
		chosen = make([]pointEntry, most)
		for i := range chosen {
			chosen[i] = all[i*(len(all)-1)/(most-1)]
		}
	}

	points, err = History{listed: listing{Point: p}}.loadPage(ctx, chosen)
	return points, len(all), err
}
