package archiver

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

const (
	// turnChunks is how many chunks a partition uploads before the next has its turn.
	turnChunks = 4
	// readBytes is the most that one read of a log asks for.
	readBytes = 1 << 20
	// unthrottled is the rate of a read that is not limited.
	unthrottled = math.MaxInt64
)

// errCompacted means that compaction has changed what an upload was reading.
var errCompacted = errors.New("the log was compacted meanwhile")

// job brings one partition's entry up to the last stable offset. It reads the log and writes the
// store; plan.go and deletion.go decide what.
type job struct {
	upload  *upload
	report  report // as of the job's creation, without an entry
	topic   *metadata.Topic
	policy  *policies.Topic
	replica *replication.Partition
	log     *log.Log
	stable  int64 // the offset to reach

	entry    archive.Partition // consistent after each turn
	packed   bool              // the entry needs this round's packs
	replaces int64             // see startFacts.replaces
	// finished is the offset below which all records have expired, and no reader needs them. It is 0
	// unless the retention waits for readers, and those have answered.
	finished int64

	// logOrders are the orders whose records the log may still have. chunkOrders are those of the
	// entry's pass over its chunks.
	logOrders, chunkOrders log.Erasures
}

// turn works on the partition for a bounded time, and reports whether it needs another turn. A turn
// that fails leaves the entry as it was.
func (j *job) turn(ctx context.Context, buffer *archive.Blocks) (more bool) {
	next := j.entry
	more, err := j.advance(ctx, &next, buffer)

	switch {
	case errors.Is(err, errCompacted), errors.Is(err, log.ErrOffsetOutOfRange):
		// Cleanup has changed the log during the turn. The next one sees that from its beginning.
		return true
	case errors.Is(err, log.ErrClosed):
		// The replica has moved or was deleted, or the broker stops.
		return false
	case err != nil:
		j.upload.fail(fmt.Errorf("%s-%d: %w", j.topic.Name, j.report.ID.Partition, err))
		return false
	}

	if next.End != j.entry.End || next.Term == 0 {
		term, _ := j.log.TermAt(segment.Offset(next.End - 1)) // 0 stands for unknown
		next.Term = uint64(term)
	}
	j.entry = next
	return more
}

// advance does the steps of one turn on an entry.
func (j *job) advance(ctx context.Context, e *archive.Partition, buffer *archive.Blocks) (more bool, err error) {
	now := j.upload.now
	facts := readLogFacts(j.log, *e, j.topic.Partitions[j.report.ID.Partition])
	if j.cleanedPastScheduleEnd(segment.Offset(max(facts.start, j.compactedEnd()))) {
		return false, nil
	}

	if diverges(*e, facts) {
		e.OrderCopy()
	}
	if err := j.moveStart(ctx, e, facts); err != nil {
		return false, err
	}
	e.Recovery = facts.recovery

	compactedEnd := j.compactedEnd() // anew, since moveStart may have waited for the store
	if compactedBeyondChunks(*e, compactedEnd) {
		e.OrderCopy()
	}
	if e.State() != archive.AwaitingCopy {
		more, err := j.append(ctx, e, buffer)
		if more || err != nil {
			return more, err
		}
	}

	e.CompactedAt = compactedAt(*e, j.compactionFacts(*e, facts.start), now)
	if copyDue(*e, j.log.Size(), j.upload.keep, now) {
		return j.copy(ctx, e, buffer, facts.start)
	}
	return false, nil
}

func (j *job) compactedEnd() int64 { return int64(j.log.CompactionProgress().End) }

func (j *job) compactionFacts(e archive.Partition, localStart int64) compactionFacts {
	progress := j.log.CompactionProgress()
	version := versionOf(e, j.report.Term, progress.Swaps)
	return compactionFacts{
		localStart:   localStart,
		compactedEnd: int64(progress.End),
		sameAsCopied: j.upload.lastCopies.is(j.report.ID, version),
	}
}

