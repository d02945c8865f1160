package virtual

import (
	"io"
	"io/fs"
	"path"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/millrace/millrace/internal/testing/inmemory"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
	"github.com/millrace/millrace/segment/vfs"
)

// owners says which files and directories of a disk belong to root. The zero value says none.
type owners struct {
	rootOwned atomic.Pointer[[]string]
}

func (o *owners) set(paths []string) { o.rootOwned.Store(&paths) }

// check returns the error of the system if a path belongs to root, or lies in a directory that does.
func (o *owners) check(operation, name, needed string) error {
	paths := o.rootOwned.Load()
	if paths == nil {
		return nil
	}

	for _, owned := range *paths {
		if needed == owned || strings.HasPrefix(needed, owned+"/") {
			return &fs.PathError{Op: operation, Path: name, Err: syscall.EACCES}
		}
	}
	return nil
}

// checkItself is check for an operation that reads or writes what a name stands for.
func (o *owners) checkItself(operation, name string) error { return o.check(operation, name, name) }

// checkParent is check for an operation that needs only the directory that holds a name.
func (o *owners) checkParent(operation, name string) error {
	return o.check(operation, name, path.Dir(name))
}

// SetRootOwned implements [stage.Stage].
func (s *Stage) SetRootOwned(id int, part story.Part) error {
	d := s.machine(id).disk
	files := d.files()

	var paths []string
	switch part {
	case story.Contents:
		paths = stage.Children(files, dataDir)
	case story.Replicas:
		paths = stage.ReplicaDirs(files, dataDir)
	case story.Segments:
		for _, dir := range stage.ReplicaDirs(files, dataDir) {
			paths = append(paths, stage.NewestSegment(files, dir)...)
		}
	}

	d.owners.set(paths)
	return nil
}

// userFS is a file system as a user other than root sees it.
type userFS struct {
	inmemory.Booted
	owners *owners
}

// Create implements vfs.FS.
func (u userFS) Create(name string) (vfs.File, error) {
	if err := u.owners.checkParent("open", name); err != nil {
		return nil, err
	}
	return u.Booted.Create(name)
}

// Open implements vfs.FS.
func (u userFS) Open(name string) (vfs.File, error) {
	if err := u.owners.checkItself("open", name); err != nil {
		return nil, err
	}
	return u.Booted.Open(name)
}

// OpenReadOnly implements vfs.FS.
func (u userFS) OpenReadOnly(name string) (vfs.File, error) {
	if err := u.owners.checkItself("open", name); err != nil {
		return nil, err
	}
	return u.Booted.OpenReadOnly(name)
}

// Lock implements vfs.FS.
func (u userFS) Lock(name string) (io.Closer, error) {
	if err := u.owners.checkItself("open", name); err != nil {
		return nil, err
	}
	return u.Booted.Lock(name)
}

// List implements vfs.FS.
func (u userFS) List(dir string) ([]string, error) {
	if err := u.owners.checkItself("open", dir); err != nil {
		return nil, err
	}
	return u.Booted.List(dir)
}

// Stat implements vfs.FS.
func (u userFS) Stat(name string) (fs.FileInfo, error) {
	if err := u.owners.checkParent("stat", name); err != nil {
		return nil, err
	}
	return u.Booted.Stat(name)
}

// MkdirAll implements vfs.FS.
func (u userFS) MkdirAll(name string) error {
	if err := u.owners.checkParent("mkdir", name); err != nil {
		return err
	}
	return u.Booted.MkdirAll(name)
}

// Rename implements vfs.FS.
func (u userFS) Rename(oldName, newName string) error {
	for _, name := range []string{oldName, newName} {
		if err := u.owners.checkParent("rename", name); err != nil {
			return err
		}
	}
	return u.Booted.Rename(oldName, newName)
}

// Remove implements vfs.FS.
func (u userFS) Remove(name string) error {
	if err := u.owners.checkParent("remove", name); err != nil {
		return err
	}
	return u.Booted.Remove(name)
}

// RemoveAll implements vfs.FS.
func (u userFS) RemoveAll(name string) error {
	if err := u.owners.checkItself("unlinkat", name); err != nil {
		return err
	}
	return u.Booted.RemoveAll(name)
}
