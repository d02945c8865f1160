// Package log is one replica's log of one partition: segments in order, and what
// must be known about them in memory. The log of records that Kafka clients read
// and the log of entries that raft replicates are the same files.
//
// # The folder
//
//	manifest                    the replica's identity, its segments, log start
//	00000000000000000000.log    frames (package segment)
//	00000000000000000000.idx    sparse index
//	00000000000000000000.hdr    segment header; sealed when the segment is closed
//	checkpoint                  the applied state: where the next start begins
//	*.torn                      what an uncertain recovery cut
//	end.lost                    the machine went down with appends that were not synced, or
//	                            their sync failed
//	*.swap                      a compacted segment that has not taken its place yet
//	*.tmp                       left by a crash, removed at the next start
//	seed/                       a copy of another replica's segments on its way in
//
// # The parts
//
//	options.go     Options, Identity, Base
//	create.go      Create
//	open.go        Open: the order of a start; recovery.go rebuilds the state,
//	               claim.go makes the folder durable as it was read
//	audit.go       Audit: what Open would find, and all CRCs, without a change
//	repair.go      Repair: a closed log mended from itself; repairplan.go decides how, derive.go
//	               has the state between segments, arriving.go a folder in mid-switch
//	usage.go       Usage: segments, and a sample of the compression
//	backlog.go     how far a follower or a consumer is behind
//	newer.go       CheckFormats: whether a later version wrote the folder
//	log.go         Log, its locks, Close
//	append.go      Begin, Stage, Commit: the end of the log
//	flush.go       Flusher: appends that are synced later
//	roll.go        closing a segment and beginning the next; rolling.go says when
//	truncate.go    TruncateSuffix, and the cut on the disk
//	trim.go        the log start moves: trims applied, and their space freed; trimahead.go
//	retention.go   what has expired; when segments were appended to
//	horizon.go     Compaction: what may be compacted, and when it is due
//	compact.go     Compact and its passes; keymap.go has the last offset of each key,
//	               sieve.go decides what stays, swap.go makes that part of the log
//	entries.go     Entry, EntryInfo, the list of entries in memory
//	lookup.go      Info and Payload, ReadEntries for replication; located.go remembers
//	               where large entries were found
//	apply.go       Apply, the high watermark, Subscribe
//	producers.go   idempotent producers: judging and remembering
//	read.go        Read for consumers; offsets.go finds offsets by time and term
//	checkpoint.go  the applied state on disk; manifest.go the list of segments
//	checkpointer.go  Checkpointer: what bounds the start of a node
//	cache.go       TailCache; files.go FileCache and the open segments, resting.go
//	               those that are written, whose files are closed while they are idle
//	damage.go      which files are suspected, and reads around damage; scrub.go looks for it
//	heal.go        Heal: segments; healsmall.go the other files, unopened.go a log that
//	               Open refuses; quarantine.go keeps what was damaged
//	seed.go        Seed: sealed segments as files; seedsource.go reads them where
//	               they are given, staging.go collects them where they are taken,
//	               switch.go makes them the log; adopt.go gives a log to another replica
//
// # Who calls what
//
// The end of the log (Begin to Commit or Abort, TruncateSuffix) belongs to one goroutine
// at a time: raft's main goroutine, in StoreLogs and DeleteRange. Apply belongs to
// one goroutine at a time as well: raft's state machine. Everything else may be
// called from anywhere at any time. There are no goroutines of its own: whoever hears
// that a trim was applied calls Reclaim, and a node runs one Flusher and one Checkpointer for
// all its logs. A Staging is beside the Log, which must be closed for Switch only.
//
// Locks, in the order in which they nest: Log.reclaiming, Log.append (the end of the
// files), Log.checkpointing, part.opening, Log.listing (the manifest), Log.mu (what
// readers see; no I/O under it), and the locks of FileCache, TailCache and
// segment.IndexFile inside.
//
// # Crash safety, operation by operation
//
// Append. Frames go behind the end in rounds of at most Options.RoundBytes or one
// larger frame, after the header file's round limit was raised durably where a round
// is larger, and each round is synced before the next begins. Nothing is visible or
// acknowledged before the last sync. A crash leaves a prefix of the frames; of the
// last round, any sectors. Recovery cuts an incomplete end (package segment, Recover).
//
// Append that is synced later (Options.FlushInterval). The header of the segment says so,
// durably, before the first: it has no round limit any more. A crash of the machine then
// leaves any sectors of what follows the last sync; recovery cuts at the first bad frame
// behind what is proven synced, and keeps what it cut. Before it changes anything it makes
// the file end.lost, which stays until SettleEnd, since nobody could see later that
// something is missing. A killed process loses nothing: the page cache has it, and Open
// writes it again and syncs it as it does for a last round. Three things keep it that no
// name is durable before what it names: configurations, trims and horizons are synced
// before Commit returns, with everything before them; a checkpoint syncs the frames first;
// and a roll seals, which syncs. Once everything is synced and appends are to be synced
// again, and after each Open, the header gets a round limit again, durably.
//
// Rest. A file that is written is closed while nobody uses it (FileCache.CloseIdle), and
// opened again by whoever does. Linux reports a write-back that failed to the
// descriptors that are open then, and may forget it when the file is in memory no more:
// who closes a file before its sync may never hear of it. So frames rest only when
// nothing was written since the last sync that succeeded, and never after one that
// failed. The index may: what is missing in it is made anew, and no entry comes back
// that was cut, since cuts of it are synced when they are made.
//
// Roll. Between two frames, and only if the segment holds a record:
//  1. the index and the length of the old segment are made durable, then its
//     header is replaced by one with the seal;
//  2. the files of the new one are created, its header file made durable, then
//     their names, and that of the sealed header;
//  3. the manifest that lists it replaces the old one;
//  4. frames are written to it.
//
// After a crash in 1 or 2 the last listed segment may be sealed, and is opened for
// writing again; the files of the new one are not listed and hold nothing, and are
// removed. An unlisted segment that holds data cannot come from a crash: that is
// corruption, and nothing is removed.
//
// Cut. TruncateSuffix only notes it: readers do not see the suffix any more, and the disk
// still has it. The next Commit makes it before it writes: if the cut reaches into
// an earlier segment, first the manifest that ends with that one and names the
// others as dropped, then that segment's header without the seal; then the index
// is cut and synced, then the file. So a crash leaves the old suffix, or a prefix
// of it, or none of it, and then the new suffix or a part of it: never new frames
// behind old ones. A cut suffix was never committed, so no consumer was sent it.
//
// Trim. Applying one moves the log start in memory, wherever in a segment that is, and
// no checkpoint behind it is written before a manifest says so. What goes from the
// disk is whole segments at the front, with all their records below the log start, all
// their entries at or below the trim's Through, and the entry of the durable checkpoint
// in a later one, so that the next start, and raft, read nothing that is gone. Reclaim
// does it:
//  1. a checkpoint, if the last one is too far back;
//  2. the manifest without the segments, which names them as dropped. Only now reads
//     stop finding them; a reader that has their files open keeps them;
//  3. their files are unlinked, and that is made durable;
//  4. the manifest that forgets their names.
//
// After a crash before 2 the segments are all there, and a later Reclaim finds them,
// because the manifest keeps Through; after one behind it Open removes what is left.
// The next segment's header has what was known before it: previous index and term, the
// configuration, the terms and the producers. A trim of all records begins a new
// segment, on every replica, since the one being written cannot be removed.
//
// Compaction. It takes sealed segments at the front, up to the clean horizon, which an entry
// moves and the checkpoint keeps. The durable checkpoint lies in a later segment. Neighbours
// become one segment, with the name of the first:
//  1. its three files are written as *.swap and synced, and then their names;
//  2. the manifest that is marked with this swap, and names the other segments as dropped;
//  3. the files are renamed over those of the first, durably. Only now reads find the new
//     segment; a reader that has the old files open keeps them;
//  4. the manifest loses its mark, and the others are unlinked as after a trim.
//
// 2 decides. Before it Open removes *.swap; behind it Open does 2 and 3 again, as for a switch.
// A crash between two swaps leaves a log that is compacted in front and not behind, which says
// the same of every key: a record goes only for a later one that is committed, and a tombstone
// only in a later pass than the one that has durably removed all before it.
//
// A replica without space for the entries before a trim applies it ahead of them
// (TrimAhead), up to its durable checkpoint. On the disk that is a checkpoint and a trim.
//
// Topic delete. The folder goes as a whole, in any order; see package replication for why
// what a crash leaves of it is never a replica again.
//
// Checkpoint. It names only what is applied, and that is synced before it: frames first,
// then the index, then the checkpoint, by rename.
//
// Create. All files first, the manifest last, then the names of the folders. A
// folder without a manifest is not a replica.
//
// Open. First everything is read and judged, and nothing is changed where that finds
// damage. Then, before anything counts:
//  1. the manifest and the checkpoint are replaced by themselves;
//  2. what a crash left over is removed;
//  3. the last segment's header is replaced, its index synced as it is, since it may
//     have been cut, and its frames that are not proven synced are written again in
//     place, with the same bytes;
//  4. what is to be cut is cut, and the frames are synced;
//  5. the index entries that are missing are added.
//
// Only 2, 4 and 5 happen after a clean stop. Why 1 and 3: a process ends at once
// after a sync that failed, and its successor, in the same boot, finds in the page
// cache what the kernel gave up writing and holds for clean. It reads well, and a sync
// of it writes nothing and succeeds. What is written anew is dirty again. The rest
// follows from the order of things: what a manifest, a checkpoint, a seal or an index
// entry names was synced, with success, before it was written, by a process that
// would have ended otherwise; so only what they do not name is in doubt, and their
// own names, which a rename set. A crash in 3 leaves the same bytes, or what was in
// doubt before. Assumption: a change of a length, and the name of a folder, are the
// file system's journal's, and after a sync of those that failed it either goes on
// trying or ends.
//
// Seed. Everything happens in the folder seed, which Open does not look at. Frames
// are written, read again and checked from the first to the last, and synced; then the
// index is made from them, durably, with the names of both; then the header, by
// rename, which so proves its segment. A crash leaves whole segments and the beginning
// of one; that is checked and written anew before it is gone on with, since a sync of
// it may have failed.
//
// Switch. When all is there:
//  1. the segment behind the seed and the checkpoint are made, in the folder seed;
//  2. the new manifest replaces the old one, marked as a switch; it names the old
//     segments as dropped;
//  3. segments and checkpoint are moved to their places, over old ones of their names;
//  4. the manifest without the mark replaces it, and the folder seed is removed.
//
// 2 decides: before it the old log is whole, and behind it, Open goes on with 3 before
// it looks at anything else. It begins with 2 once more, and renames once more what is
// at its place: a rename whose sync failed is lost in a power cut.
//
// Heal. A damaged segment gets new files in which every frame is where it was, so that nothing
// else changes:
//  1. the damaged ranges are fetched into a temporary file, the rest is copied, and it is synced;
//  2. the damaged files are copied into the quarantine, durably;
//  3. while appends wait, what they have added meanwhile is copied and synced, and so is an index;
//  4. the frames get their name, durably, and then the index.
//
// A crash before 4 leaves the damage, which is found again, and temporary files. Behind it the old
// index is as true of the new frames as of the old. The sync of their name may have failed: Open
// sees that by the index that still waits, and replaces the frames by a copy before any are added.
// Where the damage reaches the last index entry of a log that could not be opened, end.lost is made
// before 4, which takes the evidence away. A manifest, a checkpoint or a header is kept as in 2,
// and replaced as it always is.
//
// Repair. The files that will be replaced are copied away, and end.lost is made where nobody can
// vouch for the end. Then the new files are made in the folder seed, durably, and it is a switch: a
// crash leaves the log as it was, or one that Open makes the repaired one.
//
// No space is met without damage: space is reserved before a round is written, and
// what was written of a failed commit is cut back and synced. Any other write
// error and every sync error is a FatalError, for ever.
package log
