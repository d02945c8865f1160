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
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

// readAhead is how many blocks are loaded for a consumer that reads on.
const readAhead = 24

// tieredLog serves the offsets below a local log's start from the archive. A topic may become tiered
// at any time, so every log of a cluster with an archive is one.
type tieredLog struct {
	*log.Log
	a  *Archiver
	id transport.GroupID
}

// Log returns a replica's log as consumers see it.
func (a *Archiver) Log(p *replication.Partition) routing.Log {
	if !a.attached.Load() || !a.expected() {
		return p.Log()
	}
	return &tieredLog{p.Log(), a, p.ID()}
}

// Start implements replication.Archive. The local log may keep more than the retention asks for.
func (a *Archiver) Start(id transport.GroupID, l *log.Log) segment.Offset {
	local := l.StartOffset() // first, since a partition is marked as tiered before it is trimmed
	if local > 0 && a.attached.Load() {
		if s := a.view().ArchiveStart(id.Topic, id.Partition); s.Tiered {
			return min(s.Start, local)
		}
	}
	return local
}

// Trim raises the start in the metadata first, for every topic: if one became tiered at the same
// time, the archive would otherwise bring the records back.
func (a *Archiver) Trim(ctx context.Context, p *replication.Partition, start segment.Offset) (segment.Offset, error) {
	id, view := p.ID(), a.view()
	if a.expected() && view.Level() >= metadata.ArchiveLevel && start > view.ArchiveStart(id.Topic, id.Partition).Start {
		if err := a.change(ctx, &metadata.RaiseStarts{Starts: []metadata.ArchiveStart{{Topic: id.Topic, Partition: id.Partition, Start: start}}}); err != nil {
			return 0, err
		}
	}
	_, err := p.Trim(ctx, start)
	return a.Start(id, p.Log()), err
}

// StartOffset implements routing.Log.
func (l *tieredLog) StartOffset() segment.Offset { return l.a.Start(l.id, l.Log) }

// LocalStart implements routing.TieredLog.
func (l *tieredLog) LocalStart() segment.Offset { return l.Log.StartOffset() }

// KnowsStart implements routing.TieredLog.
func (l *tieredLog) KnowsStart(ctx context.Context, term segment.Term, wait bool) bool {
	return l.LocalStart() == 0 || l.a.terms.confirm(ctx, l.id, term, wait)
}

// ChunkEnd implements routing.TieredLog.
func (l *tieredLog) ChunkEnd() (segment.Offset, bool) {
	root, _ := l.a.catalog.current()
	return max(segment.Offset(root.entry(l.id).ChunkEnd()), l.LocalStart()), l.a.view().ArchiveStart(l.id.Topic, l.id.Partition).Tiered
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
	for {
		s, aborted, err := l.Log.ReadCommitted(from, limit, maxBytes, minOne)
		if !errors.Is(err, log.ErrOffsetOutOfRange) || from >= l.LocalStart() || from < l.StartOffset() {
			return s, aborted, err
		}
		// After a forced recovery the archive may differ from the local log above its start.
		s, aborted, err = l.readArchive(from, min(limit, l.LocalStart()), maxBytes, minOne)
		if err != nil || s.Length > 0 || s.Next == from {
			return s, aborted, l.failed(from, err)
		}
		from = s.Next
	}
}

func (l *tieredLog) root() (*published, error) {
	return l.a.catalog.atLeast(cmp.Or(l.a.terms.of(l.id).index, l.a.view().Archive().Index), l.Log)
}

var errNotArchived = errors.New("the archive lacks that offset")

