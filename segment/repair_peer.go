package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/segment/vfs"
)

// Source fetches frames from another replica. It returns whole frames, starting with the first
// wanted one, or nothing. Its result is not trusted.
type Source func(Want) []byte

const (
	// MaxWant is the most bytes that a Source is asked for at a time.
	MaxWant = 1 << 20
	// maxMisses is the number of unavailable ranges after which Fetch gives up. A segment that is
	// lost on all replicas has hundreds of thousands.
	maxMisses = 1024
	// repairSuffix is appended to the names of a PeerRepair's files until they are in place.
	repairSuffix = ".mend" + vfs.TempSuffix
)

// ErrUnread means that a read failed where the Verifier found nothing wrong. The segment must be
// verified again.
var ErrUnread = errors.New("segment: frames that were sound cannot be read")

// PeerRepair builds new files for a corrupt segment from the copies on other replicas. Call Fetch,
// Copy, Index and Place in this order, and always Close. Every frame keeps its position, so the
// header, a checkpoint and all in-memory state stay valid. Only one goroutine may use it.
type PeerRepair struct {
	fsys    vfs.FS
	dir     string
	header  *FileHeader
	entries []IndexEntry

	frames  vfs.File // nil until begin
	fetched []Range
	copied  int64
	indexed bool // a new index file may exist
	placing bool

	ahead   []byte // frames that arrived with the last requested ones
	aheadAt int64
}

// NewPeerRepair starts a repair from the diagnosis of a whole segment.
func NewPeerRepair(x *Verifier, d *Diagnosis) *PeerRepair {
	return &PeerRepair{fsys: x.FS, dir: x.Dir, header: x.Header, entries: slices.Clone(d.entries)}
}

func (m *PeerRepair) path(name func(Offset) string) string {
	return filepath.Join(m.dir, name(m.header.BaseOffset))
}

// create makes one of the new files.
func (m *PeerRepair) create(name func(Offset) string) (vfs.File, error) {
	if err := removeIfThere(m.fsys, m.path(name)+repairSuffix); err != nil {
		return nil, err
	}
	return m.fsys.Create(m.path(name) + repairSuffix)
}

// begin creates the new file of frames, unless it exists.
func (m *PeerRepair) begin() error {
	if m.frames != nil {
		return nil
	}
	file, err := m.create(LogName)
	if err == nil {
		m.frames = file
	}
	return err
}

// Fetch requests the corrupt ranges, and nothing else. It returns the ranges that remain, with the
// untried ones first. It accepts a range only if every frame has a valid CRC and the frames chain
// from one anchor to the other. They are then exactly what this replica had, whichever source sent
// them and whatever was truncated or compacted there.
func (m *PeerRepair) Fetch(ranges []Range, sources []Source) (left []Range, err error) {
	if err := m.begin(); err != nil {
		return nil, err
	}
	run := 0                // the last range that follows this one without a gap
	reach := int64(MaxWant) // how many bytes of those ranges may be prefetched
	for i, r := range ranges {
		if len(left) == maxMisses {
			return slices.Concat(ranges[i:], left), nil
		}
		for run = max(run, i); m.header.Compacted == nil && run+1 < len(ranges) && ranges[run+1].From.Position == ranges[run].To.Position; {
			run++
		}
		got, err := m.fetchRange(&r, min(ranges[run].To.Position, r.To.Position+reach), sources)
		if err != nil {
			return nil, fmt.Errorf("write fetched frames: %w", err)
		}
		if got {
			m.fetched, reach = append(m.fetched, r), reach+r.Bytes()
		} else {
			left, reach = append(left, r), 0 // what follows is probably unavailable too
		}
	}
	return left, nil
}

