package routing

import (
	"context"

	"github.com/millrace/millrace/segment"
)

// Searcher finds records by their timestamps, as a log.Log does.
type Searcher interface {
	OffsetForTime(timestamp int64, limit segment.Offset) (segment.Offset, int64, bool, error)
	MaxTimestamp(limit segment.Offset) (segment.Offset, int64, bool, error)
}

// SearchSlots is a semaphore for the searches that read records. Each holds a batch and a decoder, which
// is megabytes for a request of a few bytes.
type SearchSlots chan struct{}

// Acquire waits for a slot, or returns the error of ctx.
func (s SearchSlots) Acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Release frees a slot.
func (s SearchSlots) Release() { <-s }

// Searcher returns the searches of any log, which then hold a slot while they read records.
func (s SearchSlots) Searcher(ctx context.Context, l Log) Searcher {
	if tiered, ok := l.(TieredLog); ok {
		return tiered.Searcher(ctx, s)
	}
	return diskSearcher{ctx: ctx, log: l, slots: s}
}

// diskSearcher holds a slot during each whole search.
type diskSearcher struct {
	ctx   context.Context
	log   Log
	slots SearchSlots
}

func (d diskSearcher) OffsetForTime(timestamp int64, limit segment.Offset) (segment.Offset, int64, bool, error) {
	if err := d.slots.Acquire(d.ctx); err != nil {
		return 0, 0, false, err
	}
	defer d.slots.Release()
	return d.log.OffsetForTime(timestamp, limit)
}

func (d diskSearcher) MaxTimestamp(limit segment.Offset) (segment.Offset, int64, bool, error) {
	if err := d.slots.Acquire(d.ctx); err != nil {
		return 0, 0, false, err
	}
	defer d.slots.Release()
	return d.log.MaxTimestamp(limit)
}
