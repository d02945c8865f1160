package archive

import (
	"context"
	"errors"
	"slices"
	"time"
)

// This file finds and rewrites the objects from before an archive was encrypted.

// ClearPoints says that the store may still have earlier points with clear objects.
type ClearPoints struct {
	// Next is the first point without clear objects, and Time is its time.
	Next int64     `json:"next"`
	Time time.Time `json:"time"`
}

// isClear reports whether the reference leads to bytes that are not sealed.
func (r Ref) isClear() bool { return r.Key == 0 && r.Object != "" && r.Object != lostObject }

// hasClear reports whether a chunk is clear, or a page or one of its chunks.
func (e Extent) hasClear() bool { return e.isClear() || e.ClearChunks }

// HasClearChunks reports whether one of the partition's pages or chunks is clear.
func (l Partition) HasClearChunks() bool {
	if l.Copy != nil && l.Copy.HasClearChunks() {
		return true
	}
	return slices.ContainsFunc(l.Pages, Extent.hasClear)
}

// NewestClearPack returns the round of the root's newest clear pack, or 0.
func (r Root) NewestClearPack() (round int64) {
	for _, pack := range r.Packs {
		if pack.isClear() {
			round = max(round, pack.Round())
		}
	}
	return round
}

// ClearPartitions counts the partitions that need a clear page, chunk or pack.
func (r Root) ClearPartitions() (count int) {
	newestClearPack := r.NewestClearPack()
	for _, partitions := range r.Partitions {
		for _, l := range partitions {
			if l.HasClearChunks() || l.NeedsPackUpTo(newestClearPack) {
				count++
			}
		}
	}
	return count
}

// HasClear reports whether the root leads to a clear object.
func (r Root) HasClear() bool {
	hasClearDocument := slices.ContainsFunc([]Ref{r.State, r.Offsets, r.Schemas, r.Erasures}, Ref.isClear)
	return hasClearDocument || r.NewestClearPack() > 0 || r.ClearPartitions() > 0
}

// NeedsPackUpTo reports whether the partition may have records in a pack of a round, or of an earlier one.
func (l Partition) NeedsPackUpTo(round int64) bool {
	return l.Packed.Round > 0 && l.Packed.Round <= round
}

// SealChunks replaces the partition's clear chunks by sealed ones with the same blocks. It reads them from
// the store, so it needs no log. It asks proceed before each chunk, with the chunk's size.
//
// After an error too, the partition is consistent and has the pages that were finished. An object that is
// corrupt stays as it is, and is reported once the others are done.
func (w *Writer) SealChunks(ctx context.Context, l *Partition, proceed func(bytes int64) bool) error {
	s := &sealing{writer: w, proceed: proceed}

	// Earlier points share the slice.
	l.Pages = slices.Clone(l.Pages)
	for i, page := range l.Pages {
		if s.stopped || !page.hasClear() {
			continue
		}

		sealed, err := s.page(ctx, page)
		if err != nil {
			return err
		}
		l.Pages[i] = sealed
	}
	return s.corrupt
}

// sealing is one call of SealChunks.
type sealing struct {
	writer  *Writer
	proceed func(bytes int64) bool
	stopped bool  // proceed has said no
	corrupt error // of the last object that was left as it is
}

// page returns a sealed page that takes the place of another, with as many sealed chunks as it may write.
func (s *sealing) page(ctx context.Context, page Extent) (Extent, error) {
	chunks, err := s.writer.base.Children(ctx, page)
	if err != nil {
		return page, s.unlessCorrupt(err)
	}

	// A page whose clear chunks were cut off, or that is clear itself, is replaced without a new chunk.
	changed := page.isClear() || !slices.ContainsFunc(chunks, Extent.hasClear)
	for i, chunk := range chunks {
		if !chunk.isClear() {
			continue
		}
		s.stopped = !s.proceed(chunk.Bytes)
		if s.stopped {
			break
		}

		sealed, err := s.chunk(ctx, chunk)
		if err == nil {
			chunks[i].Ref = sealed
			changed = true
		}
		if err := s.unlessCorrupt(err); err != nil {
			return page, err
		}
	}

	if !changed {
		return page, nil
	}
	return s.writer.page(ctx, chunks)
}

// unlessCorrupt notes an error that proves damage, and returns any other.
func (s *sealing) unlessCorrupt(err error) error {
	if errors.Is(err, ErrCorrupt) {
		s.corrupt = err
		return nil
	}
	return err
}

// chunk uploads a sealed copy of a chunk, and returns the reference to its footer.
func (s *sealing) chunk(ctx context.Context, chunk Extent) (Ref, error) {
	base := s.writer.base
	blocks, err := base.Children(ctx, chunk)
	if err != nil {
		return Ref{}, err
	}

	batches, err := base.readBlocks(ctx, blocks)
	if err != nil {
		return Ref{}, err
	}
	return s.writer.put(ctx, s.writer.newName("chunk"), batches, blocks, blocks)
}
