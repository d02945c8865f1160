package archive

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"
)

// neededObject is an object that a point refers to.
type neededObject struct {
	// topicID is empty for a pack, the root, the state and the offsets.
	topicID   string
	partition int32
	Extent
}

// Loss is an object that a point needs, and that is missing or corrupt.
type Loss struct {
	// TopicID is empty for a pack, the root, the state and the offsets.
	TopicID   string
	Partition int32
	Extent
	Err error
}

func (o neededObject) lostBy(err error) Loss {
	return Loss{TopicID: o.topicID, Partition: o.partition, Extent: o.Extent, Err: err}
}

// objectVisitor gets the objects of a point. corrupt is set for a corrupt root or page, whose objects
// are then unknown.
type objectVisitor func(object neededObject, corrupt error) error

// walk visits the objects that a point refers to, one at a time, and ends at an error of visit.
func (p Point) walk(ctx context.Context, visit objectVisitor) error {
	root, err := p.Root(ctx)
	if errors.Is(err, ErrCorrupt) {
		return visit(neededObject{Extent: Extent{Ref: p.root}}, err)
	}
	if err != nil {
		return err
	}

	for _, ref := range append(root.Packs, p.root, root.State, root.Offsets, root.Schemas, root.Erasures) {
		if ref.Object == "" {
			continue
		}
		if err := visit(neededObject{Extent: Extent{Ref: ref}}, nil); err != nil {
			return err
		}
	}

	// A visitor may wait for the store. Waiting for a mutex meanwhile would stop the simulator's clock.
	visiting := make(chan struct{}, 1)
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(parallelReads)
	for page := range root.pages {
		if groupCtx.Err() != nil {
			break
		}
		group.Go(func() error { return p.walkPage(groupCtx, page, visiting, visit) })
	}

	if err := group.Wait(); err != nil {
		return err
	}
	// A walk that was canceled between two pages must not pass for a whole one.
	return ctx.Err()
}

// walkPage reads a page, and then visits it and its chunks while it holds the one place in visiting.
func (p Point) walkPage(ctx context.Context, page neededObject, visiting chan struct{}, visit objectVisitor) error {
	chunks, err := p.Children(ctx, page.Extent)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return err
	}
	corrupt := err

	visiting <- struct{}{}
	defer func() { <-visiting }()

	if err := visit(page, corrupt); err != nil {
		return err
	}
	for _, chunk := range chunks {
		if err := visit(neededObject{topicID: page.topicID, partition: page.partition, Extent: chunk}, nil); err != nil {
			return err
		}
	}
	return nil
}

// pages yields the pages of all partitions, with those of unfinished copies.
func (r Root) pages(yield func(neededObject) bool) {
	for i, partitions := range r.Partitions {
		topicID := "" // a backup's root names no topics
		if i < len(r.Topics) {
			topicID = r.Topics[i].ID
		}

		for index, l := range partitions {
			pages := l.Pages
			if l.Copy != nil {
				pages = slices.Concat(pages, l.Copy.Pages)
			}

			for _, page := range pages {
				if !yield(neededObject{topicID: topicID, partition: int32(index), Extent: page}) {
					return
				}
			}
		}
	}
}
