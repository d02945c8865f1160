package segment

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/segment/vfs"
)

// ErrSync marks a failed sync. The state on disk is unknown from then on, and the sync is never
// retried.
var ErrSync = errors.New("segment: sync failed")

// syncError wraps a failed sync in ErrSync, even if the cause is a full disk. A sync that never
// started is not marked.
func syncError(what string, err error) error {
	if errors.Is(err, vfs.ErrUnopened) {
		return fmt.Errorf("sync %s: %w", what, err)
	}
	return fmt.Errorf("sync %s: %w: %w", what, ErrSync, err)
}

// The names of a segment's files: its base offset in 20 digits.
const (
	logSuffix    = ".log"
	indexSuffix  = ".idx"
	headerSuffix = ".hdr"
	// TornSuffix ends the names of files that keep what an uncertain recovery truncated.
	TornSuffix = ".torn"
)

// LogName returns the name of the file of frames.
func LogName(base Offset) string { return fmt.Sprintf("%020d%s", base, logSuffix) }

// IndexName returns the name of the index file.
func IndexName(base Offset) string { return fmt.Sprintf("%020d%s", base, indexSuffix) }

// HeaderName returns the name of the header file.
func HeaderName(base Offset) string { return fmt.Sprintf("%020d%s", base, headerSuffix) }

// tornName returns the name of the file that keeps what was truncated at position.
func tornName(base Offset, position int64) string {
	return fmt.Sprintf("%020d-%d%s", base, position, TornSuffix)
}

// ParseName returns the base offset in the name of one of a segment's three files.
func ParseName(name string) (base Offset, ok bool) {
	digits, suffix := name, ""
	if dot := strings.IndexByte(name, '.'); dot >= 0 {
		digits, suffix = name[:dot], name[dot:]
	}
	if len(digits) != 20 || suffix != logSuffix && suffix != indexSuffix && suffix != headerSuffix {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 10, 63)
	return Offset(n), err == nil
}

// ReadHeader reads a segment's header file.
func ReadHeader(fsys vfs.FS, dir string, base Offset) (*FileHeader, error) {
	data, err := vfs.ReadFile(fsys, filepath.Join(dir, HeaderName(base)), MaxMetadataSize)
	if err != nil {
		return nil, fmt.Errorf("read segment header: %w", err)
	}
	h, err := DecodeFileHeader(data)
	if err != nil {
		return nil, err
	}
	if h.BaseOffset != base {
		return nil, fmt.Errorf("%w: segment header of base offset %d", ErrFormat, h.BaseOffset)
	}
	return h, nil
}

// writeHeader replaces a segment's header file, durably.
func writeHeader(fsys vfs.FS, dir string, h *FileHeader) error {
	if err := vfs.WriteFile(fsys, filepath.Join(dir, HeaderName(h.BaseOffset)), h.Encode()); err != nil {
		return fmt.Errorf("write segment header: %w", err)
	}
	return nil
}

// Writer appends to the active segment, the one that is not sealed. Only one goroutine at a time
// may call its methods; others may read File and Index meanwhile.
//
// Crash safety: a round is written after the synced end and then synced, so only the last round can
// be incomplete. If rounds are not synced (WriteUnsynced), the header says so before the first of
// them, and anything after the last sync can be missing. Index entries are written after the data
// they cover is synced. A truncation first removes the later index entries from disk, then shortens
// the file, and returns when both are durable. After ErrNoSpace, Cut(End()) makes the writer usable
// again. After any other error it must not be used.
type Writer struct {
	fsys   vfs.FS
	dir    string
	file   vfs.File
	index  *IndexFile
	syncer *frameSyncer
	header *FileHeader

	end         Cursor
	allocated   int64 // length of the file
	zeroed      int64 // how far the file was ever written; see withZeroFill
	firstAppend int64
	lastAppend  int64
	due         []IndexEntry // reused
}

// maxPosition is the greatest position that an index entry holds.
const maxPosition = math.MaxUint32

