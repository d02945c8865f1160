package virtual

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/segment/vfs"
)

// Files implements [stage.Stage].
func (s *Stage) Files(id int) vfs.FS { return s.machine(id).disk.files() }

// Corrupt implements [stage.Stage].
func (s *Stage) Corrupt(id int, topic string, partition int) error {
	files := s.machine(id).disk.files()

	for _, name := range stage.SegmentsOf(files, dataDir, topic, partition) {
		content, err := stage.ReadFile(files, name)
		if err != nil {
			return err
		}

		// An open segment ends in zeros that are only reserved.
		written := len(bytes.TrimRight(content, "\x00"))
		if written > 0 {
			return files.FlipBit(name, int64(written/2*8))
		}
	}
	return nil
}

// CopyFolder implements [stage.Stage].
func (s *Stage) CopyFolder(id int) error {
	d := s.machine(id).disk
	files := d.files()

	d.copied = map[string][]byte{}
	for _, name := range filesBelow(files, dataDir) {
		content, err := stage.ReadFile(files, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue // The running broker has just deleted it.
		}
		if err != nil {
			return err
		}
		d.copied[name] = content
	}
	return nil
}

// MoveFolder implements [stage.Stage]. A second copy over the first gives all present files, and
// those that only the first copy has. So it is enough to put these back.
func (s *Stage) MoveFolder(id int) error {
	d := s.machine(id).disk
	files := d.files()

	for name, content := range d.copied {
		_, err := files.Stat(name)
		if err == nil {
			continue
		}

		err = restoreFile(files, name, content)
		if err != nil {
			return fmt.Errorf("copy %s: %w", name, err)
		}
	}

	d.copied = nil
	return nil
}

// RestoreFolder implements [stage.Stage].
func (s *Stage) RestoreFolder(id int) error {
	d := s.machine(id).disk
	return errors.Join(s.Wipe(id), restoreAll(d.files(), d.copied))
}

// restoreAll writes the files of a copy.
func restoreAll(files vfs.FS, copied map[string][]byte) error {
	for name, content := range copied {
		err := restoreFile(files, name, content)
		if err != nil {
			return fmt.Errorf("copy %s: %w", name, err)
		}
	}
	return nil
}

// restoreFile writes a file durably, with the directories that lead to it.
func restoreFile(files vfs.FS, name string, content []byte) error {
	err := files.MkdirAll(path.Dir(name))
	if err != nil {
		return err
	}

	file, err := files.Create(name)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(content, 0)
	err = errors.Join(err, file.Sync(), file.Close())

	for dir := path.Dir(name); dir != "/"; dir = path.Dir(dir) {
		err = errors.Join(err, files.SyncDir(dir))
	}
	return err
}

// filesBelow returns the paths of all files in a tree.
func filesBelow(files vfs.FS, dir string) []string {
	var paths []string
	for _, child := range stage.Children(files, dir) {
		info, err := files.Stat(child)
		if err == nil && info.IsDir() {
			paths = append(paths, filesBelow(files, child)...)
		} else {
			paths = append(paths, child)
		}
	}
	return paths
}
