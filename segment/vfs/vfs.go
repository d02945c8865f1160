// Package vfs is Millrace's file system abstraction. Every byte that a broker stores goes through
// [FS] and [File], except the bbolt files of the metadata group.
//
// There are two implementations. [OS] is the real one, and the only code that decides which system
// call makes a file or a directory durable. crashfs.FS keeps a durable and a volatile image in
// memory. It can cut the power, tear writes, fail or stall the nth operation and run out of space,
// so that a whole broker can be crashed inside a test.
//
// # Usage
//
// To create a durable file (error handling is left out):
//
//	fsys := vfs.OS()
//	file, err := fsys.Create(name)
//	_, err = file.WriteAt(data, 0)
//	err = file.Sync()                      // the content is durable
//	err = fsys.SyncDir(filepath.Dir(name)) // and now the name
//
// [WriteFile] replaces a whole file atomically.
//
// # Contract
//
// Callers may rely on these rules, and on nothing else:
//
//   - A write is visible to later reads at once, but durable only after Sync.
//   - Sync makes the data and the length of that file durable, and nothing else. A new name, a
//     rename or a removal is durable only after SyncDir of the directory that holds the name.
//   - A failed Sync or SyncDir says nothing about what is durable, and must never be retried
//     (fsyncgate): the process stops using the data directory. Its successor must not trust what it
//     reads either. Until the machine reboots, that data may exist only in memory, and a Sync of it
//     may do nothing. Whatever must be durable has to be written again.
//   - A file that is open can be renamed, replaced or removed, and its handles keep its content. A
//     directory can be renamed only while no file in it is open.
//   - Writes, sectors and length changes are not atomic across a crash.
package vfs

import (
	"io"
	"io/fs"
)

// File is an open file. ReadAt may be called concurrently with everything. Only one goroutine at a
// time may call WriteAt, WritevAt, Truncate and Preallocate. Only one at a time may call Sync, but
// it may be a different one: the Sync then covers what was written before it began, and perhaps
// some of what is written meanwhile. Close must not run concurrently with anything.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// WritevAt writes the buffers one after the other at off, with one system
	// call where the system has one. A short write is an error.
	WritevAt(buffers [][]byte, off int64) (int, error)
	// Truncate sets the length; a longer file reads as zeros.
	Truncate(size int64) error
	// Preallocate makes [off, off+length) readable as zeros and the file at
	// least that long, with the space reserved where the system can do that.
	// Bytes already written in the range are kept. No space is ErrNoSpace.
	Preallocate(off, length int64) error
	// Sync is fdatasync: data and length durable on return.
	Sync() error
	// Size is the file's present length in bytes.
	Size() (int64, error)
}

// Descriptor is implemented by files that have one (the real ones); sendfile
// needs it. The descriptor is valid until Close.
type Descriptor interface {
	Fd() uintptr
}

// FS is a file system. It is safe for concurrent use. Names are paths in the system's syntax.
// Errors satisfy errors.Is with fs.ErrNotExist, fs.ErrExist and ErrNoSpace where these apply.
type FS interface {
	// Create makes a new file for reading and writing and fails with
	// fs.ErrExist if there is one. The name is durable after SyncDir.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)
	// OpenReadOnly opens an existing file for reading.
	OpenReadOnly(name string) (File, error)
	// Rename replaces newName atomically; durable after SyncDir of both directories.
	Rename(oldName, newName string) error
	// Remove unlinks a file or an empty directory.
	Remove(name string) error
	// RemoveAll removes a tree; absent is no error.
	RemoveAll(name string) error
	// MkdirAll makes a directory and its parents; each new name is durable
	// after SyncDir of the directory that holds it.
	MkdirAll(name string) error
	// List returns the names in a directory, sorted. [OS] leaves out the files that macOS adds,
	// .DS_Store and ._NAME, so Remove may refuse a directory that seems empty.
	List(dir string) ([]string, error)
	// Stat describes a file or directory.
	Stat(name string) (fs.FileInfo, error)
	// SyncDir makes the names in a directory durable.
	SyncDir(dir string) error
	// Space measures the volume that holds a directory. It takes microseconds.
	Space(dir string) (Space, error)
	// Lock takes an exclusive lock on a file, made if absent, without waiting;
	// if it is held, Lock fails with ErrLocked. Closing releases it; the
	// file stays.
	Lock(name string) (io.Closer, error)
}
