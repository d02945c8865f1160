package log

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	// stagingName is the subdirectory of a replica in which a seed is received.
	stagingName = "seed"
	// stagingSync is how many bytes of frames are written between two syncs, so that one large
	// final sync does not stall other users of the disk.
	stagingSync = 4 << 20
)

// Staging receives a seed into the subdirectory "seed" of a replica. It exists alongside the
// replica's current log, if any, and is never part of it. Files are written in the order of
// Seed.Files. A segment is complete once all its frames were read back and verified, and the
// frames, the index and the header are durable, in this order.
//
// The next OpenStaging resumes from what a crash left, even with another seed of the same
// partition. Committed entries do not change, and a segment that was compacted since, or
// differently, has another chained checksum and is copied again, with all later ones.
//
// Switch makes the received segments the replica's log. Only one goroutine at a time may use a
// Staging. Any error other than ErrNoSpace, ErrSeedDamaged or an invalid argument is a *FatalError,
// after which the process must exit.
type Staging struct {
	fsys       vfs.FS
	dir        string // the replica's directory
	stagingDir string
	identity   Identity
	seed       Seed

	file    int                 // the next file to write
	at      int64               // the position in it
	header  []byte              // bytes received so far, if the file is a header
	current *segment.FileHeader // header of the frames being received
	frames  vfs.File            // open while frames are being received
	synced  int64               // synced bytes of frames
	end     *segment.Seal       // of the last complete segment
	refs    []segmentRef        // the complete segments
	tail    *segment.FileHeader // of the segment after the seed
	kept    int64               // bytes kept from an earlier attempt
	fatal   *FatalError
}

// ErrSeedDamaged means that a seed's files are invalid: corrupted at the source or in transit, or
// from another partition. The bad file is discarded and requested again.
var ErrSeedDamaged = errors.New("log: the seed is damaged")

// OpenStaging starts or resumes receiving a seed for the replica that o.Identity fully names. o.Dir
// need not exist; if it has a manifest, that must be the same replica's. Only FS, Dir and Identity
// of o are used. The seed must pass Seed.Check.
func OpenStaging(o Options, seed Seed) (*Staging, error) {
	s := &Staging{fsys: o.FS, dir: o.Dir, stagingDir: filepath.Join(o.Dir, stagingName), identity: o.Identity, seed: seed}
	if err := seed.Check(); err != nil {
		return nil, fmt.Errorf("open staging: %w: %w", ErrSeedDamaged, err)
	}
	if seed.TopicID != o.Identity.TopicID || seed.Partition != o.Identity.Partition {
		return nil, fmt.Errorf("open staging: %w: it is of topic %s, partition %d", ErrSeedDamaged, seed.TopicID, seed.Partition)
	}
	m, err := readManifest(o.FS, o.Dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("open staging: %w", err)
	case m.identity != o.Identity:
		return nil, fmt.Errorf("open staging: %s is of replica %016x of topic %s, partition %d", o.Dir, m.identity.Incarnation, m.identity.TopicID, m.identity.Partition)
	case m.switching:
		return nil, fmt.Errorf("open staging: %s: %w", o.Dir, errSwitching)
	}
	if err := s.makeDir(); err != nil {
		return nil, s.fail("make staging folder", err)
	}
	if err := s.keep(); err != nil {
		return nil, err
	}
	return s, nil
}

// errSwitching means that a switch is committed but not finished. Open finishes it.
var errSwitching = errors.New("a switch to a seed was not finished")

// RemoveStaging discards what was received for a replica, if anything.
func RemoveStaging(fsys vfs.FS, dir string) error {
	if there, err := exists(fsys, filepath.Join(dir, stagingName)); err == nil && !there {
		return nil // as for nearly every replica that starts
	}
	m, err := readManifest(fsys, dir)
	if err == nil && m.switching {
		return fmt.Errorf("remove staging: %s: %w", dir, errSwitching)
	}
	if err := fsys.RemoveAll(filepath.Join(dir, stagingName)); err != nil {
		return fmt.Errorf("remove staging: %w", err)
	}
	return nil
}

