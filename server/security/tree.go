package security

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/rules/strayfile"
)

// The modes of what is written. A secret is closed by its own mode, which a copy keeps, and not by
// that of its directory.
const (
	public fs.FileMode = 0o644
	secret fs.FileMode = 0o600
)

// stagingPattern names a directory or file that is not complete yet.
const stagingPattern = ".millrace-unfinished-"

type file struct {
	mode    fs.FileMode
	content []byte
}

// tree is files by their relative paths, with slashes.
type tree map[string]file

// add puts another tree into a subdirectory.
func (t tree) add(dir string, sub tree) {
	for name, f := range sub {
		t[dir+"/"+name] = f
	}
}

// create writes the tree as the directory dir, which must be absent or empty. It writes the files
// under another name first, so that dir appears whole or not at all. An empty dir may be a mount
// point, which cannot be replaced, so it gets its entries one by one, and loses them after an error.
func (t tree) create(dir string) error {
	dir = filepath.Clean(dir)
	entries, err := strayfile.ReadDirWithout(dir)
	exists, parent := err == nil, dir
	switch info, statErr := os.Stat(dir); {
	case statErr == nil && !info.IsDir():
		return fmt.Errorf("%s is a file: name a new directory (%w)", dir, fs.ErrExist)
	case slices.ContainsFunc(entries, isContent):
		return &notEmptyError{dir}
	case errors.Is(err, fs.ErrNotExist):
		parent = filepath.Dir(dir)
		err = os.MkdirAll(parent, 0o755)
	}
	if err != nil {
		return writeError(dir, err)
	}
	staging, err := os.MkdirTemp(parent, stagingPattern)
	if err != nil {
		return writeError(dir, err)
	}
	defer os.RemoveAll(staging)
	switch err := t.writeInto(staging); {
	case err != nil:
		return writeError(dir, err)
	case exists:
		return writeError(dir, moveEntries(staging, dir))
	}
	return writeError(dir, os.Rename(staging, dir))
}

// isContent is false for what a system puts into an empty directory, and for what a run that was
// killed has left.
func isContent(e fs.DirEntry) bool {
	return e.Name() != "lost+found" && !strings.HasPrefix(e.Name(), stagingPattern)
}

// notEmptyError is a directory that would be overwritten.
type notEmptyError struct{ dir string }

func (e *notEmptyError) Error() string { return e.dir + " is not empty, and nothing is overwritten" }

func (e *notEmptyError) Unwrap() error { return fs.ErrExist }

// writeError names what the user asked for, and not the temporary name.
func writeError(path string, err error) error {
	if err == nil {
		return nil
	}
	if inner := errors.Unwrap(err); inner != nil {
		err = inner
	}
	return fmt.Errorf("write %s: %w", path, err)
}

func (t tree) writeInto(dir string) error {
	for _, name := range slices.Sorted(maps.Keys(t)) {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, t[name].mode)
		if err != nil {
			return err
		}
		_, err = f.Write(t[name].content)
		if err == nil {
			err = f.Sync()
		}
		if closeErr := f.Close(); err == nil {
			err = closeErr
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// moveEntries moves all entries of a directory to another, or none.
func moveEntries(from, to string) error {
	entries, err := strayfile.ReadDirWithout(from)
	// Directories first: unlike a file, one does not replace what a concurrent run has put there.
	slices.SortStableFunc(entries, func(a, b fs.DirEntry) int { return cmp.Compare(b.Type(), a.Type()) })
	for i, e := range entries {
		if err := os.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			for _, moved := range entries[:i] {
				os.RemoveAll(filepath.Join(to, moved.Name()))
			}
			return err
		}
	}
	return err
}

// replace puts the files into the existing directory dir, each in one step and only after all are
// written. A file keeps the mode and the owner of the one that it replaces.
func (t tree) replace(dir string) error {
	staging, err := os.MkdirTemp(dir, stagingPattern)
	if err != nil {
		return writeError(dir, err)
	}
	defer os.RemoveAll(staging)
	if err := t.writeInto(staging); err != nil {
		return writeError(dir, err)
	}
	for _, name := range slices.Sorted(maps.Keys(t)) {
		from, to := filepath.Join(staging, name), filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(to), 0o700)
		if old, statErr := os.Stat(to); statErr == nil {
			keepOwner(from, old)
			err = os.Chmod(from, old.Mode().Perm())
		}
		if err == nil {
			err = os.Rename(from, to)
		}
		if err != nil {
			return writeError(to, err)
		}
	}
	return nil
}
