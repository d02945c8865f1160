package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const (
	// maxPacked is how long records stay only in packs.
	maxPacked = 6 * time.Hour
	// turnChunks is how many chunks a partition uploads before the next has its turn.
	turnChunks = 4
)

// errCompacted means that compaction has changed what an upload was reading.
var errCompacted = errors.New("the log was compacted meanwhile")

// job brings one partition's entry up to the last stable offset.
type job struct {
	report
	*upload
	topic   *metadata.Topic
	policy  *replication.Policy
	replica *replication.Partition
	log     *log.Log
	stable  int64

	entry    archive.Partition // consistent after each turn
	packed   bool              // the entry needs this round's packs
	replaced int64             // see archive.Partition.Replaces
}

// turn reports whether the job needs another.
func (j *job) turn(ctx context.Context, buffer *archive.Blocks) (more bool) {
	next := j.entry
	more, err := j.advance(ctx, &next, buffer)
	switch {
	case err == nil:
		if next.End != j.entry.End || next.Term == 0 {
			term, _ := j.log.TermAt(segment.Offset(next.End - 1))
			next.Term = uint64(term)
		}
		j.entry = next
		return more
	case errors.Is(err, errCompacted), errors.Is(err, log.ErrOffsetOutOfRange): // the next turn sees that
		return true
	case !errors.Is(err, log.ErrClosed):
		j.fail(fmt.Errorf("%s-%d: %w", j.topic.Name, j.ID.Partition, err))
	}
	return false
}

func (j *job) advance(ctx context.Context, e *archive.Partition, buffer *archive.Blocks) (more bool, err error) {
	assigned, local := j.topic.Partitions[j.ID.Partition], int64(j.log.StartOffset())
	if j.beyondCut(max(segment.Offset(local), j.log.CompactionProgress().End)) {
		return false, nil
	}
	facts := readLogFacts(j.log, *e, assigned)
	e.NeedsCopy = e.NeedsCopy || diverges(*e, facts)
	if err := j.moveStart(ctx, e, local, facts.recovery); err != nil {
		return false, err
	}
	e.Recovery = facts.recovery
	// Compaction may have dropped the tombstone of a key that the chunks have.
	compaction := j.log.CompactionProgress()
	if e.NeedsCopy = e.NeedsCopy || int64(compaction.End) > e.ChunkEnd(); !e.NeedsCopy {
		if more, err = j.append(ctx, e, buffer); more || err != nil {
			return more, err
		}
	}
	if int64(compaction.End) > max(e.Compacted, local) {
		e.CompactedAt = cmp.Or(e.CompactedAt, j.now.UnixMilli())
	}
	outdated := e.CompactedAt > 0 && (j.now.Sub(time.UnixMilli(e.CompactedAt)) > j.settings().Keep ||
		archive.Sum(e.Pages...).Bytes > 2*j.log.Size())
	if e.NeedsCopy || e.Copy != nil || outdated {
		return j.copy(ctx, e, buffer, local)
	}
	return false, nil
}

// moveStart follows the local start, or applies the retention of a tiered partition.
func (j *job) moveStart(ctx context.Context, e *archive.Partition, local int64, recovery uint64) error {
	// DeleteRecords raises this before it trims, so it is read after the local start.
	known := j.view().ArchiveStart(j.ID.Topic, j.ID.Partition)
	// A log that was rolled back gives the offsets below its old start to new records.
	rolledBack := e.NeedsCopy || e.Recovery != recovery
	if rolledBack && known.Tiered && int64(known.Start) > local {
		j.replaced = int64(known.Start)
	}
	if j.replaced == int64(known.Start) {
		known.Start = min(known.Start, segment.Offset(local))
	}
	start := local
	if e.Tiered, e.Retained, e.Replaces = j.topic.Tiered(), 0, j.replaced; e.Tiered && known.Tiered {
		start = int64(known.Start)
		if j.steady && !e.NeedsCopy {
			expired, err := j.expired(ctx, *e)
			if start = max(start, expired); err != nil {
				return err
			}
		}
	} else if local > max(e.End, int64(known.Start)) && e.End > 0 && !j.expiresBetweenPoints() {
		j.warnLimited("retention has removed records before the archive had them", "topic", j.topic.Name, "partition", j.ID.Partition, "from", e.End, "to", local)
	}
	if e.Tiered {
		e.Retained = start
	}
	if err := j.writer.Trim(ctx, e, min(start, local)); err != nil || e.ChunkEnd() >= local {
		return err
	}
	j.warnLimited("neither the archive nor the disks have some offsets; millrace topic trim passes them",
		"topic", j.topic.Name, "partition", j.ID.Partition, "from", e.ChunkEnd(), "to", local)
	return j.writer.Extend(ctx, e, archive.Lost(e.ChunkEnd(), local, j.now.UnixMilli()))
}

// expiresBetweenPoints reports whether the topic's keys, as those of locks, are meant to expire sooner
// than an upload is sure to come.
func (j *job) expiresBetweenPoints() bool {
	retention := j.Configs.Topic(j.topic).KeyRetention
	return retention >= 0 && retention < 2*j.settings().Interval
}

