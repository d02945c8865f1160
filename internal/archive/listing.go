package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/archive/store"
)

// listing is the points of one cluster, oldest first.
type listing struct {
	Point
	list []pointEntry
}

type pointEntry struct{ number, size int64 }

// clustersOf lists the points of one cluster, or with "" of all. It fails if there is none.
func clustersOf(ctx context.Context, s store.Store, cluster string) ([]listing, error) {
	var all []listing
	example := "" // of what the location has
	err := s.ListPages(ctx, "", func(page []store.Entry) error {
		for _, e := range page {
			example = max(example, e.Name)
			id, isDir := strings.CutSuffix(e.Name, "/")
			if !isDir || cluster != "" && id != cluster {
				continue
			}

			p := Point{Cluster: id, store: s}
			list, err := p.entriesToNewest(ctx)
			if err != nil {
				return err
			}
			if len(list) > 0 {
				all = append(all, listing{p, list})
			}
		}
		return nil
	})

	switch {
	case err != nil:
		return nil, err
	case len(all) > 0:
		slices.SortFunc(all, func(a, b listing) int { return cmp.Compare(a.Cluster, b.Cluster) })
		return all, nil
	case example == "":
		return nil, fmt.Errorf("%s is empty or does not exist; name the URL that the backup was given", s)
	case cluster != "":
		return nil, fmt.Errorf("%s has no backup of cluster %q; millrace archive list shows the clusters", s, cluster)
	}
	return nil, fmt.Errorf("%s has %q, but no finished backup: it was interrupted, or was given a URL above or below this one", s, example)
}

// entries lists the cluster's points, oldest first. It holds 16 bytes for each.
func (p Point) entries(ctx context.Context) ([]pointEntry, error) {
	var all []pointEntry
	err := p.store.ListPages(ctx, p.Cluster+"/points/", func(page []store.Entry) error {
		for _, e := range page {
			number, err := strconv.ParseInt(e.Name, 10, 64)
			if err == nil && number > 0 {
				all = append(all, pointEntry{number, e.Size})
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	slices.SortFunc(all, func(a, b pointEntry) int { return cmp.Compare(a.number, b.number) })
	return all, nil
}

// entriesToNewest is entries for a caller that takes the last for the newest. A stale or truncated
// listing would make that go back in time without a word, so it also asks for the next point by name.
func (p Point) entriesToNewest(ctx context.Context) ([]pointEntry, error) {
	all, err := p.entries(ctx)
	if err != nil {
		return nil, err
	}

	next := lastNumber(all) + 1
	exists, err := store.Exists(ctx, p.store, p.nameOf(next))
	if err != nil {
		return nil, err
	}
	if !exists {
		return all, nil
	}

	// The brokers may just have written it.
	all, err = p.entries(ctx)
	if err != nil {
		return nil, err
	}
	if lastNumber(all) < next {
		return nil, fmt.Errorf("the listing of %s/%s/points lacks point %d, which the store has; "+
			"try again, and check any proxy or cache before the store", p.store, p.Cluster, next)
	}
	return all, nil
}

func lastNumber(entries []pointEntry) int64 {
	if len(entries) == 0 {
		return 0
	}
	return entries[len(entries)-1].number
}

// Span sums up the points of one cluster.
type Span struct {
	Oldest, Newest Point
	// Earlier counts the points before the newest.
	Earlier int
}

func (c listing) span(ctx context.Context) (Span, error) {
	last := len(c.list) - 1
	newest, err := c.load(ctx, c.list[last])
	if err != nil {
		return Span{}, err
	}

	for i, e := range c.list[:last] {
		oldest, err := c.load(ctx, e)
		if errors.Is(err, ErrCorrupt) {
			// A sweep may just have deleted it.
			continue
		}
		return Span{Oldest: oldest, Newest: newest, Earlier: last - i}, err
	}
	return Span{Oldest: newest, Newest: newest}, nil
}
