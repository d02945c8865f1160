package keyindex

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// The limits of one response. Its last record may pass the second.
const (
	pageRecords = 1000
	pageBytes   = 16 << 20
)

// ErrTooSlow is the error of a read whose context has ended.
var ErrTooSlow = errors.New("the records lie in too many batches to be read in time; ask for fewer")

// errOutdated is the error of a read that has led to an erased record.
var errOutdated = errors.New("the key index is loading after an erasure; try again")

// missingError is an offset from the index that the log does not have.
type missingError segment.Offset

func (e missingError) Error() string {
	return fmt.Sprintf("the log has no record at offset %d", int64(e))
}

// Read serves a request with uncompressed batches. It sees all that was committed before the call.
func (x *Index) Read(ctx context.Context, r tags.KeyRequest, from segment.Offset) (frames []byte, response tags.KeyResponse, err error) {
	if r.Soonest > 0 {
		due, err := x.Soonest(ctx, min(r.Soonest, tags.MaxListed), math.MaxInt64, pageBytes)
		return due.Frames, tags.KeyResponse{Pending: due.pending}, err
	}

	key := hashOf(r.Key)
	erased := x.Erased()
	err = x.reading(ctx, func(start segment.Offset) error {
		version, err := x.version(ctx, key, start)
		if err != nil {
			return err
		}
		offsets, previous := x.history(version, max(from, start), r.History)
		response = tags.KeyResponse{Version: int64(version), Previous: int64(previous)}
		frames, _, err = x.extract(ctx, offsets, pageBytes, pageBytes)
		return err
	})

	if err == nil && len(frames) > 0 && wantsLastRecord(r, from) {
		id := recordID{index: x.id, erased: erased, offset: segment.Offset(response.Version)}
		x.budget.records.put(id, frames, x.budget.cacheLimit())
	}
	return frames, response, err
}

// version returns a key's version after a whole batch, since the table may have only a part of one.
func (x *Index) version(ctx context.Context, key hash, start segment.Offset) (segment.Offset, error) {
	x.mu.Lock()
	l, end := &lookup{key, start, x.table.version(key, start)}, x.end
	if x.partial && (l.version == absent || l.version >= end) {
		x.lookups = append(x.lookups, l)
		end++
	}
	x.mu.Unlock()
	if err := x.Await(ctx, end); err != nil {
		return 0, err
	}
	return l.version, nil
}

// lookup is a read that gets its version when the index next advances.
type lookup struct {
	key            hash
	start, version segment.Offset
}

// reading calls read once the index has reached the high watermark, and again if compaction or
// retention has removed a record between its look-up and its read.
func (x *Index) reading(ctx context.Context, read func(start segment.Offset) error) error {
	for last := missingError(absent); ; {
		// The start comes first, or a key that was written again just before a trim could seem absent.
		start := x.log.StartOffset()
		if err := x.Await(ctx, x.log.HighWatermark()); err != nil {
			return err
		}

		err := read(start)
		missing, ok := errors.AsType[missingError](err)
		if !ok || ctx.Err() != nil {
			return err
		}
		if missing == last {
			return x.explain(missing)
		}
		last = missing
	}
}

// explain returns the error for a record that the index has and the log lacks. If an erasure may have removed
// the record, it has the index built anew.
//
// An erasure alone does not do that, since writers wait while an index loads. It forgets the keys that are
// erased whole, so only the history of a key that was written again leads to such a record.
func (x *Index) explain(missing missingError) error {
	if x.Erased() == x.erasedAtStart {
		return missing
	}

	select {
	case x.outdated <- struct{}{}:
	default:
	}
	return errOutdated
}

// Erased changes when an erasure has been carried out. Records that were read before that must not be used again.
func (x *Index) Erased() uint64 { return x.log.Erased() }

// history returns the first page of a key's offsets from one on, or without all only the last, and
// the version before them.
func (x *Index) history(version, from segment.Offset, all bool) (offsets []segment.Offset, previous segment.Offset) {
	var chunk *[chunkLen]segment.Offset
	for number := absent; version >= from; version = chunk[version%chunkLen] {
		if offsets = append(offsets, version); len(offsets) == 2*pageRecords {
			offsets = slices.Delete(offsets, 0, pageRecords)
		}
		if all && number != version/chunkLen {
			number = version / chunkLen
			x.mu.Lock()
			chunk = x.table.previous[number]
			x.mu.Unlock()
		}
		if chunk == nil {
			version = absent
			break
		}
	}
	slices.Reverse(offsets)
	return offsets[:min(len(offsets), pageRecords)], version
}