// moveStart carries out planStart: it drops the entry's chunks below the new start.
func (j *job) moveStart(ctx context.Context, e *archive.Partition, local logFacts) error {
	id := j.report.ID
	facts := startFacts{
		topicTiered: j.topic.Tiered(),
		recorded:    j.upload.broker.view().ArchiveStart(id.Topic, id.Partition),
		replaces:    j.replaces,
		log:         local,
	}
	if retentionApplies(*e, facts) {
		expiredBelow, err := j.expiredBelow(ctx, *e, j.unconditionalRetention())
		if err != nil {
			return err
		}
		facts.expiredBelow = max(expiredBelow, j.finished)
	}

	plan := planStart(*e, facts)
	if plan.missed {
		j.warnOfMissed(e.End, local.start)
	}

	j.replaces = plan.replaces
	e.Tiered = facts.topicTiered
	e.Retained = plan.retained
	e.Replaces = plan.replaces
	if err := j.upload.writer.Trim(ctx, e, plan.keepFrom); err != nil {
		return err
	}

	if e.ChunkEnd() < local.start {
		// The store has lost records that had left the disks.
		return j.markLost(ctx, e, local.start)
	}
	return nil
}

// unconditionalRetention returns the retention that applies now, whatever readers need.
func (j *job) unconditionalRetention() log.Retention {
	if !j.upload.steady {
		// The wall clock has jumped, so all records may look old.
		return j.policy.WithoutAgeLimits().Retention
	}
	return j.policy.Unconditional()
}

// expiredBelow returns the start that a retention calls for in a tiered partition.
func (j *job) expiredBelow(ctx context.Context, e archive.Partition, retention log.Retention) (int64, error) {
	now := j.upload.reached
	start, _ := j.log.Expired(retention, now, math.MaxInt64)
	if start > j.log.StartOffset() {
		// Even some local records have expired, and with them all older ones.
		return int64(start), nil
	}

	return j.upload.base.Expired(ctx, e, func(chunks archive.Extent, newerBytes int64) bool {
		return chunksExpired(chunks, newerBytes, retention, now)
	})
}

// warnOfMissed logs that local retention was faster than the uploads, unless it is meant to be.
func (j *job) warnOfMissed(from, to int64) {
	b := j.upload.broker
	if expiresBetweenPoints(b.Configs.Topic(j.topic).KeyRetention, b.settings().Interval) {
		return
	}

	b.warnLimited("retention has removed records before the archive had them",
		"topic", j.topic.Name, "partition", j.report.ID.Partition, "from", from, "to", to)
}

// markLost covers the offsets from the chunks' end up to end with a chunk that is never written, so
// that readers fail there instead of skipping them.
func (j *job) markLost(ctx context.Context, e *archive.Partition, end int64) error {
	j.upload.broker.warnLimited("neither the archive nor the disks have some offsets; millrace topic trim passes them",
		"topic", j.topic.Name, "partition", j.report.ID.Partition, "from", e.ChunkEnd(), "to", end)

	lost := archive.Lost(e.ChunkEnd(), end, j.upload.now.UnixMilli())
	return j.upload.writer.Extend(ctx, e, lost)
}

// destination says where a partition's new records go.
type destination int

const (
	toPack destination = iota
	toChunks
	// toNextRound means that the time for reading has ended while the throttle held the records.
	toNextRound
)

// append continues the entry with the log's new records.
func (j *job) append(ctx context.Context, e *archive.Partition, buffer *archive.Blocks) (more bool, err error) {
	before := *e

	to, err := j.readNew(*e, buffer)
	if to == toNextRound {
		return false, nil
	}
	if err == nil && to == toChunks {
		more, err = j.writeChunks(ctx, e, buffer, j.stable)
	}

	if compactedBeyondChunks(before, j.compactedEnd()) {
		// The reads may have met compacted segments, which also explains an error.
		return false, errCompacted
	}
	if err != nil {
		return false, err
	}

	if records := buffer.Sum(); to == toPack && records.Bytes > 0 {
		*e = withPacked(*e, records, j.upload.base.Number+1, j.upload.now)
		j.packed = true
		j.upload.addToPack(ctx, j.report.ID, buffer)
	}
	return more, nil
}

// readNew finds out where the new records go. For a pack it leaves them all in the buffer. For chunks
// the buffer begins at the chunks' end, and may have the first of them.
func (j *job) readNew(e archive.Partition, buffer *archive.Blocks) (destination, error) {
	if chunksDue(e, j.cleanupGoal(), j.upload.now) {
		buffer.Reset(e.ChunkEnd())
		return toChunks, nil
	}

	// Only a read tells how much is new. The throttle is charged below, if the records are used.
	room := packRoom(e, j.upload.chunkBytes)
	buffer.Reset(e.End)
	if err := j.read(buffer, j.stable, room, unthrottled); err != nil {
		return toPack, err
	}

	to := toPack
	if buffer.Len() >= room {
		to = toChunks
	}

	if to == toChunks && e.End > e.ChunkEnd() {
		// The chunks must first take the records that are in packs.
		buffer.Reset(e.ChunkEnd())
	}
	if buffer.Len() > 0 && !j.upload.throttle.take(j.upload.reading, j.topic, int64(buffer.Len()), j.upload.copyRate) {
		return toNextRound, nil
	}
	return to, nil
}