// Create creates the files of an empty segment and makes their names durable. The caller must have
// removed any files of the same name that a crash left.
func Create(fsys vfs.FS, dir string, header *FileHeader) (*Writer, error) {
	w := &Writer{fsys: fsys, dir: dir, header: header, end: header.Start()}
	file, err := fsys.Create(filepath.Join(dir, LogName(header.BaseOffset)))
	if err != nil {
		return nil, fmt.Errorf("create segment: %w", err)
	}
	w.file = file
	w.index, err = CreateIndex(fsys, filepath.Join(dir, IndexName(header.BaseOffset)), w.end)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	w.syncer = newFrameSyncer(file, w.index)
	if err := writeHeader(fsys, dir, header); err != nil { // its SyncDir covers all three names
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// Remove unlinks the files of a segment; absent ones are no error. The caller syncs the directory.
func Remove(fsys vfs.FS, dir string, base Offset) error {
	for _, name := range []string{HeaderName(base), IndexName(base), LogName(base)} {
		if err := removeIfThere(fsys, filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("remove segment: %w", err)
		}
	}
	return nil
}

// Header returns the segment's header, which must not be modified.
func (w *Writer) Header() *FileHeader { return w.header }

// File returns the file of frames.
func (w *Writer) File() vfs.File { return w.file }

// Index returns the segment's index.
func (w *Writer) Index() *IndexFile { return w.index }

// End returns the cursor after the last frame.
func (w *Writer) End() Cursor { return w.end }

// Fits reports whether n more bytes can be addressed in this segment.
func (w *Writer) Fits(n int64) bool { return w.end.Position+n <= maxPosition }

// WriteRound appends consecutive frames, and syncs them and all earlier ones with one sync. now is
// the wall clock in milliseconds. Their index entries are searchable when it returns, and
// FlushIndex writes them to the file. After an error none of the frames counts as stored.
func (w *Writer) WriteRound(frames [][]byte, now int64) error {
	if err := w.StartRound(frames, now); err != nil {
		return err
	}
	return w.FinishRound()
}

// StartRound is the write of WriteRound. The caller must call FinishRound before it changes the
// segment again.
func (w *Writer) StartRound(frames [][]byte, now int64) error {
	total := size(frames)
	if total > w.header.RoundLimit {
		limit := w.header.RoundLimit
		for limit < 2*total { // in few steps, since each costs syncs
			limit *= 2
		}
		if err := w.limitRounds(limit); err != nil {
			return err
		}
	}
	return w.write(frames, total, now)
}

// FinishRound is the sync of WriteRound.
func (w *Writer) FinishRound() error {
	if planted.NoSync {
		w.syncer.synced.Store(w.end.Position)
		return nil
	}
	return w.syncer.syncNow()
}

// WriteUnsynced is WriteRound without the sync. A machine crash may lose the frames, or any of
// their sectors, until a later WriteRound, SyncRounds, Settle or Reader.SyncFrames has synced them.
func (w *Writer) WriteUnsynced(frames [][]byte, now int64) error {
	if !w.header.Unsynced() {
		if err := w.limitRounds(NoRoundLimit); err != nil {
			return err
		}
	}
	return w.write(frames, size(frames), now)
}

// SyncRounds ends the use of WriteUnsynced. When it returns, everything is on disk and recovery
// expects that. Later rounds must be synced.
func (w *Writer) SyncRounds() error {
	if !w.header.Unsynced() {
		return nil
	}
	if err := w.syncer.syncPending(true); err != nil {
		return err
	}
	return w.limitRounds(MinRoundLimit)
}

// limitRounds replaces the header by one with another round limit, durably.
func (w *Writer) limitRounds(limit int64) error {
	changed := *w.header
	changed.RoundLimit = limit
	if err := writeHeader(w.fsys, w.dir, &changed); err != nil {
		return err
	}
	w.header = &changed
	return nil
}

// size returns how many bytes frames have together.
func size(frames [][]byte) (total int64) {
	for _, frame := range frames {
		total += int64(len(frame))
	}
	return total
}

// write appends frames without syncing them.
func (w *Writer) write(frames [][]byte, total, now int64) error {
	if err := w.reserve(total); err != nil {
		return err
	}
	if _, err := w.file.WritevAt(w.withZeroFill(frames, total), w.end.Position); err != nil {
		return fmt.Errorf("write frames: %w", err)
	}
	w.due = w.due[:0]
	records := w.end.Offset
	for _, frame := range frames {
		h, err := DecodeHeader(frame)
		if err != nil {
			return fmt.Errorf("written frame: %w", err)
		}
		w.due = w.end.Step(frame, h, w.due)
	}
	if w.end.Offset > records {
		if w.firstAppend == 0 {
			w.firstAppend = now
		}
		w.lastAppend = now
	}
	w.index.Add(w.due)
	// Last, because a sync releases the index entries before it.
	w.syncer.written.Store(w.end.Position)
	return nil
}

const (
	allocationUnit = 4 << 10
	allocationStep = 4 << 20
	// allocationShare limits a segment's preallocation to this fraction of the free space, so that
	// a thousand segments do not fill a volume with zeros.
	allocationShare = 256
)

// reserve preallocates zeroed space for a round of total bytes. The file grows by half its size,
// between 4 KiB and 4 MiB, so that an idle partition costs kilobytes and a busy one seldom grows.
// (Each growth adds a journal commit to the next sync.)
//
// Compared with a file that simply grows, synced writes of 1 KiB are a quarter faster on ext4, and
// those of 64 KiB equally fast (BenchmarkRatioPreallocated in package log). The main reason is that
// a full disk shows up here, before anything is written, and not in a sync, which cannot be
// retried.
func (w *Writer) reserve(total int64) error {
	if !w.Fits(total) {
		return fmt.Errorf("round of %d bytes at byte %d of a segment", total, w.end.Position)
	}
	need := w.end.Position + total
	if need <= w.allocated {
		return nil
	}
	ahead := min(max(need/2, allocationUnit), allocationStep)
	if space, err := w.fsys.Space(w.dir); err == nil {
		ahead = min(ahead, space.Free/allocationShare)
	}
	goal := (need + ahead + allocationUnit - 1) / allocationUnit * allocationUnit
	err := w.file.Preallocate(w.allocated, goal-w.allocated)
	if errors.Is(err, vfs.ErrNoSpace) {
		// A trim is what frees space on a full disk, so its entry must need no more than its own
		// size. First release whatever the system allocated of the larger request.
		goal = (need + allocationUnit - 1) / allocationUnit * allocationUnit
		if err = w.file.Truncate(w.allocated); err == nil {
			err = w.file.Preallocate(w.allocated, goal-w.allocated)
		}
	}
	if err != nil {
		return fmt.Errorf("preallocate segment: %w", err)
	}
	w.allocated = goal
	return nil
}

// Appended returns the wall-clock times, in milliseconds, of the first and the last append of a
// record to the segment. They are 0 if there is none or they are unknown, as after recovery. Raft's
// own entries do not count, so an election does not extend retention.
func (w *Writer) Appended() (first, last int64) { return w.firstAppend, w.lastAppend }

// SetAppended sets the append times of a recovered segment, since only a seal stores them.
func (w *Writer) SetAppended(first, last int64) { w.firstAppend, w.lastAppend = first, last }

// FlushIndex writes the pending index entries whose frames are synced, without syncing them. While
// a checkpoint is syncing the index, they are left for the next call.
func (w *Writer) FlushIndex() error { return w.index.Flush(false, w.syncer.synced.Load()) }

// CursorAt returns the cursor at position, which must be the end of a frame of this term, at or
// before End. It walks the frames from the preceding index entry.
func (w *Writer) CursorAt(position int64, term Term) (Cursor, error) {
	entry, err := w.index.Find(func(e IndexEntry) bool { return e.Position <= position })
	if err != nil && !errors.Is(err, ErrBadIndex) {
		return Cursor{}, err
	}
	c := w.header.Start()
	if err == nil && entry.Position > 0 {
		c = w.header.At(entry)
	}
	scanner := NewScanner(w.file, c.Position, position, ChunkNear)
	for c.Position < position {
		h, raw, err := scanner.Header()
		if err == nil {
			err = c.Fits(h)
		}
		if err != nil {
			return Cursor{}, w.Reader().corruption(c.Position, err)
		}
		c.Step(raw, h, nil)
		scanner.Pass(h)
	}
	c.Term = term // an index entry does not hold it
	return c, nil
}

// Cut durably truncates the segment at a cursor, which must be End or a result of CursorAt.
func (w *Writer) Cut(to Cursor) error {
	w.syncer.lock() // a sync in flight would count the next writes here as synced
	defer w.syncer.unlock()
	if err := w.index.Truncate(to.Position); err != nil {
		return err
	}
	if err := w.file.Truncate(to.Position); err != nil {
		return fmt.Errorf("cut segment: %w", err)
	}
	w.syncer.written.Store(to.Position)
	if err := w.syncer.syncLocked(); err != nil {
		return err
	}
	w.allocated, w.zeroed = to.Position, 0
	w.end = to
	return nil
}

// Settle makes the frames, the index and the length durable, and frees preallocated space, so that
// the next start has less to read. Writing may continue afterward.
func (w *Writer) Settle() error {
	if err := w.syncer.syncPending(true); err != nil {
		return err
	}
	if err := w.index.Sync(); err != nil {
		return err
	}
	if w.allocated == w.end.Position {
		return nil
	}
	if err := w.file.Truncate(w.end.Position); err != nil {
		return fmt.Errorf("give space back: %w", err)
	}
	if err := w.syncer.syncNow(); err != nil {
		return err
	}
	w.allocated, w.zeroed = w.end.Position, 0
	return nil
}

// Seal closes the segment for writing. It makes the index and the length durable, and then adds the
// seal to the header. A crash can undo that until the directory is synced, which Create of the next
// segment does. The files stay open. A segment without records is never sealed.
func (w *Writer) Seal() error { return w.SealWith(nil) }

// SealWith is Seal for a segment in which aborted transactions end. It keeps the list, which must
// be sorted by last offset.
func (w *Writer) SealWith(aborted []AbortedTransaction) error {
	if w.end.Offset == w.header.BaseOffset {
		return fmt.Errorf("seal segment %d: it holds no record", w.header.BaseOffset)
	}
	if err := w.Settle(); err != nil {
		return err
	}
	sealed := *w.header
	sealed.Seal = &Seal{
		Length: w.end.Position, LastIndex: w.end.Index - 1, LastTerm: w.end.Term, NextOffset: w.end.Offset,
		MaxTimestamp: w.end.MaxTimestamp, FirstAppend: w.firstAppend, LastAppend: w.lastAppend,
		IndexEntries: uint32(w.index.Len()), Chain: w.end.Chain, Aborted: aborted,
	}
	if err := vfs.PlaceFile(w.fsys, filepath.Join(w.dir, HeaderName(sealed.BaseOffset)), sealed.Encode()); err != nil {
		return fmt.Errorf("write segment header: %w", err)
	}
	w.header = &sealed
	return nil
}

// Close closes the files and changes nothing.
func (w *Writer) Close() error {
	if w.index == nil {
		return w.file.Close()
	}
	return errors.Join(w.file.Close(), w.index.Close())
}

// Reopen makes a sealed segment the active one again, truncated at position, which is the end of
// one of its frames with this term. It removes the seal on disk first, so a crash leaves an
// unsealed segment with either all its frames or those before position.
func Reopen(fsys vfs.FS, dir string, header *FileHeader, position int64, term Term) (*Writer, error) {
	open := *header
	open.Seal = nil
	if open.Unsynced() { // it was sealed, so all of it is on disk
		open.RoundLimit = MinRoundLimit
	}
	if err := writeHeader(fsys, dir, &open); err != nil {
		return nil, err
	}
	w, entries, err := openWriter(fsys, dir, &open, 0)
	if err != nil {
		return nil, err
	}
	if header.Seal != nil {
		w.firstAppend, w.lastAppend = header.Seal.FirstAppend, header.Seal.LastAppend
	}
	// Start at the last surviving index entry. If the index was lost, the walk rebuilds it.
	p := headerWalk{scanner: NewScanner(w.file, 0, position, ChunkFar), at: open.Start()}
	for _, e := range entries {
		if e.Position <= position {
			p.at = open.At(e)
		}
	}
	if err = p.until(position); err != nil {
		err = w.Reader().corruption(p.at.Position, err)
	} else {
		p.at.Term = term
		err = w.Cut(p.at)
		w.index.Add(p.due)
	}
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// openWriter opens a segment's files for writing, without setting the end. It returns the valid
// index entries, except perhaps some before from.
func openWriter(fsys vfs.FS, dir string, header *FileHeader, from int64) (*Writer, []IndexEntry, error) {
	file, err := fsys.Open(filepath.Join(dir, LogName(header.BaseOffset)))
	if err != nil {
		return nil, nil, fmt.Errorf("open segment: %w", err)
	}
	w := &Writer{fsys: fsys, dir: dir, file: file, header: header, end: header.Start()}
	var entries []IndexEntry
	w.index, entries, err = recoverIndex(fsys, filepath.Join(dir, IndexName(header.BaseOffset)), w.end, from)
	if err == nil {
		w.allocated, err = file.Size()
	}
	if err != nil {
		return nil, nil, errors.Join(err, w.Close())
	}
	w.syncer = newFrameSyncer(file, w.index)
	return w, entries, nil
}
