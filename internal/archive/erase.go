package archive

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/segment"
)

// This file removes the records that orders have chosen from chunks, and finds the packs that have some.

// Orders chooses records of one partition. The replicas' log.Erasures implements it.
type Orders interface {
	// Reach reports whether a record with an offset from base to before next may be chosen.
	Reach(base, next segment.Offset) bool
	// Filter returns a batch without its chosen records, and how many are left.
	Filter(h segment.Header, frame []byte) (left []byte, kept int, err error)
}

// ErasureProgress is how far the store has come with the cluster's list of orders.
type ErasureProgress struct {
	// Noticed is the ID of the last order that a round has taken up.
	Noticed uint64 `json:"noticed,omitzero"`
	// Open has those up to Noticed whose records the store may still have.
	Open []OpenOrder `json:"open,omitempty"`
}

// OpenOrder is an order whose records the store may still have.
type OpenOrder struct {
	ID uint64 `json:"id"`
	// PackRound is the round of the newest pack that may have them, or 0.
	PackRound int64 `json:"pack_round,omitzero"`
	// CleanPoint is the first point without them, or 0. CleanTime is its time.
	CleanPoint int64     `json:"clean_point,omitzero"`
	CleanTime  time.Time `json:"clean_time,omitzero"`
}

// ErasurePass is a pass over a partition's chunks, which may take many rounds.
type ErasurePass struct {
	// Last is the ID of the last order that it carries out.
	Last uint64 `json:"last"`
	// Next is the offset below which it has finished.
	Next int64 `json:"next"`
}

// WithoutChosen returns whole batches without their chosen records, and whether they had any. Each batch
// stays, if need be empty.
func WithoutChosen(batches []byte, orders Orders) (left []byte, loses bool, _ error) {
	for at := 0; at < len(batches); {
		h, err := segment.DecodeHeader(batches[at:])
		if err != nil {
			return nil, false, err
		}
		if at+h.FrameSize() > len(batches) {
			return nil, false, fmt.Errorf("the batch at offset %d is cut off", h.BaseOffset)
		}

		frame, kept, err := orders.Filter(h, batches[at:][:h.FrameSize()])
		if err != nil {
			return nil, false, fmt.Errorf("the batch at offset %d: %w", h.BaseOffset, err)
		}

		if !loses && kept < int(h.NumRecords) {
			// Nothing is copied before the first loss.
			loses = true
			left = slices.Clone(batches[:at])
		}
		if loses {
			left = append(left, frame...)
		}
		at += h.FrameSize()
	}

	if !loses {
		return batches, false, nil
	}
	return left, true, nil
}

// EraseChunks continues the partition's pass: it replaces the chunks that lose a record, and their pages. It
// reads them from the store, so it needs no log. It asks proceed before each read, with the bytes of batches.
//
// It reports whether the pass has reached the end. After an error too, the partition is consistent and has
// what was finished.
func (w *Writer) EraseChunks(ctx context.Context, l *Partition, orders Orders, proceed func(bytes int64) bool) (done bool, _ error) {
	e := &erasing{writer: w, partition: l, orders: orders, proceed: proceed}

	// Earlier points share the slice.
	l.Pages = slices.Clone(l.Pages)
	for i, page := range l.Pages {
		if page.End <= l.Erasing.Next || !e.mayReach(page) {
			continue
		}
		if err := e.page(ctx, i); err != nil || e.stopped {
			return false, err
		}
	}
	return true, nil
}

// erasing is one call of EraseChunks.
type erasing struct {
	writer    *Writer
	partition *Partition
	orders    Orders
	proceed   func(bytes int64) bool
	stopped   bool // proceed has said no
}

// mayReach reports whether a page or a chunk may have a chosen record. Its end does not count, since a chunk
// that a full copy has cut short still has the batches beyond that.
func (e *erasing) mayReach(extent Extent) bool {
	return extent.Object != lostObject && e.orders.Reach(segment.Offset(extent.Start), math.MaxInt64)
}

// stopsBefore asks whether so many bytes may be read, and notes a no.
func (e *erasing) stopsBefore(bytes int64) bool {
	e.stopped = !e.proceed(bytes)
	return e.stopped
}

// page works on the partition's page at an index, and replaces it if it gets a new chunk.
func (e *erasing) page(ctx context.Context, index int) error {
	l := e.partition
	old, err := e.writer.base.Children(ctx, l.Pages[index])
	if err != nil {
		return err
	}

	chunks := slices.Clone(old)
	next, failure := e.chunks(ctx, chunks)

	isSame := slices.EqualFunc(old, chunks, func(a, b Extent) bool { return a.Ref == b.Ref })
	if !isSame {
		page, err := e.writer.page(ctx, chunks)
		if err != nil {
			return err
		}

		l.Pages[index] = page
		if index == 0 {
			l.Oldest = Sum(chunks[0])
		}
	}

	l.Erasing.Next = next
	return failure
}

// chunks replaces those of a list that lose a record, and returns the offset below which it has finished.
func (e *erasing) chunks(ctx context.Context, list []Extent) (next int64, _ error) {
	next = e.partition.Erasing.Next
	for i, chunk := range list {
		if chunk.End <= next {
			continue
		}

		replaced, err := e.chunk(ctx, chunk)
		if err != nil || e.stopped {
			return next, err
		}
		list[i] = replaced
		next = chunk.End
	}
	return next, nil
}

