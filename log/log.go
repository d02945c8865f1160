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
	defaultSegmentBytes    = 1 << 30
	defaultCheckpointBytes = 64 << 20
	defaultRoundBytes      = 8 << 20
	defaultMaxProducers    = 5000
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

	// Atomic, or with a leaf lock of their own.
	fatal        atomic.Pointer[FatalError] // the first fatal error; it is never cleared
	stopping     atomic.Bool                // set by Close to end Reclaim, Compact and Scrub early
	steps        atomic.Uint64              // see Steps
	swaps        atomic.Uint64              // compacted segments swapped in; incremented under mu
	heals        atomic.Uint64              // how often Heal replaced the files of a segment
	rolling      atomic.Pointer[Rolling]    // see SetRolling
	lastSeedRead atomic.Pointer[time.Time]  // see LastSeedRead
	async        asyncFlush                 // see Options.FlushInterval
	corrupt      corruptSet                 // the files that Heal must check
	// lastLookup is where the last lookup on disk ended, so that the next can continue there.
	lastLookup struct {
		sync.Mutex
		seg    *logSegment
		cursor segment.Cursor
	}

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

	// The last checkpoint, and what makes the next one due (mu).
	durable           Checkpoint
	sinceCheckpoint   int64 // bytes applied since
	checkpointAwaited bool  // the Checkpointer has scheduled the next one
	rolled            bool  // a segment was sealed since
}

// manifestState is what the manifest on the disk says.
type manifestState struct {
	start    segment.Offset
	through  segment.Index
	segments []*logSegment
	// truncated are the segments that a cut dropped, trimmed those that a trim did, whose
	// files may still be there.
	truncated []segment.Offset
	trimmed   []*logSegment
	// swapping is the compacted segment whose files are being moved in.
	swapping *segment.Offset
}

// logPosition is between two entries.
type logPosition struct {
	seg      *logSegment // the segment of the entry before, or the first segment
	position int64       // in it, in bytes
	index    segment.Index
	offset   segment.Offset
	term     segment.Term // of the entry before
	chain    uint32       // of its segment up to here; known of Log.end only
}

// tail is the end of the files. It is guarded by Log.append.
type tail struct {
	// chain are the segments on the disk, as the manifest lists them.
	chain []*logSegment
	// dropped are segments that a cut took out of the manifest and whose files may
	// still be there.
	dropped []segment.Offset
	// writer writes to the last of the chain. It is nil only while cut is set.
	writer *segment.Writer
	// handle is the writer's use of its open files.
	handle *handle
	// truncatePending says that the files hold more than the log: the next Commit cuts first.
	truncatePending bool
}

