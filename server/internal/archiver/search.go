package archiver

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

// searchTimeout is shorter than readTimeout, since a search holds one of the broker's few slots.
const searchTimeout = 5 * time.Second

// search looks for timestamps among a partition's offsets that only the archive has.
type search struct {
	*tieredLog
	ctx        context.Context
	point      *published
	start, end int64
	// from is the least timestamp of interest.
	from int64
}

// loaded repeats a look into the cache until its download has ended.
func loaded[T any](s *search, get func() (T, error)) (T, error) {
	woken := make(chan struct{}, 1)
	defer s.Subscribe(woken)()
	for {
		if value, err := get(); err != routing.ErrLoading || !await(s.ctx, woken, time.Second) {
			return value, err
		}
	}
}

// visitor gets records until it returns false. whole may take an extent by its largest timestamp.
type visitor struct {
	record func(offset segment.Offset, timestamp int64) bool
	whole  func(archive.Extent)
}

// run visits the archived records from the search's start to its end.
func (s *search) run(v visitor) error {
	if s.start >= s.end {
		return nil
	}

	err := s.visitPages(v)
	return s.failed(segment.Offset(s.start), err)
}

func (s *search) visitPages(v visitor) (err error) {
	s.point, err = loaded(s, s.root)
	if err != nil {
		return err
	}

	entry := s.point.entry(s.id)
	if entry.ChunkEnd() < s.end {
		return errNotArchived
	}

	_, err = s.visit(entry.Pages, 2, v)
	return err
}

func (s *search) visit(extents []archive.Extent, depth int, v visitor) (done bool, err error) {
	for _, e := range archive.From(extents, s.start) {
		switch {
		case e.Start >= s.end, e.MaxTimestamp < s.from:
		case v.whole != nil && e.Start >= s.start && e.End <= s.end:
			v.whole(e)
		case depth == 0:
			done, err = s.visitBlock(e, v)
		default:
			if extents, err = loaded(s, func() ([]archive.Extent, error) { return s.a.downloads.list(s.point, e, s.Log) }); err == nil {
				done, err = s.visit(extents, depth-1, v)
			}
		}
		if done || err != nil {
			break
		}
	}
	return done, err
}

func (s *search) visitBlock(e archive.Extent, v visitor) (done bool, err error) {
	data, err := loaded(s, func() ([]byte, error) { return s.a.downloads.block(s.point, e, s.Log) })
	for len(data) > 0 && !done && err == nil {
		h, fault := segment.DecodeHeader(data)
		if fault != nil || h.FrameSize() > len(data) {
			return false, cmp.Or(fault, io.ErrUnexpectedEOF)
		}
		if h.MaxTimestamp >= s.from && int64(h.NextOffset()) > s.start {
			err = segment.Times(data[:h.FrameSize()], func(offset segment.Offset, timestamp int64) bool {
				done = timestamp >= s.from && int64(offset) >= s.start && int64(offset) < min(s.end, e.End) && !v.record(offset, timestamp)
				return !done
			})
		}
		data = data[h.FrameSize():]
	}
	return done, err
}

// first returns the first archived record of a range whose timestamp is at least from.
func (l *tieredLog) first(ctx context.Context, from int64, start, end segment.Offset) (offset segment.Offset, timestamp int64, found bool, err error) {
	s := &search{tieredLog: l, ctx: ctx, start: int64(start), end: int64(end), from: from}
	err = s.run(visitor{record: func(o segment.Offset, t int64) bool {
		offset, timestamp, found = o, t, true
		return false
	}})
	return offset, timestamp, found, err
}

// OffsetForTime implements routing.Log. It searches the local log first, so that it misses nothing
// that leaves the disk meanwhile.
func (l *tieredLog) OffsetForTime(from int64, limit segment.Offset) (segment.Offset, int64, bool, error) {
	offset, timestamp, found, err := l.Log.OffsetForTime(from, limit)
	ctx, cancel := context.WithTimeout(l.a.stopping, searchTimeout)
	defer cancel()
	end := min(limit, l.LocalStart())
	if offset, timestamp, found, err := l.first(ctx, from, l.StartOffset(), end); found || err != nil {
		return offset, timestamp, found, err
	}
	return offset, timestamp, found, err
}

// MaxTimestamp implements routing.Log.
func (l *tieredLog) MaxTimestamp(limit segment.Offset) (segment.Offset, int64, bool, error) {
	offset, timestamp, found, err := l.Log.MaxTimestamp(limit)
	ctx, cancel := context.WithTimeout(l.a.stopping, searchTimeout)
	defer cancel()
	s := &search{tieredLog: l, ctx: ctx, end: int64(min(limit, l.LocalStart())), start: int64(l.StartOffset()), from: timestamp}
	err = cmp.Or(err, s.run(visitor{whole: func(e archive.Extent) { s.from = e.MaxTimestamp }, record: func(_ segment.Offset, t int64) bool {
		s.from = t
		return true
	}}))
	if err == nil {
		if offset, timestamp, found, err := l.first(ctx, s.from, segment.Offset(s.start), segment.Offset(s.end)); found || err != nil {
			return offset, timestamp, found, err
		}
	}
	return offset, timestamp, found, err
}

// TimestampAt implements replication.Archive.
func (a *Archiver) TimestampAt(ctx context.Context, id replication.GroupID, l *log.Log, offset segment.Offset) int64 {
	if _, timestamp, found, _ := (&tieredLog{l, a, id}).first(ctx, 0, offset, l.StartOffset()); found {
		return timestamp
	}
	return -1
}
