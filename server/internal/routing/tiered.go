package routing

import (
	"context"
	"errors"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// The errors of a read below a TieredLog's local start.
var (
	// ErrLoading means that a download has begun. The log's subscribers are woken when it ends.
	ErrLoading = errors.New("the records are being loaded from the archive")
	// ErrArchive is a failure that the log has already reported.
	ErrArchive = errors.New("the archive cannot be read")
)

// TieredLog is a Log in a cluster with an archive. Its StartOffset may be below what the disk has.
type TieredLog interface {
	// Local returns the log on the disk.
	Local() Log
	LocalStart() segment.Offset
	// ChunkEnd returns the first offset that is not tiered yet, and false unless the log is tiered.
	ChunkEnd() (segment.Offset, bool)
	// ArchivedBytes returns the size of the log in the archive, and false unless it is tiered and that is known.
	ArchivedBytes() (int64, bool)
	// KnowsStart reports whether the leader of a term can trust StartOffset. It finds that out in
	// the background, and with wait it waits a moment for the result.
	KnowsStart(ctx context.Context, term segment.Term, wait bool) bool
	// Peek is ReadCommitted for a reader of many partitions, which may deliver less than it has read. While
	// the cache is full, ErrLoading comes without a download, so that the reader finishes what it has begun.
	Peek(from, limit segment.Offset, maxBytes int64, minOne bool) (Peeked, error)
	// Demand starts the download for an offset however full the cache is, and wakes the subscribers after
	// it. A reader calls it when none of its Peeks has found archived records.
	Demand(from segment.Offset)
	// Searcher returns searches that end with ctx. They hold a slot while they read records, and none while
	// they wait for the store.
	Searcher(ctx context.Context, slots SearchSlots) Searcher
}

// Peeked is the result of TieredLog.Peek.
type Peeked struct {
	Slice   log.Slice
	Aborted []segment.AbortedTransaction
	// OnDelivery is nil, or frees the download that ends with the slice.
	OnDelivery func()
}

// Delivered tells the log that the reader has taken the whole slice, and will not ask for it again.
func (p Peeked) Delivered() {
	if p.OnDelivery != nil {
		p.OnDelivery()
	}
}

// LocalLog returns the part of any log that is on the disk. Unlike a TieredLog, which is made anew for
// each caller, it can be compared to tell whether a replica still has the same log.
func LocalLog(l Log) Log {
	if tiered, ok := l.(TieredLog); ok {
		return tiered.Local()
	}
	return l
}

// LocalStart returns the first offset of any log that is on the disk.
func LocalStart(l Log) segment.Offset {
	if tiered, ok := l.(TieredLog); ok {
		return tiered.LocalStart()
	}
	return l.StartOffset()
}

// ArchivedBytes is TieredLog.ArchivedBytes for any log.
func ArchivedBytes(l Log) (int64, bool) {
	if tiered, ok := l.(TieredLog); ok {
		return tiered.ArchivedBytes()
	}
	return 0, false
}

// KnowsStart is TieredLog.KnowsStart for any log.
func KnowsStart(ctx context.Context, l Log, term segment.Term, wait bool) bool {
	tiered, ok := l.(TieredLog)
	return !ok || tiered.KnowsStart(ctx, term, wait)
}