// expired returns the start that a tiered partition's retention calls for. As on the disks, records
// must be old both by their timestamps and by the broker's clock.
func (j *job) expired(ctx context.Context, e archive.Partition) (int64, error) {
	r, now := j.policy.Retention, j.now.UnixMilli()
	if start, _ := j.log.Expired(r, j.now, math.MaxInt64); start > j.log.StartOffset() {
		return int64(start), nil
	}
	return j.base.Expired(ctx, e, func(chunks archive.Extent, newer int64) bool {
		newest := chunks.Uploaded
		if chunks.MaxTimestamp <= now {
			newest = max(newest, chunks.MaxTimestamp)
		}
		return r.Bytes >= 0 && newer >= r.Bytes || r.Age >= 0 && now-newest > r.Age.Milliseconds()
	})
}

// append continues the entry in chunks, or in the pack if it has little and nothing waits for it.
func (j *job) append(ctx context.Context, e *archive.Partition, buffer *archive.Blocks) (more bool, err error) {
	from, awaited := segment.Offset(e.ChunkEnd()), j.log.CompactionProgress().Horizon
	if j.policy.Local != nil {
		awaited, _ = j.policy.ExpiredLocally(j.log, j.now, math.MaxInt64)
	}
	chunks := awaited > from || e.Packed.Round > 0 && j.now.Sub(time.UnixMilli(e.Packed.Since)).Abs() > maxPacked
	buffer.Reset(e.End)
	if room := min(j.chunkBytes/4, j.chunkBytes-int(e.Packed.Bytes)); !chunks {
		err = j.read(buffer, j.stable, room, math.MaxInt64)
		chunks = buffer.Len() >= room
	}
	if chunks && e.End > int64(from) {
		buffer.Reset(int64(from))
	} else if buffer.Len() > 0 && !j.throttle.take(j.reading, int64(buffer.Len()), j.copyRate) {
		return false, err
	}
	if chunks && err == nil {
		more, err = j.writeChunks(ctx, e, buffer, j.stable)
	}
	if j.log.CompactionProgress().End > from {
		return false, errCompacted
	}
	if sum := buffer.Sum(); !chunks && err == nil && sum.Bytes > 0 {
		e.End, e.Packed = sum.End, archive.Packed{Round: cmp.Or(e.Packed.Round, j.base.Number+1), Since: cmp.Or(e.Packed.Since, j.now.UnixMilli()),
			Records: e.Packed.Records + sum.Records, Bytes: e.Packed.Bytes + sum.Bytes}
		j.packed = true
		j.addToPack(ctx, j.ID, buffer)
	}
	return more, err
}

// copy works on a full copy, which replaces the entry once it is complete. A replica that has
// compacted further may lack the tombstone of a key that was copied, so the copy then starts over.
func (j *job) copy(ctx context.Context, e *archive.Partition, buffer *archive.Blocks, local int64) (more bool, err error) {
	j.holds.pause(j.ID, 3*j.settings().Interval+uploadGrace)
	compaction := j.log.CompactionProgress()
	if j.beyondCut(compaction.End) {
		return false, errCompacted
	}
	c := archive.Copy{Partition: e.Below(local), LeaderTerm: uint64(j.Term), Swaps: compaction.Swaps}
	if e.Copy != nil && e.Copy.LeaderTerm == c.LeaderTerm && e.Copy.Swaps == c.Swaps && e.Copy.End >= local {
		c = *e.Copy
	}
	buffer.Reset(c.End)
	if more, err = j.writeChunks(ctx, &c.Partition, buffer, max(j.stable, int64(compaction.End))); err != nil {
		return false, err
	} else if j.log.CompactionProgress().Swaps != c.Swaps {
		return false, errCompacted
	}
	if e.Copy = &c; more {
		return true, nil
	}
	j.holds.resume(j.ID)
	c.Recovery, c.Tiered, c.Retained, c.Replaces, c.Compacted = e.Recovery, e.Tiered, e.Retained, e.Replaces, int64(compaction.End)
	err = j.writer.Trim(ctx, &c.Partition, min(e.Start, local))
	*e = c.Partition
	return false, err
}

// writeChunks uploads a turn's chunks. The buffer begins at the chunk end.
func (j *job) writeChunks(ctx context.Context, e *archive.Partition, buffer *archive.Blocks, until int64) (more bool, err error) {
	var chunks []archive.Extent
	for ; len(chunks) < turnChunks; buffer.Reset(buffer.End) {
		if err := j.read(buffer, until, j.chunkBytes, j.copyRate); err != nil {
			return false, err
		} else if buffer.Len() == 0 {
			break
		}
		chunk, err := j.writer.Chunk(ctx, buffer)
		if err != nil {
			return false, err
		}
		chunk.Uploaded = time.Now().UnixMilli()
		chunks = append(chunks, chunk)
	}
	more = buffer.End < until && (len(chunks) == turnChunks || j.reading.Err() != nil)
	return more, j.writer.Extend(ctx, e, chunks...)
}

// read fills the buffer up to an offset, a size, or the end of the round.
func (j *job) read(buffer *archive.Blocks, until int64, size int, rate int64) error {
	for buffer.End < until && buffer.Len() < size {
		s, aborted, err := j.log.ReadCommitted(segment.Offset(buffer.End), segment.Offset(until), int64(min(size-buffer.Len(), 1<<20)), true)
		batches := s.Bytes
		if s.File != nil {
			batches = buffer.Room(int(s.Length))
			_, err = s.File.ReadAt(batches, s.Position)
		}
		if s.Release(); err != nil || !j.throttle.take(j.reading, s.Length, rate) {
			return err
		}
		if err := buffer.Append(batches, aborted, int64(s.Next)); err != nil || s.Length == 0 {
			return err
		}
	}
	return nil
}
