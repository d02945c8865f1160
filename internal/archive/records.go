package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// readBytes is how much of consecutive blocks one request reads.
	readBytes = 4 << 20
	// listDepth counts the lists between a partition's pages and its batches: page and footer.
	listDepth = 2
)

// Piece is the batches of an extent, or the reason why they are lost.
type Piece struct {
	Extent
	Batches []byte
	// Corrupt is nil or wraps ErrCorrupt.
	Corrupt error
}

// Records visits a partition in order, from the block that has an offset on. It ends at an error of
// visit or of the store.
func (p Point) Records(ctx context.Context, log Partition, from int64, visit func(Piece) error) error {
	return scan{p, from, true, visit}.extents(ctx, log.Pages, listDepth)
}

type scan struct {
	Point
	from    int64
	batches bool // or else only the lists are read
	visit   func(Piece) error
}

func (p Point) children(ctx context.Context, e Extent) (list []Extent, err error) {
	if err = p.document(ctx, e.Ref, &list); err == nil && !cover(list, e.Start, e.End) {
		err = p.about(e.Ref, errInconsistent)
	}
	return list, err
}

func (s scan) extents(ctx context.Context, list []Extent, depth int) error {
	for len(list) > 0 && list[0].End <= s.from {
		list = list[1:]
	}
	if depth == 0 {
		return s.blocks(ctx, list, readBytes)
	}
	for _, e := range list {
		children, err := s.children(ctx, e)
		if err != nil {
			err = s.failed(ctx, e, err)
		} else {
			err = s.extents(ctx, children, depth-1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// failed reports an extent as lost if the root is still there. In a directory that was unmounted
// every object is missing, and none is lost.
func (s scan) failed(ctx context.Context, e Extent, err error) error {
	if !errors.Is(err, ErrCorrupt) {
		return err
	}
	if _, err := s.store.GetRange(ctx, s.path(s.root), 0, 1); err != nil {
		return fmt.Errorf("the archive is no longer readable at %s: %w", s.store, err)
	}
	return s.visit(Piece{Extent: e, Corrupt: err})
}

func (s scan) blocks(ctx context.Context, list []Extent, limit int64) error {
	for s.batches && len(list) > 0 {
		n, size := 1, list[0].Size
		for ; n < len(list) && size+list[n].Size <= limit; n++ {
			size += list[n].Size
		}
		data, err := s.store.GetRange(ctx, s.path(list[0].Ref), list[0].Position, size)
		for i, rest := 0, data; err == nil && i < n; i, rest = i+1, rest[list[i].Size:] {
			if checksum(rest[:list[i].Size]) != list[i].CRC {
				err = errChecksum
			}
		}
		switch err = s.about(list[0].Ref, err); {
		case err == nil:
			err = s.visit(Piece{Extent: Sum(list[:n]...), Batches: data})
		case errors.Is(err, ErrCorrupt) && n > 1: // the other blocks may be sound
			err = s.blocks(ctx, list[:n], 0)
		default:
			err = s.failed(ctx, list[0], err)
		}
		if err != nil {
			return err
		}
		list = list[n:]
	}
	return nil
}

// Before returns the blocks at a partition's start that have only records older than a time.
func (p Point) Before(ctx context.Context, log Partition, t time.Time) (older Extent, err error) {
	older = Extent{Start: log.Start, End: log.Start}
	for list, depth := log.Pages, listDepth; ; depth-- {
		for ; len(list) > 0 && list[0].MaxTimestamp < t.UnixMilli(); list = list[1:] {
			older = Sum(older, list[0])
		}
		if len(list) == 0 || depth == 0 {
			return older, nil
		}
		if list, err = p.children(ctx, list[0]); errors.Is(err, ErrCorrupt) { // Records reports it
			return older, nil
		} else if err != nil {
			return older, err
		}
	}
}

// Gap is a range of offsets that the archive has lost.
type Gap struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	First     int64  `json:"first_offset"`
	Last      int64  `json:"last_offset"`
	Cause     string `json:"cause"`
}

// Gap describes a corrupt piece.
func (p Piece) Gap(topic string, partition int32) Gap {
	return Gap{topic, partition, p.Start, p.End - 1, p.Corrupt.Error()}
}

func (g Gap) String() string {
	return fmt.Sprintf("%s-%d, offsets %d to %d: %s", g.Topic, g.Partition, g.First, g.Last, g.Cause)
}

// Verify returns what a restore could not read. Unless full is set, it reads of each chunk only the
// footer, which shows that the chunk is there in its whole length.
func (s *Snapshot) Verify(ctx context.Context, full bool) ([]Gap, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(8)
	found := make([][][]Gap, len(s.Topics))
	for i, t := range s.Topics {
		found[i] = make([][]Gap, len(t.Partitions))
		for index, log := range t.Partitions {
			note := func(p Piece) error {
				if p.Corrupt != nil {
					found[i][index] = append(found[i][index], p.Gap(t.Name, int32(index)))
				}
				return nil
			}
			group.Go(func() error { return scan{s.Point, 0, full, note}.extents(ctx, log.Pages, listDepth) })
		}
	}
	err := group.Wait()
	return slices.Concat(slices.Concat(found...)...), err
}