// makeDir durably creates the staging directory and its parents.
func (s *Staging) makeDir() error {
	if err := makeDirs(s.fsys, s.dir); err != nil {
		return err
	}
	if err := s.fsys.MkdirAll(s.stagingDir); err != nil {
		return err
	}
	return hideNoSpace(s.fsys.SyncDir(s.dir))
}

// keep finds the leading segments of the seed that are already there, and removes all others. It
// also keeps the frames of the first incomplete segment, to resume from.
func (s *Staging) keep() error {
	for s.file+1 < len(s.seed.Files) {
		there, err := s.keepSegment()
		if err != nil {
			return err
		}
		if !there {
			break
		}
	}
	wanted := map[segment.Offset]bool{}
	for _, f := range s.seed.Files[:s.file] {
		wanted[f.Base] = true
	}
	names, err := s.fsys.List(s.stagingDir)
	if err != nil {
		return fmt.Errorf("list staging folder: %w", err)
	}
	for _, name := range names {
		base, ours := segment.ParseName(name)
		if ours && (wanted[base] || name == segment.LogName(s.seed.Files[s.file].Base)) {
			continue
		}
		if err := s.fsys.Remove(filepath.Join(s.stagingDir, name)); err != nil {
			return s.fail("tidy staging folder", err)
		}
	}
	return nil
}

// keepSegment counts the seed's next segment as copied if its header exists and matches the seed's
// frames. The header proves the rest; see segment.Received.
func (s *Staging) keepSegment() (bool, error) {
	frames := s.seed.Files[s.file+1]
	h, err := segment.ReadHeader(s.fsys, s.stagingDir, frames.Base)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, segment.ErrFormat) || errors.Is(err, vfs.ErrTooLarge) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read staged segment: %w", err)
	}
	if s.fits(h, frames) != nil {
		return false, nil
	}
	for _, name := range []string{segment.LogName(h.BaseOffset), segment.IndexName(h.BaseOffset)} {
		if there, err := exists(s.fsys, filepath.Join(s.stagingDir, name)); err != nil || !there {
			return false, err
		}
	}
	if err := segment.ReinstallHeader(s.fsys, s.stagingDir, h); err != nil {
		return false, s.fail("keep staged segment", err)
	}
	s.kept += s.seed.Files[s.file].Size + frames.Size
	s.count(h)
	s.file += 2
	return true, nil
}

// count adds a complete segment.
func (s *Staging) count(h *segment.FileHeader) {
	s.end = h.Seal
	s.refs = append(s.refs, segmentRef{base: h.BaseOffset, index: h.BaseIndex})
}

// fits returns an error unless a header matches these frames and follows the last segment.
func (s *Staging) fits(h *segment.FileHeader, frames SeedFile) error {
	bad := func(format string, args ...any) error {
		return fmt.Errorf("%w: header of segment %d: %s", ErrSeedDamaged, frames.Base, fmt.Sprintf(format, args...))
	}
	if err := s.follows(h, frames.Base); err != nil {
		return bad("%v", err)
	}
	seal := h.Seal
	if seal == nil || seal.Length != frames.Size || seal.Chain != frames.Sum {
		return bad("its seal is %+v, the frames have %d bytes and chain %08x", seal, frames.Size, frames.Sum)
	}
	if s.file+3 == len(s.seed.Files) && (seal.LastIndex != s.seed.Index || seal.LastTerm != s.seed.Term) {
		return bad("it ends with entry %d of term %d, the seed with %d of %d", seal.LastIndex, seal.LastTerm, s.seed.Index, s.seed.Term)
	}
	return nil
}

