package archiver

import (
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// This file decides when records are deleted. Nothing in it does I/O.
//
// From the disks. Local retention removes a tiered partition's records only below trimLimit. Other
// topics' retention does not wait for the archive. Compaction waits for up to an hour (cleanerWait).
//
// From the archive, in three steps:
//
//  1. A round leaves the record out of the next point. Either planStart has raised its partition's
//     start beyond it, or a full copy of the log lacks it (compactedAt, copyDue), or its topic is
//     deleted or no longer archived (nextRoot in root.go).
//  2. The point is published. If the partition is tiered, publication raises the start that consumers
//     see. Earlier points still have the record, and a restore can read it there.
//  3. Once that point is older than millrace.archive.keep.ms, a sweep deletes the earlier points and
//     the objects that only they need (planSweep). A chunk goes when none of its records is needed,
//     and a pack when no partition needs it or an older pack (neededPacks).
//
// Package archive decides which objects that means: trim.go for the chunks below a start, and
// garbage.go for the points and objects of a sweep.

// trimFacts is what a leader knows when local retention asks how far it may trim.
type trimFacts struct {
	// tiered is set if the metadata tells consumers that the archive serves the partition.
	tiered bool
	// archive is where the metadata says that the archive stands.
	archive metadata.Archive
	// root is the last one that this broker has read from its own store, or nil.
	root *published
	// storeErr is the error of the broker's last look at its store.
	storeErr error
	log      logFacts
}

// trimLimit returns the offset below which a tiered partition's records may leave the disks. Any
// doubt about the archive keeps them all.
func trimLimit(e archive.Partition, f trimFacts) segment.Offset {
	const keepAll = 0

	switch {
	case !f.tiered:
		// No point has marked the partition yet, so consumers would not look into the archive.
		return keepAll

	case planted.TrimUnarchived:
		return math.MaxInt64

	case f.storeErr != nil, f.root == nil:
		// The store is down, unmounted, or another than the cluster's.
		return keepAll

	case f.root.index != f.archive.Index:
		// The entry is of an older point than the published one.
		return keepAll

	case len(f.archive.Proposed) > 0:
		// The next point is not in the store yet. A copy of the cluster may have taken its name.
		return keepAll

	case e.State() != archive.Appending, diverges(e, f.log):
		// A full copy will replace the chunks, and reads the records from the disks.
		return keepAll
	}

	// Consumers read only chunks, so what is in packs stays on the disks.
	return segment.Offset(e.ChunkEnd())
}

// maxCleanerWait is how long compaction waits for an upload. After that a full copy follows.
const maxCleanerWait = time.Hour

// cleanerWait is how one partition's cleaner waits for chunks. The zero value waits for nothing.
type cleanerWait struct {
	// goal is how far the cleaner could have gone at the time since.
	goal  segment.Offset
	since time.Time
	// released is the last goal for which it has waited in vain. It may go so far without chunks.
	released segment.Offset
}

// next returns how far a cleaner may go that could go up to horizon, and how it waits from now on.
func (w cleanerWait) next(chunkEnd, horizon segment.Offset, now time.Time) (limit segment.Offset, _ cleanerWait) {
	if now.Sub(w.since) > maxCleanerWait {
		// The store is down or too slow, and the disks must not fill up.
		w.released = w.goal
	}

	limit = max(chunkEnd, w.released)
	if limit >= w.goal {
		// That wait is over. The records that are due by now get an hour of their own.
		w.goal = max(horizon, w.released)
		w.since = now
	}
	return limit, w
}

// startFacts is what decides where a partition's entry starts.
type startFacts struct {
	// topicTiered is the topic's setting.
	topicTiered bool
	// recorded is the start in the metadata. DeleteRecords raises it before it trims the log, so it
	// must be read after the log's start.
	recorded metadata.ArchiveStart
	// replaces is startPlan.replaces of an earlier turn in this round, or 0.
	replaces int64
	// expiredBelow is the start that the topic's retention calls for. It counts only if
	// retentionApplies.
	expiredBelow int64
	log          logFacts
}

// tiered reports whether the archive keeps records that have left the disks. That begins one point
// after the topic's setting, when the metadata has marked the partition.
func (f startFacts) tiered() bool { return f.topicTiered && f.recorded.Tiered }

// retentionApplies reports whether the topic's retention may remove chunks now.
func retentionApplies(e archive.Partition, f startFacts) bool {
	// While a partition awaits a copy, its chunks may be of another log, whose ages say nothing.
	return f.tiered() && e.State() != archive.AwaitingCopy
}

// startPlan says where a partition starts in the next point.
type startPlan struct {
	// keepFrom is the first offset that the archive keeps.
	keepFrom int64
	// retained and replaces become the entry's Retained and Replaces.
	retained, replaces int64
	// missed is set if local retention has removed records that the archive never had.
	missed bool
}

// planStart returns where a partition starts in the next point.
func planStart(e archive.Partition, f startFacts) startPlan {
	plan := startPlan{replaces: f.replaces}
	local := f.log.start
	recorded := int64(f.recorded.Start)

	rolledBack := e.State() == archive.AwaitingCopy || e.Recovery != f.log.recovery
	if rolledBack && f.recorded.Tiered && recorded > local {
		// The log now gives the offsets below the recorded start to new records.
		plan.replaces = recorded
	}
	if plan.replaces == recorded {
		recorded = min(recorded, local)
	}

	var start int64
	switch {
	case !f.tiered():
		// The archive is a backup of the local log, so it follows that log's start.
		start = local
		plan.missed = e.End > 0 && local > max(e.End, recorded)
	case retentionApplies(e, f):
		start = max(recorded, f.expiredBelow)
	default:
		start = recorded
	}

	if f.topicTiered {
		plan.retained = start
	}

	// The archive keeps all that the disks have, even if it has expired.
	plan.keepFrom = min(start, local)
	return plan
}

// chunksExpired reports whether retention removes the oldest chunks of a tiered partition.
// newerBytes is the size of the records after them.
func chunksExpired(chunks archive.Extent, newerBytes int64, retention log.Retention, now time.Time) bool {
	if retention.Bytes >= 0 && newerBytes >= retention.Bytes {
		return true
	}
	if retention.Age < 0 {
		return false
	}

	// As on the disks, records must be old both by the broker's clock and by their timestamps. A
	// timestamp in the future does not count, or one record could keep its chunk for good.
	newest := chunks.Uploaded
	if chunks.MaxTimestamp <= now.UnixMilli() {
		newest = max(newest, chunks.MaxTimestamp)
	}
	return now.UnixMilli()-newest > retention.Age.Milliseconds()
}

// copyVersion identifies a full copy, and the segments of the log that it was made from.
type copyVersion struct {
	// term and swaps change whenever the leader's compacted segments may have.
	term  segment.Term
	swaps uint64
	// uploaded is the time of the first chunk. It tells the copy from the entry that stays published if
	// the copy's round fails.
	uploaded int64
}

func versionOf(e archive.Partition, term segment.Term, swaps uint64) copyVersion {
	return copyVersion{term: term, swaps: swaps, uploaded: e.Oldest.Uploaded}
}

// compactionFacts is what a leader knows about the compaction of its log.
type compactionFacts struct {
	localStart, compactedEnd int64
	// sameAsCopied is set if this leader has made the entry's full copy, and compaction has rewritten
	// no segment since.
	sameAsCopied bool
}

// compactedAt returns the entry's next CompactedAt: when a leader first saw that the archive has
// records which compaction may have removed from the log.
func compactedAt(e archive.Partition, f compactionFacts, now time.Time) int64 {
	switch {
	case e.CompactedAt != 0:
		// The time until the next copy is already running.
		return e.CompactedAt
	case f.compactedEnd <= f.localStart:
		// The log has no compacted records.
		return 0
	case f.sameAsCopied:
		return 0
	}

	// An unchanged compacted end proves nothing, since tombstones expire below it. So a leader that has
	// not made the copy assumes that some have.
	return now.UnixMilli()
}

// copyDue reports whether a partition's leader must begin or continue a full copy.
func copyDue(e archive.Partition, logBytes int64, keep time.Duration, now time.Time) bool {
	switch {
	case e.State() != archive.Appending:
		return true
	case e.CompactedAt <= 0:
		// The log was not compacted since the last copy.
		return false
	case now.Sub(time.UnixMilli(e.CompactedAt)) > keep:
		// Deleted keys must not stay in the archive for good.
		return true
	}

	return archive.Sum(e.Pages...).Bytes > 2*logBytes
}

// neededPacks returns the packs from the oldest round on of which a partition still needs one.
func neededPacks(root archive.Root) []archive.Ref {
	oldestRound := int64(math.MaxInt64)
	for _, entries := range root.Partitions {
		for _, e := range entries {
			if e.Packed.Round != 0 {
				oldestRound = min(oldestRound, e.Packed.Round)
			}
		}
	}

	return slices.DeleteFunc(slices.Clone(root.Packs), func(pack archive.Ref) bool {
		return pack.Round() < oldestRound
	})
}

// publication returns the command that publishes a point, and with it moves the starts of tiered
// partitions. Consumers cannot read below those.
func publication(next *published, view *metadata.View) *metadata.PublishPoint {
	cmd := &metadata.PublishPoint{Seen: next.index, Point: next.Number, Content: next.Content()}

	for t := range view.Topics() {
		for i, e := range next.topics[t.ID.String()] {
			if !e.Tiered {
				continue
			}

			recorded := view.ArchiveStart(t.ID, int32(i))
			if e.Replaces > 0 && e.Replaces == int64(recorded.Start) {
				// The log was rolled back. The metadata must forget its start to accept a lower one.
				cmd.Replaced = append(cmd.Replaced, recorded)
				recorded = metadata.ArchiveStart{}
			}

			changes := !recorded.Tiered || int64(recorded.Start) < e.Retained
			if changes && t.Tiered() {
				start := metadata.ArchiveStart{Topic: t.ID, Partition: int32(i), Start: segment.Offset(e.Retained), Tiered: true}
				cmd.Starts = append(cmd.Starts, start)
			}
		}
	}
	return cmd
}

// sweepFacts is what a broker knows when a sweep is due.
type sweepFacts struct {
	// leads is set if the broker leads the metadata group.
	leads bool
	// archive, root and storeErr are as in trimFacts.
	archive  metadata.Archive
	root     *published
	storeErr error

	now         time.Time
	clockSteady bool
	keep        time.Duration
}

// planSweep reports whether the broker may sweep now. A restore to any time from cutoff on must
// then still work.
func planSweep(f sweepFacts) (cutoff time.Time, allowed bool) {
	switch {
	case !f.leads:
		return time.Time{}, false

	case !f.clockSteady:
		// The wall clock has jumped, so all points may look old.
		return time.Time{}, false

	case f.storeErr != nil, f.root == nil, f.root.Number == 0:
		// The store is not known to hold this cluster's archive.
		return time.Time{}, false

	case len(f.archive.Proposed) > 0:
		// A copy of the cluster may have taken the next point's name, and need the same objects.
		return time.Time{}, false
	}

	return f.now.Add(-f.keep), true
}
