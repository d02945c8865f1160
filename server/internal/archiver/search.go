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

const (
	// searchTimeout is how long a search waits while no download makes progress. It is shorter than
	// readTimeout, so that a client hears of a failing store before it gives its request up.
	searchTimeout = 5 * time.Second
	// ownSearches is the number of slots for the broker's own searches: those of queues and of the lag.
	ownSearches = 4
)

// searcher searches a tieredLog. See routing.TieredLog.Searcher.
type searcher struct {
	log   *tieredLog
	ctx   context.Context
	slots routing.SearchSlots
}

// Searcher implements routing.TieredLog.
func (l *tieredLog) Searcher(ctx context.Context, slots routing.SearchSlots) routing.Searcher {
	return searcher{log: l, ctx: ctx, slots: slots}
}

// OffsetForTime implements routing.Log.
func (l *tieredLog) OffsetForTime(from int64, limit segment.Offset) (segment.Offset, int64, bool, error) {
	return l.Searcher(l.a.stopping, l.a.searches).OffsetForTime(from, limit)
}

// MaxTimestamp implements routing.Log.
func (l *tieredLog) MaxTimestamp(limit segment.Offset) (segment.Offset, int64, bool, error) {
	return l.Searcher(l.a.stopping, l.a.searches).MaxTimestamp(limit)
}

// search looks for timestamps among a partition's offsets that only the archive has.
type search struct {
	*tieredLog
	ctx        context.Context
	slots      routing.SearchSlots
	point      *published
	start, end int64
	// from is the least timestamp of interest.
	from int64
}

func (r searcher) newSearch(from int64, start, end segment.Offset) *search {
	return &search{tieredLog: r.log, ctx: r.ctx, slots: r.slots, start: int64(start), end: int64(end), from: from}
}

// loaded repeats a look into the cache until its download has ended. It gives up on a store that is
// silent, but not on one that is busy with the downloads of other partitions.
func loaded[T any](s *search, get func() (T, error)) (T, error) {
	woken := make(chan struct{}, 1)
	defer s.Subscribe(woken)()
	ctx, cancel := s.a.bounded(s.ctx, readTimeout)
	defer cancel()

	value, err := get()
	began := time.Now()
	for err == routing.ErrLoading {
		silence := min(time.Since(began), s.a.downloads.sinceProgress())
		if silence >= searchTimeout || !await(ctx, woken, time.Second) {
			break
		}
		value, err = get()
	}
	return value, err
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
			done, err = loaded(s, func() (bool, error) { return s.visitBlock(e, v) })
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

// visitBlock visits the records of a block, or returns routing.ErrLoading. It takes the block only once it
// has a slot, since the cache does not count what it has evicted.
func (s *search) visitBlock(e archive.Extent, v visitor) (done bool, err error) {
	// The search's own time limit is for the store, so a block in the cache is visited even after that.
	if s.slots.Acquire(s.a.stopping) != nil {
		return false, log.ErrClosed
	}
	defer s.slots.Release()

	data, err := s.a.downloads.block(s.point, e, s.Log)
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
func (r searcher) first(from int64, start, end segment.Offset) (offset segment.Offset, timestamp int64, found bool, err error) {
	err = r.newSearch(from, start, end).run(visitor{record: func(o segment.Offset, t int64) bool {
		offset, timestamp, found = o, t, true
		return false
	}})
	return offset, timestamp, found, err
}

func (r searcher) local() routing.Searcher { return r.slots.Searcher(r.ctx, r.log.Log) }

// OffsetForTime implements routing.Searcher. It searches the local log first, so that it misses nothing
// that leaves the disk meanwhile.
func (r searcher) OffsetForTime(from int64, limit segment.Offset) (segment.Offset, int64, bool, error) {
	offset, timestamp, found, err := r.local().OffsetForTime(from, limit)

	end := min(limit, r.log.LocalStart())
	if offset, timestamp, found, err := r.first(from, r.log.StartOffset(), end); found || err != nil {
		return offset, timestamp, found, err
	}
	return offset, timestamp, found, err
}

// MaxTimestamp implements routing.Searcher.
func (r searcher) MaxTimestamp(limit segment.Offset) (segment.Offset, int64, bool, error) {
	offset, timestamp, found, err := r.local().MaxTimestamp(limit)
	if err != nil {
		return 0, 0, false, err
	}

	end := min(limit, r.log.LocalStart())
	start := r.log.StartOffset()
	s := r.newSearch(timestamp, start, end)
	err = s.run(visitor{whole: func(e archive.Extent) { s.from = e.MaxTimestamp }, record: func(_ segment.Offset, t int64) bool {
		s.from = t
		return true
	}})
	if err != nil {
		return 0, 0, false, err
	}

	if offset, timestamp, found, err := r.first(s.from, start, end); found || err != nil {
		return offset, timestamp, found, err
	}
	return offset, timestamp, found, nil
}

// TimestampAt implements replication.Archive.
func (a *Archiver) TimestampAt(ctx context.Context, id replication.GroupID, l *log.Log, offset segment.Offset) int64 {
	r := searcher{log: &tieredLog{l, a, id}, ctx: ctx, slots: a.searches}
	if _, timestamp, found, _ := r.first(0, offset, l.StartOffset()); found {
		return timestamp
	}
	return -1
}
