package log

import (
	"errors"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/segment"
)

// Defaults of Options.
const (
	defaultSegmentBytes        = 1 << 30
	defaultCheckpointBytes     = 64 << 20
	defaultRoundBytes          = 8 << 20
	defaultMaxProducers        = 200_000 // keeps headers and checkpoints below segment.MaxMetadataSize
	defaultMaxOpenTransactions = 10_000
	// maxSegmentBytes keeps positions within the 32 bits of an index entry.
	maxSegmentBytes = 2 << 30
)

// Log is one replica's log of one partition. The package comment says which goroutine may call
// which method. The fields are grouped by the lock that guards them, outermost lock first.
type Log struct {
	// Set before the log is shared, and constant afterward.
	options  Options
	identity Identity
	files    *FileCache
	recovery Recovery
	// loadedThrough is the last entry that Open found on disk.
	loadedThrough segment.Index

	// Atomic, or with a leaf lock of their own.
	fatal        atomic.Pointer[FatalError]           // the first fatal error; it is never cleared
	stopping     atomic.Bool                          // set by Close to end Reclaim, Compact and Scrub early
	steps        atomic.Uint64                        // see Steps
	rolls        atomic.Uint64                        // see Rolls
	swaps        atomic.Uint64                        // compacted segments swapped in; incremented under mu
	erased       atomic.Uint64                        // see Erased
	onErase      atomic.Pointer[func(segment.Record)] // see OnErase
	heals        atomic.Uint64                        // how often Heal replaced the files of a segment
	rolling      atomic.Pointer[Rolling]              // see SetRolling
	lastSeedRead atomic.Pointer[time.Time]            // see LastSeedRead
	syncing      atomic.Pointer[pendingSync]          // see CommitEarly; nil if there is none
	async        asyncFlush                           // see Options.FlushInterval
	corrupt      corruptSet                           // the files that Heal must check
	newestSlot   uint64                               // its number plus 1; TailCache.mu guards it
	// lastLookup is where the last lookup on disk ended, so that the next can continue there.
	lastLookup struct {
		sync.Mutex
		seg    *logSegment
		cursor segment.Cursor
	}

	// rewriting is held throughout Compact and Erase, also in their pauses. Nobody waits for it.
	rewriting sync.Mutex
	// reclaiming is held by Reclaim, Compact and Heal while they remove or replace files. It guards
	// this group.
	reclaiming diskLock
	swapMarked bool // the manifest on disk may still name a swap that has finished

	// append is held while the end of the files changes. It guards this group.
	append diskLock
	tail   tail

	// checkpointing is held while a checkpoint is written. It guards this group.
	checkpointing     diskLock
	checkpointDamaged bool // the file is corrupt: rewrite it even if nothing new was applied

	// manifestLock is held while the manifest is written. It guards this group.
	manifestLock diskLock
	manifest     manifestState

	// mu guards all remaining fields, which are what readers see. It is never held during I/O.
	mu          sync.RWMutex
	closed      bool
	spare       appendBuffers // reused by the next append
	subscribers map[*subscription]struct{}
	checked     *checkedState // as of the last change; nil without the build tag invariants

	// The segments, and the start of the log (mu).
	segments  []*logSegment  // in order; the last one is valid up to end
	start     segment.Offset // log start offset
	through   segment.Index  // last entry that applied trims allow to be removed
	unlinking bool           // files of trimmed segments may still exist
	horizon   segment.Index  // last entry that may be compacted
	compacted segment.Index  // last entry that was compacted

	// The end of the log (mu).
	end            logPosition   // just after the last entry
	entries        []entry       // from firstEntry on; includes every unapplied entry
	firstEntry     segment.Index // index of entries[0]
	truncations    uint64        // calls of TruncateSuffix that removed something
	written        times         // timestamps and append times of the active segment
	terms          []segment.TermStart
	configurations []configuration
	producers      *producerTable

	// The applied state (mu).
	applied       segment.Index
	appliedAt     logPosition   // just after the last applied entry
	committed     segment.Index // known to be committed, perhaps not yet applied
	highWatermark segment.Offset
	aborts        abortIndex

	// The last checkpoint, and what makes the next one due (mu).
	durable           Checkpoint
	sinceCheckpoint   int64 // bytes applied since
	checkpointAwaited bool  // the Checkpointer has scheduled the next one
	rolled            bool  // a segment was sealed since
}

// manifestState mirrors the manifest on disk.
type manifestState struct {
	start    segment.Offset
	through  segment.Index
	erased   uint64
	segments []*logSegment
	// truncated and trimmed are the segments dropped by a truncation and by a trim. Their files may
	// still exist.
	truncated []segment.Offset
	trimmed   []*logSegment
	// swapping is the compacted segment whose files are being moved in.
	swapping *segment.Offset
}

