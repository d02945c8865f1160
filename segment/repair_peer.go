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

// Source is another replica. It answers with whole frames from the first that is wanted on, or
// with nothing. It is not believed.
type Source func(Want) []byte

const (
	// MaxWant is the most bytes that a Source is asked for at a time.
	MaxWant = 1 << 20
	// maxMisses is after how many ranges that nobody has a Fetch gives up: a segment that is
	// gone everywhere has hundreds of thousands.
	maxMisses = 1024
	// repairSuffix ends the names of the files of a PeerRepair before they take their places.
	repairSuffix = ".mend" + vfs.TempSuffix
)

// ErrUnread is a read that fails where the exam has found nothing wrong. It takes another exam.
var ErrUnread = errors.New("segment: frames that were sound cannot be read")

// PeerRepair makes new files for a damaged segment: Fetch, Copy, Index, Place, and Close in any case.
// Every frame keeps its position, so that the header, a checkpoint and whatever is known in
// memory stay true. It belongs to one goroutine.
type PeerRepair struct {
	fsys    vfs.FS
	dir     string
	header  *FileHeader
	entries []IndexEntry

	frames  vfs.File // nil until begin
	fetched []Range
	copied  int64
	indexed bool // there may be a new index
	placing bool

	ahead   []byte // frames that came with those asked for last
	aheadAt int64
}

// NewPeerRepair begins with what an exam of the whole segment has found.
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

// begin makes the new file of frames, unless it is there.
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

// Fetch asks for damaged ranges and for nothing else, and returns those that are left, the ones
// that it has not tried first. A range counts only if each frame has the right CRC and all lead
// from its one anchor to the other: then they are what this replica had, whoever gave them and
// whatever has been cut or compacted there.
func (m *PeerRepair) Fetch(ranges []Range, sources []Source) (left []Range, err error) {
	if err := m.begin(); err != nil {
		return nil, err
	}
	run := 0                // the last range that follows this one without a gap
	reach := int64(MaxWant) // how many bytes of those may come with it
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
			left, reach = append(left, r), 0 // what follows is most likely of no use either
		}
	}
	return left, nil
}

// fetchRange writes one range, of which different sources may have different parts. Where the
// frames turn out to be others, it tries again without the source that gave the last.
func (m *PeerRepair) fetchRange(r *Range, runEnd int64, sources []Source) (bool, error) {
	// What is before a frame that is still not to be had need not come again and again.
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

// request gets the frames at a cursor from the first source that has any; -1 without one.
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

// Strict has the old file fail with ErrUnread, for PeerRepair.Copy. An error may pass, and zeros in the
// new file would not.
func (d *Diagnosis) Strict(old Remains) Remains {
	old.mayZeroFill = func(block int64) bool {
		return d.unread[block] || slices.ContainsFunc(d.Ranges, func(r Range) bool {
			return r.From.Position <= block && block < r.To.Position && min(block+allocationUnit, d.end) <= r.To.Position
		})
	}
	return old
}

// Copy takes from the old file what was not fetched, damaged or not, from where the last call
// ended up to a position, and makes the new file durable.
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

// Remains reads the file that the reader has open, which may have lost its name. It is not to
// be closed.
func (r *Reader) Remains() Remains { return Remains{file: r.file} }

// Follow takes the index entries that a writer has made from a position on.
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

// Index makes the new index, durably.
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

// Place gives the new files their names, durably: the frames, if frames says so, before the
// index, which may prove some that the old file never had on the disk. After an error either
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

// Succeed is Place for the segment being written, all of which was copied. It returns the writer
// that goes on; the files of the old one are for its readers to close.
func (m *PeerRepair) Succeed(old *Writer) (*Writer, error) {
	// A flush that is under way must not open the new index by its name, and add to it.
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

// Close removes what was not placed. Where that fails, the next start does it.
func (m *PeerRepair) Close() {
	if m.frames != nil {
		_ = m.frames.Close()
		_ = removeIfThere(m.fsys, m.path(LogName)+repairSuffix)
	}
	if m.indexed && !m.placing { // else it is for FinishPeerRepair to see
		_ = removeIfThere(m.fsys, m.path(IndexName)+repairSuffix)
	}
}

// FinishPeerRepair is called with each temporary file that a start finds, before any is removed. The
// new index of a PeerRepair says that the process may have ended because the name of the new frames
// could not be synced. A power cut would bring the old file back, without what is appended from
// now on; so the file is replaced once more, by a copy of itself.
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
