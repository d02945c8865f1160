package archiver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// readAhead is how many blocks are loaded for a consumer that reads on.
	readAhead = 24
	// shortReadAhead is the same for one that may do so.
	shortReadAhead = 2
)

// tieredLog serves the offsets below a local log's start from the archive. A topic may become tiered
// at any time, so every log of a cluster with an archive is one.
type tieredLog struct {
	*log.Log
	a  *Archiver
	id replication.GroupID
}

var _ routing.TieredLog = (*tieredLog)(nil)

// Log returns a replica's log as consumers see it.
func (a *Archiver) Log(p *replication.Partition) routing.Log {
	if !a.attached.Load() || !a.expected() {
		return p.Log()
	}
	return &tieredLog{p.Log(), a, p.ID()}
}

// Start implements replication.Archive. The local log may keep more than the retention asks for.
func (a *Archiver) Start(id replication.GroupID, l *log.Log) segment.Offset {
	local := l.StartOffset() // first, since a partition is marked as tiered before it is trimmed
	if local <= 0 || !a.attached.Load() {
		return local
	}

	recorded := a.view().ArchiveStart(id.Topic, id.Partition)
	if !recorded.Tiered {
		return local
	}
	return min(recorded.Start, local)
}

// Trim deletes a partition's records below start, and returns the start that consumers then see. It
// raises the start in the metadata first, for every topic: if one became tiered at the same time, the
// archive would otherwise bring the records back.
func (a *Archiver) Trim(ctx context.Context, p *replication.Partition, start segment.Offset) (segment.Offset, error) {
	if err := a.raiseRecordedStart(ctx, p.ID(), start); err != nil {
		return 0, err
	}

	_, err := p.Trim(ctx, start)
	return a.Start(p.ID(), p.Log()), err
}

// raiseRecordedStart raises a partition's start in the metadata, if the cluster has an archive.
func (a *Archiver) raiseRecordedStart(ctx context.Context, id replication.GroupID, start segment.Offset) error {
	view := a.view()
	if !a.expected() {
		return nil
	}
	if start <= view.ArchiveStart(id.Topic, id.Partition).Start {
		return nil
	}

	raised := metadata.ArchiveStart{Topic: id.Topic, Partition: id.Partition, Start: start}
	return a.change(ctx, &metadata.RaiseStarts{Starts: []metadata.ArchiveStart{raised}})
}

// StartOffset implements routing.Log.
func (l *tieredLog) StartOffset() segment.Offset { return l.a.Start(l.id, l.Log) }

// Local implements routing.TieredLog.
func (l *tieredLog) Local() routing.Log { return l.Log }

// LocalStart implements routing.TieredLog.
func (l *tieredLog) LocalStart() segment.Offset { return l.Log.StartOffset() }

// KnowsStart implements routing.TieredLog.
func (l *tieredLog) KnowsStart(ctx context.Context, term segment.Term, wait bool) bool {
	return l.LocalStart() == 0 || l.a.terms.confirm(ctx, l.id, term, wait)
}

// ChunkEnd implements routing.TieredLog.
func (l *tieredLog) ChunkEnd() (segment.Offset, bool) {
	root, _ := l.a.catalog.current()
	chunkEnd := segment.Offset(root.entry(l.id).ChunkEnd())
	end := max(chunkEnd, l.LocalStart())

	recorded := l.a.view().ArchiveStart(l.id.Topic, l.id.Partition)
	return end, recorded.Tiered
}

// ArchivedBytes implements routing.TieredLog.
func (l *tieredLog) ArchivedBytes() (int64, bool) {
	root, _ := l.a.catalog.current()
	topic, exists := l.a.view().Topic(l.id.Topic)
	if root == nil || !exists || !topic.Tiered() {
		return 0, false
	}

	entry := root.entry(l.id)
	return archive.Sum(entry.Pages...).Bytes + entry.Packed.Bytes, true
}

// Erased implements routing.Log. It also changes once the chunks have lost an order's records.
func (l *tieredLog) Erased() uint64 {
	view := l.a.view()
	if !view.HasOrders() || !view.ArchiveStart(l.id.Topic, l.id.Partition).Tiered {
		return l.Log.Erased()
	}

	// Both come to be the same ID, so an exclusive or would not change.
	root, _ := l.a.catalog.current()
	return l.Log.Erased() + root.entry(l.id).Erased
}

// OffsetForTerm implements routing.Log. The local log may have forgotten the term of an archived
// batch, and a consumer would take "unknown" for a truncation.
func (l *tieredLog) OffsetForTerm(t segment.Term) (segment.Term, segment.Offset, bool) {
	if term, end, ok := l.Log.OffsetForTerm(t); ok || l.LocalStart() == 0 {
		return term, end, ok
	}
	return t, l.LocalStart(), true
}