// logPosition is a point between two entries.
type logPosition struct {
	seg      *logSegment // holds the previous entry, or is the first segment
	position int64       // in bytes within seg
	index    segment.Index
	offset   segment.Offset
	term     segment.Term // of the previous entry
	chain    uint32       // seg's chained checksum up to here; set only in Log.end
}

// tail is the end of the files on disk. Log.append guards it.
type tail struct {
	// chain holds the segments on disk, as the manifest lists them.
	chain []*logSegment
	// dropped holds the segments that a truncation removed from the manifest, and whose files may
	// still exist.
	dropped []segment.Offset
	// writer appends to the last segment of chain. It is nil only while truncatePending is set.
	writer *segment.Writer
	// handle is the writer's reference to its open files.
	handle *handle
	// truncatePending is set while the files hold more than the log. The next Commit truncates them
	// first.
	truncatePending bool
}

// withDefaults validates the options and fills in defaults.
func (o Options) withDefaults() (Options, error) {
	if o.FS == nil || o.Dir == "" {
		return o, errors.New("log: a file system and a folder are needed")
	}
	o.SegmentBytes = orDefault(o.SegmentBytes, defaultSegmentBytes)
	o.CheckpointBytes = orDefault(o.CheckpointBytes, defaultCheckpointBytes)
	o.RoundBytes = orDefault(o.RoundBytes, defaultRoundBytes)
	o.MaxFrame = orDefault(o.MaxFrame, segment.MaxFrameSize)
	o.MaxProducers = orDefault(o.MaxProducers, defaultMaxProducers)
	o.MaxOpenTransactions = orDefault(o.MaxOpenTransactions, defaultMaxOpenTransactions)
	o.maxAborts = orDefault(o.maxAborts, maxSegmentAborts)
	if o.SegmentBytes < 0 || o.SegmentBytes > maxSegmentBytes || o.CheckpointBytes < 0 || o.RoundBytes < 0 ||
		o.MaxFrame < segment.HeaderSize || o.MaxFrame > segment.MaxFrameSize || o.MaxProducers < 0 || o.MaxOpenTransactions < 0 {
		return o, errors.New("log: a size in the options is out of range")
	}
	if o.Files == nil {
		o.Files = NewFileCache(defaultFiles)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.SegmentAge < 0 || o.FlushInterval < 0 {
		return o, errors.New("log: a negative time in the options")
	}
	if o.Elapsed == nil {
		o.Elapsed = o.Clock
	}
	if o.Elapsed == nil {
		begun := time.Now()
		o.Elapsed = func() int64 { return time.Since(begun).Milliseconds() }
	}
	if o.Clock == nil {
		o.Clock = func() int64 { return time.Now().UnixMilli() }
	}
	return o, nil
}

func orDefault[T int | int64](v, otherwise T) T {
	if v == 0 {
		return otherwise
	}
	return v
}

// Steps counts Commit's progress on disk: one step for each round that was written and synced, and
// for each stage of a roll. A caller that watches a long Commit can use it to tell a slow disk from
// a hung one. It takes no lock.
func (l *Log) Steps() uint64 { return l.steps.Load() }

// usable returns why the log accepts nothing more, or nil.
func (l *Log) usable() error {
	if err := l.fatal.Load(); err != nil {
		return err
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.closed {
		return ErrClosed
	}
	return nil
}

// fail classifies the error of a write. A full disk is returned as it is, and a removed directory
// counts as one (see asNoSpace). Any other error becomes the log's permanent FatalError.
func (l *Log) fail(op string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		l.suspectFor(err)
	}
	if errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrNoSpace) {
		err = asNoSpace(err)
	}
	if errors.Is(err, ErrNoSpace) && !errors.Is(err, segment.ErrSync) {
		return err
	}
	return l.failForGood(op, err)
}

// failForGood makes an error the log's FatalError, unless it has one, and returns that.
func (l *Log) failForGood(op string, err error) error {
	if errors.Is(err, ErrNoSpace) { // from a sync: callers must not treat it as harmless
		err = errors.New(err.Error())
	}
	if l.fatal.CompareAndSwap(nil, &FatalError{Dir: l.options.Dir, Op: op, Err: err}) {
		l.suspectEnd()
	}
	return l.fatal.Load()
}

// corruption converts a segment.DamageError to a CorruptionError, and marks the file for Heal.
func (l *Log) corruption(err error) error {
	if err == nil {
		return nil
	}
	l.suspectFor(err)
	return corruptionIn(l.options.Dir, err)
}

func corruptionIn(dir string, err error) error {
	var damage *segment.DamageError
	if !errors.As(err, &damage) {
		return err
	}
	return &CorruptionError{
		Dir: dir, File: damage.File, Position: damage.Position, Class: segment.ClassCorrupt, Detail: damage.Detail,
	}
}