// chunk returns a new chunk without the chosen records, or the same one if that has none.
func (e *erasing) chunk(ctx context.Context, chunk Extent) (Extent, error) {
	if !e.mayReach(chunk) || e.stopsBefore(0) {
		return chunk, nil
	}

	base := e.writer.base
	blocks, err := base.allBlocks(ctx, chunk)
	if err != nil {
		return chunk, err
	}

	orders := clippedOrders{Orders: e.orders, end: segment.Offset(chunk.End)}
	whole := Sum(blocks...)
	if !orders.Reach(segment.Offset(whole.Start), segment.Offset(whole.End)) || e.stopsBefore(whole.Bytes) {
		return chunk, nil
	}

	batches, err := base.readBlocks(ctx, blocks)
	if err != nil {
		return chunk, err
	}
	if int64(len(batches)) != whole.Bytes {
		return chunk, base.about(chunk.Ref, errInconsistent)
	}

	left, loses, err := filterBlocks(blocks, batches, orders)
	if err != nil || !loses {
		return chunk, err
	}
	return e.upload(ctx, chunk, blocks, left)
}

// allBlocks returns a chunk's blocks, also those beyond its extent.
func (p Point) allBlocks(ctx context.Context, chunk Extent) (blocks []Extent, _ error) {
	if err := p.document(ctx, chunk.Ref, &blocks); err != nil {
		return nil, err
	}

	end := Sum(blocks...).End
	if len(blocks) == 0 || end < chunk.End || !cover(blocks, chunk.Start, end) {
		return nil, p.about(chunk.Ref, errInconsistent)
	}
	return blocks, nil
}

// clippedOrders also chooses all records of the batches beyond a chunk's end. They may be of a log that was
// lost, whose offsets an order knows nothing of, and no reader gets them.
type clippedOrders struct {
	Orders
	end segment.Offset
}

func (o clippedOrders) Reach(base, next segment.Offset) bool {
	return next > o.end || o.Orders.Reach(base, next)
}

func (o clippedOrders) Filter(h segment.Header, frame []byte) (_ []byte, kept int, _ error) {
	if h.BaseOffset < o.end || h.Attributes.Control() {
		return o.Orders.Filter(h, frame)
	}
	return segment.Filter(frame, func(segment.Record) bool { return false })
}

// filterBlocks returns what is left of each block's batches, and whether any has lost a record.
func filterBlocks(blocks []Extent, batches []byte, orders Orders) (left [][]byte, loses bool, _ error) {
	for _, block := range blocks {
		rest, blockLoses, err := WithoutChosen(batches[:block.Bytes], orders)
		if err != nil {
			return nil, false, err
		}

		left = append(left, rest)
		loses = loses || blockLoses
		batches = batches[block.Bytes:]
	}
	return left, loses, nil
}

// upload writes the chunk that takes the place of an old one, with what is left of each block.
func (e *erasing) upload(ctx context.Context, old Extent, blocks []Extent, left [][]byte) (Extent, error) {
	buffer := e.writer.Blocks()
	buffer.Reset(old.Start)
	for i, block := range blocks {
		buffer.Room(len(left[i]))
		if err := buffer.Append(left[i], block.AbortedTransactions(), block.End); err != nil {
			return old, err
		}
	}

	chunk, err := e.writer.Chunk(ctx, buffer)
	if err != nil {
		// An upload that hangs may still read the memory.
		return old, err
	}
	buffer.Release()

	// Retention goes on by the time of the first upload.
	chunk.Uploaded = old.Uploaded
	chunk.End = old.End
	return chunk, nil
}

// AbortedTransactions returns a block's Aborted as a log has them.
func (e Extent) AbortedTransactions() (all []segment.AbortedTransaction) {
	for _, a := range e.Aborted {
		all = append(all, segment.AbortedTransaction{ProducerID: a.Producer, First: segment.Offset(a.First), Last: segment.Offset(a.Last)})
	}
	return all
}

// PartitionID names a partition as a pack does.
type PartitionID struct {
	TopicID   string
	Partition int32
}

// NewestChosenPack returns the round of the newest of some packs that may have a chosen record, or 0. A pack
// that cannot be read may have one. It also looks at blocks that no partition needs any more.
func (p Point) NewestChosenPack(ctx context.Context, packs []Ref, orders map[PartitionID]Orders) (round int64) {
	var mu sync.Mutex
	raise := func(to int64) int64 {
		mu.Lock()
		defer mu.Unlock()
		round = max(round, to)
		return round
	}

	var group errgroup.Group
	group.SetLimit(parallelReads)
	for _, pack := range slices.Backward(packs) {
		if found := raise(0); pack.Round() <= found {
			break
		}

		group.Go(func() error {
			if has, err := p.packHasChosen(ctx, pack, orders); has || err != nil {
				raise(pack.Round())
			}
			return nil
		})
	}

	_ = group.Wait() // none fails
	return round
}

func (p Point) packHasChosen(ctx context.Context, pack Ref, orders map[PartitionID]Orders) (bool, error) {
	var parts []packPart
	if err := p.document(ctx, pack, &parts); err != nil {
		return false, err
	}

	for _, part := range parts {
		own, isOrdered := orders[PartitionID{part.TopicID, part.Partition}]
		if !isOrdered {
			continue
		}

		for _, block := range part.Blocks {
			block.Object = pack.Object
			if has, err := p.blockHasChosen(ctx, block, own); has || err != nil {
				return has, err
			}
		}
	}
	return false, nil
}

func (p Point) blockHasChosen(ctx context.Context, block Extent, orders Orders) (bool, error) {
	if !orders.Reach(segment.Offset(block.Start), segment.Offset(block.End)) {
		return false, nil
	}

	batches, err := p.Block(ctx, block.Ref)
	if err != nil {
		return false, err
	}

	_, loses, err := WithoutChosen(batches, orders)
	return loses, err
}