// Read implements routing.Log.
func (l *tieredLog) Read(from, limit segment.Offset, maxBytes int64, minOne bool) (log.Slice, error) {
	s, err := l.Log.Read(from, limit, maxBytes, minOne)
	if errors.Is(err, log.ErrOffsetOutOfRange) {
		s, _, err = l.ReadCommitted(from, limit, maxBytes, minOne)
	}
	return s, err
}

// ReadCommitted implements routing.Log.
func (l *tieredLog) ReadCommitted(from, limit segment.Offset, maxBytes int64, minOne bool) (log.Slice, []segment.AbortedTransaction, error) {
	read, err := l.Peek(from, limit, maxBytes, minOne)
	if err == routing.ErrLoading {
		l.Demand(from)
	}

	read.Delivered()
	return read.Slice, read.Aborted, err
}

// Peek implements routing.TieredLog.
func (l *tieredLog) Peek(from, limit segment.Offset, maxBytes int64, minOne bool) (routing.Peeked, error) {
	return l.read(l.a.downloads.holdBlock, from, limit, maxBytes, minOne)
}

// Demand implements routing.TieredLog.
func (l *tieredLog) Demand(from segment.Offset) {
	read, err := l.read(l.a.downloads.block, from, l.LocalStart(), 0, false)
	read.Slice.Release()

	if err != routing.ErrLoading {
		// Another reader's download has ended meanwhile, which may not have woken this one.
		l.Wake()
	}
}

// blockSource is downloads.block or downloads.holdBlock.
type blockSource func(*published, archive.Extent, waiter) ([]byte, error)

// read reads committed records from the disk, or else from the archive.
func (l *tieredLog) read(source blockSource, from, limit segment.Offset, maxBytes int64, minOne bool) (routing.Peeked, error) {
	for {
		s, aborted, err := l.Log.ReadCommitted(from, limit, maxBytes, minOne)
		if !errors.Is(err, log.ErrOffsetOutOfRange) || !l.onlyArchived(from) {
			return routing.Peeked{Slice: s, Aborted: aborted}, err
		}

		// After a forced recovery the archive may differ from the local log above its start.
		archiveLimit := min(limit, l.LocalStart())
		read, err := l.readArchive(source, from, archiveLimit, maxBytes, minOne)
		if err != nil || read.Slice.Length > 0 || read.Slice.Next == from {
			return read, l.failed(from, err)
		}

		// The block has no records from that offset on, so the read goes on after it.
		read.Delivered()
		from = read.Slice.Next
	}
}

// onlyArchived reports whether an offset has left the disks, and consumers may still read it.
func (l *tieredLog) onlyArchived(offset segment.Offset) bool {
	return offset < l.LocalStart() && offset >= l.StartOffset()
}

// root returns a root that is not older than the one published when this leader confirmed its term.
// Before that confirmation it goes by the metadata.
func (l *tieredLog) root() (*published, error) {
	index := cmp.Or(l.a.terms.of(l.id).index, l.a.view().Archive().Index)
	return l.a.catalog.atLeast(index, l.Log)
}

var errNotArchived = errors.New("the archive lacks that offset")

// readArchive reads from the one block that has an offset. It returns routing.ErrLoading until the cache
// has that.
func (l *tieredLog) readArchive(source blockSource, from, limit segment.Offset, maxBytes int64, minOne bool) (routing.Peeked, error) {
	root, err := l.root()
	if err != nil {
		return routing.Peeked{}, err
	}
	blocks, at, err := l.blocksAt(root, int64(from), l.Log)
	if err != nil {
		return routing.Peeked{}, err
	}
	block := blocks[at]
	end := min(limit, segment.Offset(block.End))

	var s log.Slice
	data, err := source(root, block, l.Log)
	if err == nil {
		s, err = cut(data, from, end, maxBytes, minOne)
	}

	// The next blocks are requested also while this one is still loading.
	l.readAhead(root, block.End, l.blocksAhead(blocks, at, s))
	if err != nil {
		return routing.Peeked{}, err
	}

	read := routing.Peeked{Slice: s, Aborted: abortedIn(block, max(from, s.First), s.Next)}
	if s.Next >= end {
		read.OnDelivery = func() { l.a.downloads.blocks.release(keyOf(block)) }
	}
	return read, nil
}

// blocksAhead returns how many blocks to load after a read from one of a chunk's.
func (l *tieredLog) blocksAhead(blocks []archive.Extent, at int, read log.Slice) int {
	if at == 0 {
		// The reader may have come from the previous chunk.
		return shortReadAhead
	}

	wasRead := func(back int) bool { return l.a.downloads.blocks.has(keyOf(blocks[max(at-back, 0)])) }
	switch {
	case wasRead(1) && wasRead(2):
		// The reader goes through the blocks in order. One block is no sign of that, since clients fetch
		// once more than they need.
		return readAhead
	case wasRead(1), int64(read.Next) == blocks[at].End:
		// The reader has finished its first block, or is in its second.
		return shortReadAhead
	}

	// It may want only one record.
	return 0
}