// Close writes a checkpoint, frees preallocated space and closes the files; those that a Slice
// holds are closed by its Release. It waits for a Commit in flight. A second call does nothing.
// After a FatalError it writes nothing and returns that error.
func (l *Log) Close() error {
	l.stopping.Store(true)
	l.reclaiming.Lock()
	defer l.reclaiming.Unlock()
	l.append.Lock()
	defer l.append.Unlock()
	l.checkpointing.Lock()
	defer l.checkpointing.Unlock()
	l.mu.RLock()
	closed := l.closed
	l.mu.RUnlock()
	if closed {
		return nil
	}
	err := l.syncForClose()
	l.mu.Lock()
	l.closed = true
	l.leaveBudgetLocked()
	l.resetUncheckpointedLocked()
	segments := l.segments
	l.mu.Unlock()
	l.notify()
	l.options.Cache.forget(l)
	if l.tail.handle != nil {
		l.files.releaseWriter(l.tail.handle)
	}
	for _, p := range append(segments[:len(segments):len(segments)], l.tail.chain...) {
		l.files.drop(p)
	}
	return err
}

// syncForClose makes everything durable that the next start would otherwise have to recover.
func (l *Log) syncForClose() error {
	if err := l.fatal.Load(); err != nil {
		return err
	}
	if l.tail.writer != nil && !l.isSettled() {
		if !l.tail.truncatePending {
			l.tail.writer.Mark()
		}
		if err := l.tail.writer.Settle(); err != nil {
			return l.fail("close segment", err)
		}
		// Record that nothing is missing here, whatever happens to the node's clean-stop marker.
		if err := l.expectSynced(); err != nil {
			return err
		}
	}
	if err := l.writeCheckpoint(l.takeSnapshot()); err != nil {
		return err
	}
	return l.dropTrimmed() // the next start removes the files
}

// isSettled reports whether all frames are synced, and none but those of elections follow the
// checkpoint. The next start then has next to nothing to recover, and a node that stops is spared two
// syncs for each of its quiet logs. The caller holds l.append.
func (l *Log) isSettled() bool {
	if l.tail.truncatePending || l.tail.writer.Header().Unsynced() {
		return false
	}

	l.mu.RLock()
	defer l.mu.RUnlock()
	for index := l.durable.Index + 1; index < l.end.index; index++ {
		if e := l.entryLocked(index); e == nil || e.kind != segment.KindNoop {
			return false
		}
	}
	return true
}

// Recovery reports what Open had to do to the end of the log.
type Recovery struct {
	// Torn is set if an incomplete last write, which was never acknowledged, was truncated.
	Torn bool
	// Uncertain is set if this or an earlier Open truncated an end that could have been either torn
	// or corrupt, so acknowledged entries may be missing. The truncated bytes are kept in a .torn
	// file, which keeps the flag set until SettleEnd.
	Uncertain bool
	// Lost is set if the machine went down with unsynced appends (Options.FlushInterval), before
	// this or an earlier Open. The last appends are missing, unless the kernel had already written
	// them back. It also stays set until SettleEnd.
	Lost bool
	// CutBytes is how many bytes this Open truncated.
	CutBytes int64
}

// Recovery returns what Open had to do.
func (l *Log) Recovery() Recovery { return l.recovery }

// Identity returns the replica's identity from the manifest.
func (l *Log) Identity() Identity { return l.identity }

// Dir returns the replica's directory.
func (l *Log) Dir() string { return l.options.Dir }

// FirstIndex returns the index of the first entry, which is the base plus one, even in an empty
// log.
func (l *Log) FirstIndex() segment.Index {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.segments[0].index
}

// LastIndex returns the index of the last entry, or the base if the log is empty.
func (l *Log) LastIndex() segment.Index {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.end.index - 1
}

// LastTerm returns the term of the last entry, or of the base.
func (l *Log) LastTerm() segment.Term {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.end.term
}

// NextOffset returns the log end offset, which the next record will get.
func (l *Log) NextOffset() segment.Offset {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.end.offset
}

// StartOffset returns the log start offset, the first that consumers see.
func (l *Log) StartOffset() segment.Offset {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.start
}

// Size returns the size of all frames in bytes.
func (l *Log) Size() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	size := l.end.position
	for _, p := range l.segments[:len(l.segments)-1] {
		size += p.header.Seal.Length
	}
	return size
}

// lengthLocked returns how many bytes of a segment belong to the log.
func (l *Log) lengthLocked(p *logSegment) int64 {
	if p == l.segments[len(l.segments)-1] {
		return l.end.position
	}
	return p.header.Seal.Length
}

// appliedLocked returns how many bytes of a segment are applied. What follows may be truncated and
// overwritten at any time, so a reader without the lock must stop there: it could see a mix of old
// and new frames.
func (l *Log) appliedLocked(p *logSegment) int64 {
	switch at := &l.appliedAt; {
	case p == at.seg:
		return at.position
	case p.index > l.applied:
		return 0
	}
	return l.lengthLocked(p)
}