// fetchRange writes one range, whose parts may come from different sources. If the frames turn out
// to be wrong, it retries without the source that sent the last ones.
func (m *PeerRepair) fetchRange(r *Range, runEnd int64, sources []Source) (bool, error) {
	// Do not keep refetching the frames before one that is still unavailable.
	if r.missingAt.Position > r.From.Position && m.request(r.missingAt, r.To, r.missingAt.Position, sources) < 0 {
		return false, nil
	}
	c, known, giver := m.header.At(r.From), len(m.entries), -1
	for !c.reached(r.To) {
		if len(m.ahead) == 0 || m.aheadAt != c.Position {
			if giver = m.request(c, r.To, runEnd, sources); giver < 0 {
				m.entries, r.missingAt = m.entries[:known], c
				return false, nil
			}
		}
		h, bad := c.checkNext(m.ahead)
		if bad == nil {
			m.entries = c.Step(m.ahead, h, m.entries)
		}
		if bad != nil || c.Position >= r.To.Position && !c.reached(r.To) {
			if giver >= 0 {
				sources = slices.Delete(slices.Clone(sources), giver, giver+1)
			}
			c, m.entries, m.ahead = m.header.At(r.From), m.entries[:known], nil
			continue
		}
		if _, err := m.frames.WriteAt(m.ahead[:h.FrameSize()], m.aheadAt); err != nil {
			return false, err
		}
		m.ahead, m.aheadAt = m.ahead[h.FrameSize():], c.Position
	}
	return true, nil
}

// request fetches the frames at a cursor from the first source that has any, and returns that
// source's position, or -1.
func (m *PeerRepair) request(c Cursor, next IndexEntry, runEnd int64, sources []Source) int {
	want := Want{Index: c.Index, Offset: c.Offset, Bytes: min(runEnd-c.Position, MaxWant)}
	if next.Index == c.Index+1 {
		want.Chain = [2]uint32{c.Chain, next.Chain}
	}
	if c.Sparse {
		want.Index = 0
	}
	return slices.IndexFunc(sources, func(source Source) bool {
		m.ahead, m.aheadAt = source(want), c.Position
		return len(m.ahead) > 0
	})
}

// Strict makes reads of the old file fail with ErrUnread outside the known corruption, for
// PeerRepair.Copy. A read error may be transient, but zeros in the new file would be permanent.
func (d *Diagnosis) Strict(old Remains) Remains {
	old.mayZeroFill = func(block int64) bool {
		return d.unread[block] || slices.ContainsFunc(d.Ranges, func(r Range) bool {
			return r.From.Position <= block && block < r.To.Position && min(block+allocationUnit, d.end) <= r.To.Position
		})
	}
	return old
}

// Copy copies everything that was not fetched from the old file, corrupt or not, from the end of
// the previous call up to position to. It then makes the new file durable.
func (m *PeerRepair) Copy(old io.ReaderAt, to int64) error {
	if err := m.begin(); err != nil {
		return err
	}
	slices.SortFunc(m.fetched, func(a, b Range) int { return cmp.Compare(a.From.Position, b.From.Position) })
	buf := make([]byte, min(max(to-m.copied, 0), ChunkFar))
	for m.copied < to {
		end := to
		if len(m.fetched) > 0 {
			end = m.fetched[0].From.Position
		}
		if m.copied == end {
			m.copied, m.fetched = m.fetched[0].To.Position, m.fetched[1:]
			continue
		}
		piece := buf[:min(end-m.copied, ChunkFar)]
		if _, err := old.ReadAt(piece, m.copied); err != nil {
			return err
		}
		if _, err := m.frames.WriteAt(piece, m.copied); err != nil {
			return err
		}
		m.copied += int64(len(piece))
	}
	if err := m.frames.Sync(); err != nil {
		return syncError("mended segment", err)
	}
	return nil
}

// Remains reads the reader's open file, which may have been unlinked. The caller must not close the
// result.
func (r *Reader) Remains() Remains { return Remains{file: r.file} }