// follows returns an error unless a header follows the last complete segment.
func (s *Staging) follows(h *segment.FileHeader, base segment.Offset) error {
	if h.TopicID != s.identity.TopicID || h.Partition != s.identity.Partition || h.BaseOffset != base {
		return fmt.Errorf("it is of topic %s, partition %d, base offset %d", h.TopicID, h.Partition, h.BaseOffset)
	}
	if h.ConfigurationIndex >= h.BaseIndex {
		return fmt.Errorf("it has the configuration of entry %d, and begins with entry %d", h.ConfigurationIndex, h.BaseIndex)
	}
	if n := len(h.Terms); n > 0 && (h.Terms[n-1].Index >= h.BaseIndex || h.Terms[n-1].Term > h.PrevTerm) {
		return fmt.Errorf("it has term %+v, and begins with entry %d after term %d", h.Terms[n-1], h.BaseIndex, h.PrevTerm)
	}
	if e := s.end; e != nil && (h.BaseIndex != e.LastIndex+1 || h.BaseOffset != e.NextOffset || h.PrevTerm != e.LastTerm) {
		return fmt.Errorf("it begins with entry %d after term %d, the segment before ends with entry %d of term %d at offset %d",
			h.BaseIndex, h.PrevTerm, e.LastIndex, e.LastTerm, e.NextOffset)
	}
	return nil
}

// Next returns what to write next: a file's position in Seed.Files, the byte position in it, and
// how many bytes it still lacks. more is false when the seed is complete.
func (s *Staging) Next() (file int, at, lacks int64, more bool) {
	if s.file == len(s.seed.Files) {
		return 0, 0, 0, false
	}
	return s.file, s.at, s.seed.Files[s.file].Size - s.at, true
}

// Kept returns how many bytes were kept from an earlier attempt and are not copied again.
func (s *Staging) Kept() int64 { return s.kept }

// Write adds bytes at the position that Next returns, at most as many as the file lacks. After
// ErrNoSpace or ErrSeedDamaged, Next says where to continue, which may be further back.
func (s *Staging) Write(data []byte) error {
	if s.fatal != nil {
		return s.fatal
	}
	if s.file == len(s.seed.Files) || int64(len(data)) > s.seed.Files[s.file].Size-s.at {
		return fmt.Errorf("%w: %d bytes too many", ErrSeedDamaged, len(data))
	}
	if s.seed.Files[s.file].Kind == SeedHeader {
		return s.writeHeader(data)
	}
	return s.writeFrames(data)
}

// writeHeader buffers a header file. It is written to disk when its frames are complete.
func (s *Staging) writeHeader(data []byte) error {
	f := s.seed.Files[s.file]
	s.header = append(s.header, data...)
	s.at += int64(len(data))
	if s.at < f.Size {
		return nil
	}
	content := s.header
	s.header, s.at = nil, 0
	h, err := segment.DecodeFileHeader(content)
	if err == nil && crc32.Checksum(content, castagnoli) != f.Sum {
		err = errors.New("another checksum")
	}
	if err != nil {
		return fmt.Errorf("%w: header of segment %d: %w", ErrSeedDamaged, f.Base, err)
	}
	if s.file+1 == len(s.seed.Files) {
		return s.takeTail(h)
	}
	if err := s.fits(h, s.seed.Files[s.file+1]); err != nil {
		return err
	}
	return s.openFrames(h)
}

// takeTail keeps the header of the segment after the seed for Switch.
func (s *Staging) takeTail(h *segment.FileHeader) error {
	err := s.follows(h, s.seed.Files[s.file].Base)
	if err == nil && (h.PrevIndex() != s.seed.Index || h.PrevTerm != s.seed.Term) {
		err = fmt.Errorf("it begins after entry %d of term %d, the seed ends with %d of %d", h.PrevIndex(), h.PrevTerm, s.seed.Index, s.seed.Term)
	}
	if err != nil {
		return fmt.Errorf("%w: header of segment %d: %w", ErrSeedDamaged, h.BaseOffset, err)
	}
	h.Seal, h.Compacted, h.RoundLimit = nil, nil, segment.MinRoundLimit
	s.tail = h
	s.file++
	return nil
}

