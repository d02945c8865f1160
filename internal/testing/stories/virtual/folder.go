package virtual

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/millrace/millrace/segment/vfs"
)

// Files implements [stage.Stage].
func (s *Stage) Files(id int) vfs.FS { return s.machine(id).disk.files() }

// ReplicaBytes implements [stage.Stage].
func (s *Stage) ReplicaBytes(id int, topic string, partition int) (int64, error) {
	files := s.machine(id).disk.files()

	var total int64
	for _, name := range segmentsOf(files, topic, partition) {
		info, err := files.Stat(name)
		if err != nil {
			continue // Retention has just deleted it.
		}
		total += info.Size()
	}
	return total, nil
}

// Corrupt implements [stage.Stage].
func (s *Stage) Corrupt(id int, topic string, partition int) error {
	files := s.machine(id).disk.files()

	for _, name := range segmentsOf(files, topic, partition) {
		content, err := readFile(files, name)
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
		content, err := readFile(files, name)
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

func readFile(files vfs.FS, name string) ([]byte, error) {
	file, err := files.OpenReadOnly(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(file, 0, size))
}

// children returns the sorted paths in a directory. A directory that does not exist has none.
func children(files vfs.FS, dir string) []string {
	names, _ := files.List(dir)

	var paths []string
	for _, name := range names {
		paths = append(paths, path.Join(dir, name))
	}
	return paths
}

// filesBelow returns the paths of all files in a tree.
func filesBelow(files vfs.FS, dir string) []string {
	var paths []string
	for _, child := range children(files, dir) {
		info, err := files.Stat(child)
		if err == nil && info.IsDir() {
			paths = append(paths, filesBelow(files, child)...)
		} else {
			paths = append(paths, child)
		}
	}
	return paths
}

// replicaDirs returns the directories of all replicas.
func replicaDirs(files vfs.FS) []string {
	var dirs []string
	for _, topic := range children(files, path.Join(dataDir, "topics")) {
		dirs = append(dirs, children(files, topic)...)
	}
	return dirs
}

// segmentsOf returns the segments of a partition, the oldest first.
func segmentsOf(files vfs.FS, topic string, partition int) []string {
	var segments []string
	for _, dir := range children(files, path.Join(dataDir, "topics", topic)) {
		if strings.HasPrefix(path.Base(dir), fmt.Sprintf("%d-", partition)) {
			segments = append(segments, segmentsIn(files, dir)...)
		}
	}
	return segments
}

func segmentsIn(files vfs.FS, dir string) []string {
	return slices.DeleteFunc(children(files, dir), func(name string) bool { return path.Ext(name) != ".log" })
}

// newestSegment returns the files of the newest segment in a replica's directory.
func newestSegment(files vfs.FS, dir string) []string {
	segments := segmentsIn(files, dir)
	if len(segments) == 0 {
		return nil
	}

	base := strings.TrimSuffix(segments[len(segments)-1], "log")
	return slices.DeleteFunc(children(files, dir), func(name string) bool { return !strings.HasPrefix(name, base) })
}