// Follow adds the index entries that a writer has made from a position on.
func (m *PeerRepair) Follow(w *Writer, from int64) error {
	x := w.index
	x.mu.RLock()
	pending, size := slices.Clone(x.pending), indexPreamble+int64(x.written)*indexEntrySize
	x.mu.RUnlock()
	entries, _, err := Remains{file: x.file, Size: size}.entries(x.start)
	for _, e := range append(entries, pending...) {
		if from <= e.Position && e.Position <= w.end.Position {
			m.entries = append(m.entries, e)
		}
	}
	return err
}

// Index writes and syncs the new index.
func (m *PeerRepair) Index() error {
	slices.SortStableFunc(m.entries, func(a, b IndexEntry) int { return cmp.Compare(a.Position, b.Position) })
	m.entries = slices.CompactFunc(m.entries, func(a, b IndexEntry) bool { return a.Position == b.Position })
	m.indexed = true
	file, err := m.create(IndexName)
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(wholeIndex(m.header.Start(), m.entries), 0); err == nil {
		if err = file.Sync(); err != nil {
			err = syncError("mended index", err)
		}
	}
	return errors.Join(err, file.Close())
}

// Place durably renames the new files into place. If frames is set, the frames go first, because
// the new index may vouch for frames that the old file never had on disk. After an error either
// file may have the name, and nothing more may be written to the segment.
func (m *PeerRepair) Place(frames bool) error {
	m.placing = true
	if frames {
		if err := m.place(LogName); err != nil {
			return err
		}
	}
	return m.place(IndexName)
}

func (m *PeerRepair) place(name func(Offset) string) error {
	if err := m.fsys.Rename(m.path(name)+repairSuffix, m.path(name)); err != nil {
		return err
	}
	if err := m.fsys.SyncDir(m.dir); err != nil {
		return syncError("folder", err)
	}
	return nil
}

// Succeed is Place for the active segment, all of which must have been copied. It returns the new
// writer. The old writer's files are left for its readers to close.
func (m *PeerRepair) Succeed(old *Writer) (*Writer, error) {
	// A flush in flight must not reopen the index by name and append to the new file.
	old.index.io.Lock()
	old.index.mu.Lock()
	old.index.pending = nil
	old.index.mu.Unlock()
	old.index.io.Unlock()
	if err := m.Place(true); err != nil {
		return nil, err
	}
	w, _, err := openWriter(old.fsys, old.dir, old.header, old.end.Position)
	if err != nil {
		return nil, err
	}
	w.end, w.firstAppend, w.lastAppend = old.end, old.firstAppend, old.lastAppend
	if n := len(m.entries); n > 0 {
		w.end.Indexed = m.entries[n-1].Position
	}
	w.syncer.written.Store(w.end.Position)
	w.syncer.synced.Store(w.end.Position)
	return w, nil
}

// Close removes the files that were not placed. If that fails, the next start removes them.
func (m *PeerRepair) Close() {
	if m.frames != nil {
		_ = m.frames.Close()
		_ = removeIfThere(m.fsys, m.path(LogName)+repairSuffix)
	}
	if m.indexed && !m.placing { // otherwise FinishPeerRepair must find it
		_ = removeIfThere(m.fsys, m.path(IndexName)+repairSuffix)
	}
}

// FinishPeerRepair must be called with each temporary file that a start finds, before any is
// removed. A leftover new index of a PeerRepair means that the process may have exited because the
// rename of the new frames could not be synced. A power cut would then bring the old file back,
// without anything appended from now on. So the file is replaced once more, by a copy of itself.
func FinishPeerRepair(fsys vfs.FS, dir, temporary string) error {
	base, ok := ParseName(temporary[:max(0, len(temporary)-len(repairSuffix))])
	if !ok || temporary != IndexName(base)+repairSuffix {
		return nil
	}
	m := PeerRepair{fsys: fsys, dir: dir, header: &FileHeader{BaseOffset: base}}
	defer m.Close()
	frames, err := OpenRemains(fsys, m.path(LogName))
	if err != nil || frames.Lost != nil {
		return err
	}
	defer frames.Close()
	if err := m.Copy(frames.file, frames.Size); err != nil {
		return err
	}
	return m.place(LogName)
}