func (l *tieredLog) readArchive(from, limit segment.Offset, maxBytes int64, minOne bool) (s log.Slice, aborted []segment.AbortedTransaction, err error) {
	root, err := l.root()
	if err != nil {
		return s, nil, err
	}
	blocks, at, err := l.blocksAt(root, int64(from), l.Log)
	if err != nil {
		return s, nil, err
	}
	data, err := l.a.downloads.block(root, blocks[at], l.Log)
	if err == nil {
		s, err = cut(data, from, min(limit, segment.Offset(blocks[at].End)), maxBytes, minOne)
	}
	if before := blocks[max(at-1, 0)]; at > 0 && l.a.downloads.blocks.has(cacheKey{before.Ref, before.End}) {
		l.readAhead(root, blocks[at].End, readAhead)
	} else if at == 0 || int64(s.Next) == blocks[at].End { // a look at one record loads little
		l.readAhead(root, blocks[at].End, 2)
	}
	for _, a := range blocks[at].Aborted {
		if a.Last >= int64(max(from, s.First)) && a.First < int64(s.Next) {
			aborted = append(aborted, segment.AbortedTransaction{ProducerID: a.Producer, First: segment.Offset(a.First), Last: segment.Offset(a.Last)})
		}
	}
	return s, aborted, err
}

// blocksAt returns the blocks of the chunk with an offset, and the index of the one that has it.
func (l *tieredLog) blocksAt(root *published, offset int64, w waiter) (blocks []archive.Extent, at int, err error) {
	blocks = root.entry(l.id).Pages
	for range 2 {
		rest := archive.From(blocks, offset)
		if len(rest) == 0 || rest[0].Start > offset {
			return nil, 0, errNotArchived
		}
		if len(rest) > 1 {
			_, _ = l.a.downloads.list(root, rest[1], nil) // read ahead
		}
		if blocks, err = l.a.downloads.list(root, rest[0], w); err != nil {
			return nil, 0, err
		}
	}
	return blocks, len(blocks) - len(archive.From(blocks, offset)), nil
}

func (l *tieredLog) readAhead(root *published, from int64, count int) {
	for local := int64(l.LocalStart()); count > 0 && from < local; {
		blocks, at, err := l.blocksAt(root, from, nil)
		if err != nil {
			return
		}
		for ; at < len(blocks) && count > 0 && from < local; at++ {
			_, _ = l.a.downloads.block(root, blocks[at], nil) // its reader gets the error
			from, count = blocks[at].End, count-1
		}
	}
}

// cut is log.Log.Read in a block. If that has no record from an offset on, the slice ends at limit.
func cut(block []byte, from, limit segment.Offset, maxBytes int64, minOne bool) (log.Slice, error) {
	s, begin := log.Slice{First: from, Next: max(from, limit)}, int64(0)
	for at := int64(0); at < int64(len(block)); at = begin + s.Length {
		h, err := segment.DecodeHeader(block[at:])
		size := int64(h.FrameSize())
		if err != nil || at+size > int64(len(block)) {
			return log.Slice{}, cmp.Or(err, io.ErrUnexpectedEOF)
		}
		if h.BaseOffset >= limit {
			break
		}
		if s.Length == 0 {
			if h.NextOffset() <= from || h.NumRecords == 0 {
				begin += size
				continue
			}
			s.First, s.Next = h.BaseOffset, from
		}
		if s.Length+size > maxBytes && (s.Length > 0 || !minOne) {
			break
		}
		s.Length, s.Next = s.Length+size, h.NextOffset()
	}
	if s.Bytes = slices.Clip(block[begin:][:s.Length]); len(s.Bytes) < len(block)/2 { // a response is charged only for its part
		s.Bytes = bytes.Clone(s.Bytes)
	}
	return s, nil
}

// readFailure is the last error that a consumer got.
type readFailure struct {
	text string
	at   time.Time
}

func (l *tieredLog) failed(offset segment.Offset, err error) error {
	t, exists := l.a.view().Topic(l.id.Topic)
	if err == nil || err == routing.ErrLoading {
		return err
	} else if !exists || l.a.stopping.Err() != nil {
		return log.ErrClosed
	}
	err = fmt.Errorf("%w for %s-%d at offset %d: %v", routing.ErrArchive, t.Name, l.id.Partition, offset, err)
	l.a.readFailure.Store(&readFailure{err.Error(), time.Now()})
	l.a.warnLimited("a consumer cannot read from the archive", "err", err)
	return err
}