// openFrames starts on the frames that belong to a header. It keeps the valid prefix that an
// earlier process wrote, but rewrites it and renames the file again: a sync may have failed, and
// then another sync would do nothing (fsyncgate).
func (s *Staging) openFrames(h *segment.FileHeader) error {
	name := filepath.Join(s.stagingDir, segment.LogName(h.BaseOffset))
	file, err := s.fsys.Create(name)
	if errors.Is(err, fs.ErrExist) {
		err = errors.Join(s.fsys.Rename(name, name+vfs.TempSuffix), s.fsys.Rename(name+vfs.TempSuffix, name))
		if err == nil {
			file, err = s.fsys.Open(name)
		}
	}
	if err != nil {
		return s.fail("stage segment", err)
	}
	size, err := file.Size()
	var got segment.Received
	// With gaps in the offsets, frames from a different compaction could pass for a valid prefix.
	if err == nil && size > 0 && h.Compacted == nil {
		got, err = segment.CheckReceived(file, min(size, h.Seal.Length), h)
	}
	if err == nil && size > 0 {
		err = errors.Join(file.Truncate(got.End.Position), vfs.Rewrite(s.fsys, name))
	}
	if err != nil {
		return s.fail("go on with staged segment", hideNoSpace(errors.Join(err, file.Close())))
	}
	s.current, s.frames = h, file
	s.file, s.at, s.synced = s.file+1, got.End.Position, got.End.Position
	s.kept += s.at
	if s.at == h.Seal.Length {
		return s.complete()
	}
	return nil
}

// writeFrames adds frames.
func (s *Staging) writeFrames(data []byte) error {
	if _, err := s.frames.WriteAt(data, s.at); err != nil {
		return s.fail("write staged segment", err)
	}
	s.at += int64(len(data))
	if s.at == s.current.Seal.Length {
		return s.complete()
	}
	if s.at-s.synced < stagingSync {
		return nil
	}
	s.synced = s.at
	return s.fail("sync staged segment", hideNoSpace(s.frames.Sync()))
}

// complete verifies all frames of a segment and makes the segment durable.
func (s *Staging) complete() error {
	h := s.current
	got, err := segment.CheckReceived(s.frames, h.Seal.Length, h)
	if err != nil {
		return s.fail("read staged segment", err)
	}
	if err := got.Complete(h); err != nil {
		return errors.Join(fmt.Errorf("%w: %w", ErrSeedDamaged, err), s.startAgain())
	}
	if err := s.frames.Sync(); err != nil {
		return s.fail("sync staged segment", hideNoSpace(err))
	}
	if err := got.Install(s.fsys, s.stagingDir, h); err != nil {
		s.at-- // so that the last byte is written again, which retries this
		return s.fail("stage segment", err)
	}
	err = s.frames.Close()
	s.frames, s.current = nil, nil
	s.count(h)
	s.file, s.at = s.file+1, 0
	return s.fail("stage segment", err)
}

// startAgain discards the current segment, whose bytes are corrupt.
func (s *Staging) startAgain() error {
	err := errors.Join(s.frames.Truncate(0), s.frames.Close())
	s.frames, s.current = nil, nil
	s.file, s.at = s.file-1, 0
	return s.fail("throw a bad segment away", err)
}

// hideNoSpace removes ErrNoSpace from the chain of a sync error, because a failed sync is never
// harmless.
func hideNoSpace(err error) error {
	if err != nil && errors.Is(err, ErrNoSpace) {
		return errors.New(err.Error())
	}
	return err
}

// fail returns nil and a harmless ErrNoSpace unchanged, and makes any other error fatal.
func (s *Staging) fail(op string, err error) error {
	if err == nil || errors.Is(err, ErrNoSpace) && !errors.Is(err, segment.ErrSync) {
		return err
	}
	if s.fatal == nil {
		s.fatal = &FatalError{Dir: s.dir, Op: op, Err: hideNoSpace(err)}
	}
	return s.fatal
}

// Close releases the staging directory and leaves its content.
func (s *Staging) Close() error {
	if s.frames == nil {
		return nil
	}
	err := s.frames.Close()
	s.frames = nil
	return err
}
