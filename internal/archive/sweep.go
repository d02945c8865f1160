package archive

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/segment/planted"
)

// Loss is an object that a point needs, and that is missing or corrupt.
type Loss struct {
	// TopicID is empty for a pack, the root, the state and the offsets.
	TopicID   string
	Partition int32
	Extent
	Err error
}

// walk visits the objects that a point refers to, one at a time. Err is set for a corrupt root or page.
func (p Point) walk(ctx context.Context, visit func(Loss)) error {
	root, err := p.Root(ctx)
	if errors.Is(err, ErrCorrupt) {
		visit(Loss{Extent: Extent{Ref: p.root}, Err: err})
		return nil
	} else if err != nil {
		return err
	}
	for _, ref := range append(root.Packs, p.root, root.State, root.Offsets, root.Schemas) {
		if ref.Object != "" {
			visit(Loss{Extent: Extent{Ref: ref}})
		}
	}
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelReads)
	root.Topics = append(root.Topics, make([]Name, len(root.Partitions)-len(root.Topics))...) // a backup has none
	for i, t := range root.Topics {
		for index, l := range root.Partitions[i] {
			if l.Copy != nil {
				l.Pages = slices.Concat(l.Pages, l.Copy.Pages)
			}
			for _, page := range l.Pages {
				group.Go(func() error {
					chunks, err := p.Children(ctx, page)
					if err != nil && !errors.Is(err, ErrCorrupt) {
						return err
					}
					mu.Lock()
					defer mu.Unlock()
					visit(Loss{t.ID, int32(index), page, err})
					for _, chunk := range chunks {
						visit(Loss{t.ID, int32(index), chunk, nil})
					}
					return nil
				})
			}
		}
	}
	return group.Wait()
}

// Sweep returns what this point, the cluster's newest, has lost. It also deletes what no restore to
// a time from cutoff on needs.
//
// A point refers only to objects of its predecessor and of its own round. So what the oldest kept
// point does not need of the rounds up to its own, no later point needs either.
func (p Point) Sweep(ctx context.Context, cutoff time.Time) (lost []Loss, err error) {
	entries, err := p.store.List(ctx, p.Cluster+"/data/")
	if err != nil {
		return nil, err
	}
	sizes := make(map[string]int64, len(entries))
	for _, e := range entries {
		sizes[e.Name] = e.Size
	}
	err = p.walk(ctx, func(l Loss) {
		if size, listed := sizes[l.Object]; !listed {
			l.Err = p.about(l.Ref, store.ErrNotFound)
		} else if size < l.Position+l.Size {
			l.Err = p.about(l.Ref, store.ErrShort)
		}
		if l.Err != nil {
			lost = append(lost, l)
		}
	})
	if err = errors.Join(err, p.Check(ctx)); err != nil {
		return nil, err
	}
	kept, older, err := p.oldestKept(ctx, cutoff)
	if err != nil || kept.Number == 0 {
		return lost, err
	}
	var corrupt error // a page whose chunks are unknown, and must not pass for garbage
	err = kept.walk(ctx, func(l Loss) {
		if delete(sizes, l.Object); l.Err != nil {
			corrupt = l.Err
		}
	})
	for err = errors.Join(err, corrupt); err == nil && len(older) > 0; older = older[1:] {
		err = p.store.Delete(ctx, Point{Cluster: p.Cluster, Number: older[0]}.name())
	}
	if err != nil {
		return lost, err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelReads)
	for name := range sizes {
		if r := (Ref{Object: name}); objectName.MatchString(name) && (r.Round() <= kept.Number || planted.SweepNewer) && ctx.Err() == nil {
			group.Go(func() error { return p.store.Delete(ctx, p.path(r)) })
		}
	}
	return lost, group.Wait()
}

// oldestKept returns the newest point before cutoff, and the numbers of those before it. It goes
// from the oldest on, so that one point with a wrong time cannot take earlier ones with it.
func (p Point) oldestKept(ctx context.Context, cutoff time.Time) (kept Point, older []int64, err error) {
	entries, err := p.entries(ctx)
	var passed []int64
	for _, e := range entries {
		next, err := p.load(ctx, e)
		switch {
		case errors.Is(err, ErrCorrupt):
		case err != nil, e.number > p.Number, !next.Time.Before(cutoff):
			return kept, older, err
		default:
			kept, older = next, passed
		}
		passed = append(passed, e.number)
	}
	return kept, older, err
}