// extract reads the records at the first n of some ascending offsets. It stops once it has more than
// maxBytes, or has inflated more than maxInflated.
func (x *Index) extract(ctx context.Context, offsets []segment.Offset, maxBytes int, maxInflated int64) (frames []byte, n int, err error) {
	for n < len(offsets) && len(frames) <= maxBytes && maxInflated >= 0 {
		if ctx.Err() != nil {
			return nil, 0, ErrTooSlow
		}
		slice, err := x.log.Read(offsets[n], math.MaxInt64, 1, true)
		if errors.Is(err, log.ErrOffsetOutOfRange) || err == nil && slice.Length == 0 {
			return nil, 0, missingError(offsets[n])
		} else if err != nil {
			return nil, 0, err
		}
		stored, err := slice.Load()
		if slice.Release(); err != nil {
			return nil, 0, err
		}
		more, found, inflated, err := segment.Extract(frames, stored, offsets[n:], maxBytes)
		if found == 0 {
			return nil, 0, cmp.Or[error](err, missingError(offsets[n]))
		}
		frames, n, maxInflated = more, n+found, maxInflated-inflated
	}
	return frames, n, nil
}

// Due holds pending records of a schedule.
type Due struct {
	Frames  []byte           // the records, by offset
	Order   []segment.Offset // their offsets, in the order of delivery
	pending int              // how many the partition had in all
}

// Soonest reads the first pending records that are due by a time: at most n, of about maxBytes.
func (x *Index) Soonest(ctx context.Context, n int, until int64, maxBytes int) (d Due, err error) {
	err = x.reading(ctx, func(start segment.Offset) (err error) {
		x.mu.Lock()
		d.Order = x.table.soonest(n, until, start)
		d.pending, _ = x.table.size()
		x.mu.Unlock()
		// The index does not know their sizes. It halves the list, because how many fit in the
		// order of the log says nothing about the order of delivery.
		for read := 0; ; d.Order = d.Order[:len(d.Order)/2] {
			d.Frames, read, err = x.extract(ctx, slices.Sorted(slices.Values(d.Order)), maxBytes, math.MaxInt64)
			if err != nil || read == len(d.Order) {
				return err
			}
		}
	})
	return d, err
}

// Current removes the records that are no longer the last of their key, in place.
func (x *Index) Current(ctx context.Context, records []segment.Record) ([]segment.Record, error) {
	err, start := x.Await(ctx, x.log.HighWatermark()), x.log.StartOffset()
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.DeleteFunc(records, func(r segment.Record) bool { return x.table.version(hashOf(r.Key), start) != r.Offset }), err
}

// Claims reads the unfinished claims of a schedule.
func (x *Index) Claims(ctx context.Context) (frames []byte, err error) {
	err = x.reading(ctx, func(segment.Offset) (err error) {
		x.mu.Lock()
		offsets := slices.Sorted(maps.Values(x.table.claims))
		x.mu.Unlock()
		frames, _, err = x.extract(ctx, offsets, math.MaxInt, math.MaxInt64)
		return err
	})
	return frames, err
}

// Stats describes an index at one moment.
type Stats struct {
	// Keys counts the present keys, which in a schedule are the pending records.
	Keys int
	// NextDue is in Unix milliseconds, and math.MaxInt64 if no record is pending.
	NextDue int64
	// Changed is closed when these figures may have changed.
	Changed <-chan struct{}
}

// Stats does not touch the disk.
func (x *Index) Stats() Stats {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := Stats{NextDue: math.MaxInt64, Changed: x.moved}
	for i := range x.table.shards {
		shard := &x.table.shards[i]
		s.Keys += len(shard.versions)
		if shard.timers.len() > 0 {
			s.NextDue = min(s.NextDue, shard.timers.first().due)
		}
	}
	return s
}