// cleanupGoal returns the offset up to which local retention or compaction would go, if the archive
// let them. A tiered topic is never compacted.
func (j *job) cleanupGoal() int64 {
	if j.policy.Local != nil {
		expired, _ := j.policy.ExpiredLocally(j.log, j.upload.now, math.MaxInt64)
		return int64(expired)
	}
	return int64(j.log.CompactionProgress().Horizon)
}

// copy works on a full copy of the log, which replaces the entry's records once it is complete.
func (j *job) copy(ctx context.Context, e *archive.Partition, buffer *archive.Blocks, localStart int64) (more bool, err error) {
	// The pause outlasts the time to the next round, and ends by itself if none comes.
	id := j.report.ID
	j.upload.cleaners.pause(id, 3*j.upload.broker.settings().Interval+uploadGrace)

	compaction := j.log.CompactionProgress()
	if j.cleanedPastScheduleEnd(compaction.End) {
		return false, errCompacted
	}

	// The copy takes all compacted segments, since a record in one may have replaced an earlier one.
	c := planCopy(*e, localStart, j.report.Term, compaction.Swaps)
	buffer.Reset(c.End)
	more, err = j.writeChunks(ctx, &c.Partition, buffer, max(j.stable, int64(compaction.End)))
	if err != nil {
		return false, err
	}

	if j.log.CompactionProgress().Swaps != c.Swaps {
		// A cleaner that had begun before the pause has replaced a segment.
		return false, errCompacted
	}
	if more {
		e.SuspendCopy(c)
		return true, nil
	}

	// The start may have risen since the copy began.
	j.upload.cleaners.resume(id)
	keepFrom := min(e.Start, localStart)
	e.FinishCopy(c, int64(compaction.End))
	if err := j.upload.writer.Trim(ctx, e, keepFrom); err != nil {
		return false, err
	}

	j.upload.lastCopies.note(id, versionOf(*e, j.report.Term, c.Swaps))
	return false, nil
}

// writeChunks uploads one turn's chunks, and reports whether more are to come below until. The buffer
// begins at the entry's chunk end.
func (j *job) writeChunks(ctx context.Context, e *archive.Partition, buffer *archive.Blocks, until int64) (more bool, err error) {
	var chunks []archive.Extent
	for len(chunks) < turnChunks {
		if err := j.read(buffer, until, j.upload.chunkBytes, j.upload.copyRate); err != nil {
			return false, err
		}
		if buffer.Len() == 0 {
			break
		}

		chunk, err := j.upload.writer.Chunk(ctx, buffer)
		if err != nil {
			return false, err
		}
		chunk.Uploaded = j.upload.broker.Host.Clock().Latest().UnixMilli()
		chunks = append(chunks, chunk)
		buffer.Reset(buffer.End)
	}

	interrupted := len(chunks) == turnChunks || j.upload.reading.Err() != nil
	more = interrupted && buffer.End < until
	return more, j.upload.writer.Extend(ctx, e, chunks...)
}

// read fills the buffer up to an offset, a size, or the end of the time for reading.
func (j *job) read(buffer *archive.Blocks, until int64, size int, rate int64) error {
	for buffer.End < until && buffer.Len() < size {
		maxBytes := int64(min(size-buffer.Len(), readBytes))
		slice, aborted, err := j.log.ReadCommittedInto(buffer.Room, segment.Offset(buffer.End), segment.Offset(until), maxBytes, true)
		if err != nil {
			return err
		}

		if !j.upload.throttle.take(j.upload.reading, j.topic, slice.Length, rate) {
			return nil
		}

		batches, err := j.withoutErased(slice)
		if err != nil {
			return err
		}
		if err := buffer.Append(batches, aborted, int64(slice.Next)); err != nil {
			return err
		}
		if slice.Length == 0 {
			// Compaction has removed the rest.
			return nil
		}
	}
	return nil
}