// withDefaults checks options and fills in what was left out.
func (o Options) withDefaults() (Options, error) {
	if o.FS == nil || o.Dir == "" {
		return o, errors.New("log: a file system and a folder are needed")
	}
	o.SegmentBytes = orDefault(o.SegmentBytes, defaultSegmentBytes)
	o.CheckpointBytes = orDefault(o.CheckpointBytes, defaultCheckpointBytes)
	o.RoundBytes = orDefault(o.RoundBytes, defaultRoundBytes)
	o.MaxFrame = orDefault(o.MaxFrame, segment.MaxFrameSize)
	o.MaxProducers = orDefault(o.MaxProducers, defaultMaxProducers)
	if o.SegmentBytes < 0 || o.SegmentBytes > maxSegmentBytes || o.CheckpointBytes < 0 || o.RoundBytes < 0 ||
		o.MaxFrame < segment.HeaderSize || o.MaxFrame > segment.MaxFrameSize || o.MaxProducers < 0 {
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

// Steps counts what Commit has done on the disk: one for each round that was written
// and synced, and for each part of beginning a segment. Whoever waits for a Commit
// that takes long can tell by it a slow disk from one that hangs. It takes no lock.
func (l *Log) Steps() uint64 { return l.steps.Load() }

// usable says why the log takes nothing more, nil if it does.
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

// fail turns an error of a change into what the caller gets: one for lack of space
// stays, and a folder that somebody removed counts as that (see lack); any other poisons the log.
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
	if errors.Is(err, ErrNoSpace) { // of a sync: nobody may take it for harmless
		err = errors.New(err.Error())
	}
	if l.fatal.CompareAndSwap(nil, &FatalError{Dir: l.options.Dir, Op: op, Err: err}) {
		l.suspectEnd()
	}
	return l.fatal.Load()
}

// corruption turns damage to a segment into the error of this package, and leaves it to Heal.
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

// Close writes a checkpoint, gives preallocated space back and closes the files;
// those that a Slice holds are closed by its Release. It waits for a Commit under
// way. A second call does nothing. After a FatalError nothing is written, and that
// error is returned.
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

// syncForClose makes everything durable that a next start would have to find out.
func (l *Log) syncForClose() error {
	if err := l.fatal.Load(); err != nil {
		return err
	}
	if l.tail.writer != nil {
		if !l.tail.truncatePending {
			l.tail.writer.Mark()
		}
		if err := l.tail.writer.Settle(); err != nil {
			return l.fail("close segment", err)
		}
		// Whatever becomes of the node's clean-stop mark, nothing is missing here.
		if err := l.expectSynced(); err != nil {
			return err
		}
	}
	if err := l.writeCheckpoint(l.takeSnapshot()); err != nil {
		return err
	}
	return l.dropTrimmed() // the next start removes the files
}

// Recovery is what Open had to do to the end of the log.
type Recovery struct {
	// Torn says that an incomplete last write was cut, which was never acknowledged.
	Torn bool
	// Uncertain says that the end was cut, now or at an earlier Open, where torn and
	// rotten cannot be told apart: what was acknowledged may be missing. What was cut
	// is kept in a .torn file, which makes this last until SettleEnd.
	Uncertain bool
	// Lost says that the machine went down, now or before an earlier Open, while appends
	// were not synced (Options.FlushInterval): the last ones are surely missing, as far
	// as the disk had not taken them by itself. This lasts until SettleEnd, too.
	Lost bool
	// CutBytes is how many bytes this Open cut.
	CutBytes int64
}

// Recovery is what Open had to do.
func (l *Log) Recovery() Recovery { return l.recovery }

// Identity is the replica's, from the manifest.
func (l *Log) Identity() Identity { return l.identity }

// Dir is the replica's folder.
func (l *Log) Dir() string { return l.options.Dir }

// FirstIndex is the index of the first entry, the base + 1, also of an empty log.
func (l *Log) FirstIndex() segment.Index {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.segments[0].index
}

// LastIndex is the index of the last entry; the base where there is none.
func (l *Log) LastIndex() segment.Index {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.end.index - 1
}

// LastTerm is the term of the last entry, or of the base.
func (l *Log) LastTerm() segment.Term {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.end.term
}

// NextOffset is the log end offset: that of the next record.
func (l *Log) NextOffset() segment.Offset {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.end.offset
}

// StartOffset is the first offset that consumers see.
func (l *Log) StartOffset() segment.Offset {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.start
}

// Size is the size of all frames in bytes.
func (l *Log) Size() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	size := l.end.position
	for _, p := range l.segments[:len(l.segments)-1] {
		size += p.header.Seal.Length
	}
	return size
}

// lengthLocked is how much of a segment is part of the log, in bytes.
func (l *Log) lengthLocked(p *logSegment) int64 {
	if p == l.segments[len(l.segments)-1] {
		return l.end.position
	}
	return p.header.Seal.Length
}

// appliedLocked is how much of a segment is applied, in bytes. Behind that, a cut may
// be followed by other frames at any time, so that whoever reads the files without the
// lock must stop there: what it finds may be half of the old ones.
func (l *Log) appliedLocked(p *logSegment) int64 {
	switch at := &l.appliedAt; {
	case p == at.seg:
		return at.position
	case p.index > l.applied:
		return 0
	}
	return l.lengthLocked(p)
}
