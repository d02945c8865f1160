package log

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Switch makes the received seed the replica's log, with its checkpoint at S, in place of all its
// own segments. The replica's Log must be closed; Open opens the new one. The Staging cannot be
// used afterward, whatever the result. After ErrNoSpace the log is either the old one, or one that
// Open turns into the new one.
//
// The commit point is one rename, that of the manifest. It lists the log's segments and says that
// they are still in the staging directory. Open, in any process, moves them into place before it
// does anything else. So a crash leaves the old log or the new one, never a mix.
func (s *Staging) Switch() error {
	if s.fatal != nil {
		return s.fatal
	}
	if s.tail == nil {
		return fmt.Errorf("switch to seed: %d of %d files are there", s.file, len(s.seed.Files))
	}
	if err := s.fillTail(); err != nil {
		return s.fail("stage the end of a seed", err)
	}
	m := &manifest{identity: s.identity, start: s.seed.Start, switching: true, segments: s.refs}
	m.segments = append(m.segments, segmentRef{base: s.tail.BaseOffset, index: s.tail.BaseIndex})
	if planted.NoSeed {
		m.start, m.segments = s.tail.BaseOffset, m.segments[len(s.refs):]
	}
	old, err := readManifest(s.fsys, s.dir)
	if err == nil {
		m.dropped = droppedBy(old, m)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return s.fail("read manifest", err)
	}
	return s.fail("switch to seed", finishSwitch(s.fsys, s.dir, m))
}

// fillTail creates what follows the seed: an empty segment, and the checkpoint.
func (s *Staging) fillTail() error {
	t := s.tail
	if err := segment.Remove(s.fsys, s.stagingDir, t.BaseOffset); err != nil {
		return err
	}
	w, err := segment.Create(s.fsys, s.stagingDir, t)
	if err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	c := checkpointBefore(t, s.identity.Incarnation)
	return vfs.WriteFile(s.fsys, filepath.Join(s.stagingDir, checkpointName), c.encode())
}

// droppedBy returns the segments of an old manifest that a new one does not list.
func droppedBy(old, m *manifest) []segment.Offset {
	gone := slices.Clone(old.dropped)
	for _, r := range old.segments {
		gone = append(gone, r.base)
	}
	return slices.DeleteFunc(gone, func(base segment.Offset) bool {
		return slices.ContainsFunc(m.segments, func(r segmentRef) bool { return r.base == base })
	})
}

// finishSwitch commits a switch, or finds it committed, and completes it. On success m is an
// ordinary manifest. The old segments are in m.dropped, and Open removes them.
//
// It writes the manifest even if that was just read from disk: an earlier process's rename may
// exist only in memory, and no file may be replaced before the new manifest is durable. For the
// same reason it renames files that are already in place again: a SyncDir covers the renames since
// the last one, not those that an earlier SyncDir failed to make durable.
func finishSwitch(fsys vfs.FS, dir string, m *manifest) error {
	if err := writeManifest(fsys, dir, m); err != nil {
		return err
	}
	staging := filepath.Join(dir, stagingName)
	files := []string{checkpointName}
	for _, r := range m.segments {
		files = append(files, segment.LogName(r.base), segment.IndexName(r.base), segment.HeaderName(r.base))
	}
	for _, name := range files {
		if err := moveStaged(fsys, filepath.Join(staging, name), filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("move staged file: %w", err)
		}
	}
	if err := fsys.SyncDir(dir); err != nil {
		return fmt.Errorf("move staged files: %w", hideNoSpace(err))
	}
	done := *m
	done.switching = false
	if err := placeManifest(fsys, dir, &done); err != nil {
		// Until the sync below, Open repeats the switch.
		return err
	}
	*m = done
	if err := fsys.RemoveAll(staging); err != nil {
		return fmt.Errorf("remove staging folder: %w", err)
	}
	if err := fsys.SyncDir(dir); err != nil {
		return fmt.Errorf("remove staging folder: %w", hideNoSpace(err))
	}
	return nil
}

// movingSuffix marks a file between the two renames that renew its name.
const movingSuffix = ".moving"

// moveStaged moves a file into place. If it is there already, it is renamed away and back.
func moveStaged(fsys vfs.FS, from, to string) error {
	staged, err := exists(fsys, from)
	if err != nil {
		return err
	}
	if staged {
		return fsys.Rename(from, to)
	}
	arrived, err := exists(fsys, to)
	if err == nil && arrived {
		err = fsys.Rename(to, to+movingSuffix)
	}
	if err != nil {
		return err
	}
	return fsys.Rename(to+movingSuffix, to)
}

// While a switch is committed but not finished, the manifest file holds the whole new manifest in
// an envelope of format segment.FormatSwitch1.

// wrapSwitch returns the content of the manifest file.
func wrapSwitch(m *manifest) []byte {
	if !m.switching {
		return wrapSwap(m)
	}
	return segment.Wrap(segment.FormatSwitch1, m.encode())
}

// unwrapSwitch returns the inverse of wrapSwitch. Errors wrap segment.ErrFormat.
func unwrapSwitch(data []byte) (*manifest, error) {
	inner, err := segment.Unwrap(segment.FormatSwitch1, data)
	if err != nil {
		return unwrapSwap(data)
	}
	m, err := decodeManifest(inner)
	if err == nil {
		m.switching = true
	}
	return m, err
}