// abortedIn returns a block's aborted transactions that overlap the offsets from first on and below end.
func abortedIn(block archive.Extent, first, end segment.Offset) []segment.AbortedTransaction {
	var overlapping []segment.AbortedTransaction
	for _, t := range block.AbortedTransactions() {
		if t.Last >= first && t.First < end {
			overlapping = append(overlapping, t)
		}
	}
	return overlapping
}

// blocksAt returns the blocks of the chunk with an offset, and the index of the one that has it.
func (l *tieredLog) blocksAt(root *published, offset int64, w waiter) (blocks []archive.Extent, at int, err error) {
	chunks, err := l.childrenAt(root, root.entry(l.id).Pages, offset, w)
	if err != nil {
		return nil, 0, err
	}
	blocks, err = l.childrenAt(root, chunks, offset, w)
	if err != nil {
		return nil, 0, err
	}

	at = len(blocks) - len(archive.From(blocks, offset))
	return blocks, at, nil
}

// childrenAt returns the list of the page or chunk that has an offset, and requests that of the next.
func (l *tieredLog) childrenAt(root *published, parents []archive.Extent, offset int64, w waiter) ([]archive.Extent, error) {
	rest := archive.From(parents, offset)
	if len(rest) == 0 || rest[0].Start > offset {
		return nil, errNotArchived
	}

	if len(rest) > 1 {
		_, _ = l.a.downloads.list(root, rest[1], nil) // its reader gets the error
	}
	return l.a.downloads.list(root, rest[0], w)
}

// readAhead requests up to count blocks from an offset on, as far as the disks lack them.
func (l *tieredLog) readAhead(root *published, from int64, count int) {
	local := int64(l.LocalStart())
	var blocks []archive.Extent // those of the current chunk that follow

	for ; count > 0 && from < local; count-- {
		if len(blocks) == 0 {
			all, at, err := l.blocksAt(root, from, nil)
			if err != nil {
				return
			}
			blocks = all[at:]
		}

		_, _ = l.a.downloads.block(root, blocks[0], nil) // its reader gets the error
		from = blocks[0].End
		blocks = blocks[1:]
	}
}

// cut is log.Log.Read in a block. If that has no record from an offset on, the slice ends at limit.
func cut(block []byte, from, limit segment.Offset, maxBytes int64, minOne bool) (log.Slice, error) {
	s := log.Slice{First: from, Next: max(from, limit)}
	var begin int64 // of the slice in the block

	for begin+s.Length < int64(len(block)) {
		h, err := wholeBatch(block[begin+s.Length:])
		if err != nil {
			return log.Slice{}, err
		}
		if h.BaseOffset >= limit {
			break
		}
		size := int64(h.FrameSize())

		isFirst := s.Length == 0
		if isFirst && (h.NextOffset() <= from || h.NumRecords == 0) {
			// The batch has nothing for this reader.
			begin += size
			continue
		}
		if isFirst {
			// If the batch does not fit, the reader stays where it is.
			s.First = h.BaseOffset
			s.Next = from
		}

		fits := s.Length+size <= maxBytes || isFirst && minOne
		if !fits {
			break
		}
		s.Length += size
		s.Next = h.NextOffset()
	}

	s.Bytes = slices.Clip(block[begin:][:s.Length])
	if len(s.Bytes) < len(block)/2 {
		// A response is charged only for its part, so it must not keep the whole block in memory.
		s.Bytes = bytes.Clone(s.Bytes)
	}
	return s, nil
}

// wholeBatch returns the header of the first batch, and fails if the data ends within that batch.
func wholeBatch(data []byte) (segment.Header, error) {
	h, err := segment.DecodeHeader(data)
	if err != nil {
		return h, err
	}
	if h.FrameSize() > len(data) {
		return h, io.ErrUnexpectedEOF
	}
	return h, nil
}

// readFailure is the last error that a consumer got.
type readFailure struct {
	text string
	at   time.Time
}

// failed returns the error that a consumer gets for a read from the archive, and notes it for the health.
func (l *tieredLog) failed(offset segment.Offset, err error) error {
	if err == nil || err == routing.ErrLoading {
		return err
	}

	t, exists := l.a.view().Topic(l.id.Topic)
	if !exists || l.a.stopping.Err() != nil {
		// The topic was deleted or the broker stops, so the store is not at fault.
		return log.ErrClosed
	}

	err = fmt.Errorf("%w for %s-%d at offset %d: %v", routing.ErrArchive, t.Name, l.id.Partition, offset, err)
	l.a.readFailure.Store(&readFailure{err.Error(), time.Now()})
	l.a.warnLimited("a consumer cannot read from the archive", "err", err)
	return err
}
