package store

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/rules/oserr"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	// maxCalls bounds the threads that wait for a directory.
	maxCalls = 64
	// filesPerPage is so low that a slow network file system can look at each in the time for a page.
	filesPerPage = 256
)

// timeFor returns the time limit of a call that moves so many bytes, at 2 Mbit/s.
func timeFor(bytes int64) time.Duration {
	return 20*time.Second + time.Duration(bytes)*4*time.Microsecond
}

// directory keeps each object in a file.
type directory struct {
	root    string
	purpose *purpose
	calls   blockingCalls
	link    func(from, to string) error // os.Link, except in tests
	sync    func(*os.File) error        // of a file or a directory
	read    func(path string, position, size int64) ([]byte, error)

	readingBytes atomic.Int64 // of the reads that are waited for

	making sync.Mutex // a writer must not use a new directory before its maker has synced it
	// written has the top directories that have got an object. If one is missing later, the file system
	// was unmounted, and to make it again would spread an archive over two disks.
	written sync.Map
}

func newDirectory(path string, o Options) (Store, error) {
	root, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	d := &directory{root: root, purpose: o.purpose(), calls: make(blockingCalls, maxCalls), link: os.Link, sync: (*os.File).Sync, read: readRange}
	if o.Unsynced {
		d.sync = func(*os.File) error { return nil }
	}

	// A start does not wait for a mount that hangs. The first request reports that.
	info, err := await(context.Background(), d.calls, time.Second, root, func(context.Context) (fs.FileInfo, error) {
		return os.Stat(root)
	})
	if err == nil && !info.IsDir() {
		return nil, fmt.Errorf("%s is a file: %s", path, d.purpose.urlForms)
	}
	return d, nil
}

func (d *directory) String() string { return d.root }

func (d *directory) path(name string) string { return filepath.Join(d.root, filepath.FromSlash(name)) }

// top returns the directory directly below the root that has a name, which is its cluster's. For a
// name without one it is the root.
func (d *directory) top(name string) string {
	first, _, nested := strings.Cut(name, "/")
	if !nested {
		return d.root
	}
	return d.path(first)
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// change runs a call that changes a file, within the time for so many bytes.
func (d *directory) change(ctx context.Context, verb, name string, bytes int, call func(context.Context) error) error {
	_, err := await(ctx, d.calls, timeFor(int64(bytes)), verb+" "+d.path(name), func(ctx context.Context) (struct{}, error) {
		err := call(ctx)
		if errors.Is(err, fs.ErrNotExist) && isMissing(d.top(name)) {
			// An unmount may strike at any step of the call.
			err = fmt.Errorf("%w: %w", err, ErrNoLocation)
		}
		return struct{}{}, err
	})
	if oserr.Is(err, syscall.EROFS) {
		return fmt.Errorf("%w; mount it for writing, or under systemd %s ReadWritePaths=%s to [Service]", err, d.purpose.writablePath, d.root)
	}
	return err
}

func (d *directory) Put(ctx context.Context, name string, data []byte) error {
	return d.change(ctx, "write", name, len(data), func(ctx context.Context) error {
		return d.write(ctx, name, data, vfs.OS().Rename)
	})
}

func (d *directory) PutNew(ctx context.Context, name string, data []byte) error {
	return d.change(ctx, "write", name, len(data), func(ctx context.Context) error {
		return d.write(ctx, name, data, d.linkNew)
	})
}

// linkNew gives a file a second name, unless that is taken.
func (d *directory) linkNew(from, to string) error {
	err := d.link(from, to)
	switch {
	case errors.Is(err, fs.ErrExist):
		return ErrExists
	case errors.Is(err, errors.ErrUnsupported), oserr.Is(err, syscall.ENOTSUP), errors.Is(err, fs.ErrPermission):
		// The file was just made in the same directory, so no right is lacking.
		return fmt.Errorf("%w: its file system has no hard links, as with SMB and exFAT (%v)", ErrNoConditionalWrites, err)
	case err != nil:
		return fmt.Errorf("%w; the file system must have hard links", err)
	}
	return nil
}

// write makes a file under a hidden name, and has publish give it the real one.
func (d *directory) write(ctx context.Context, name string, data []byte, publish func(from, to string) error) error {
	parent := filepath.Dir(d.path(name))
	if err := d.makeParent(name); err != nil {
		return err
	}

	partial := filepath.Join(parent, d.purpose.partialPrefix+rand.Text())
	file, err := os.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, d.purpose.fileMode)
	if err != nil {
		return err
	}
	defer vfs.OS().Remove(file.Name())

	if err := d.fill(ctx, file, data); err != nil {
		return err
	}
	if err := publish(file.Name(), d.path(name)); err != nil {
		// If the name is taken, the writer that has taken it may not have synced yet.
		return cmp.Or(d.syncDir(parent), err)
	}

	d.written.Store(d.top(name), true)
	return d.syncDir(parent)
}

// fill writes, syncs and closes a file. It fails if the caller has given up, and may have reused data.
func (d *directory) fill(ctx context.Context, file *os.File, data []byte) error {
	defer file.Close()
	if err := context.Cause(ctx); err != nil {
		return err
	}

	if _, err := file.Write(data); err != nil {
		return err
	}
	return cmp.Or(d.sync(file), file.Close(), context.Cause(ctx))
}

// makeParent makes the directories above an object, except one that has vanished.
func (d *directory) makeParent(name string) error {
	d.making.Lock()
	defer d.making.Unlock()

	mustExist := ""
	if _, written := d.written.Load(d.top(name)); written {
		mustExist = d.top(name)
	}
	return d.makeDir(filepath.Dir(d.path(name)), mustExist)
}

// makeDir is os.MkdirAll with the syncs that make it durable. It fails rather than make mustExist.
func (d *directory) makeDir(path, mustExist string) error {
	parent := filepath.Dir(path)
	_, err := os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) || parent == path || path == mustExist {
		return err
	}

	if err := d.makeDir(parent, mustExist); err != nil {
		return err
	}
	if err := os.Mkdir(path, d.purpose.dirMode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.syncDir(parent)
}

func (d *directory) syncDir(path string) error {
	if runtime.GOOS == "windows" { // which cannot
		return nil
	}

	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()

	err = d.sync(dir)
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		// Some network file systems cannot either. Their servers change directories synchronously.
		return nil
	}
	return err
}

func (d *directory) GetRange(ctx context.Context, name string, position, size int64) ([]byte, error) {
	// Reads that are in flight together share the mount's bandwidth, so each may take the time of all.
	d.readingBytes.Add(size)
	defer d.readingBytes.Add(-size)
	limit := func() time.Duration { return timeFor(d.readingBytes.Load()) }

	return awaitGrowing(ctx, d.calls, limit, "read "+d.path(name), func(context.Context) ([]byte, error) {
		data, err := d.read(d.path(name), position, size)
		switch {
		case !errors.Is(err, fs.ErrNotExist):
			return data, err
		case isMissing(d.top(name)):
			return nil, fmt.Errorf("read from %s: %w", d.top(name), ErrNoLocation)
		}
		return nil, ErrNotFound
	})
}

func readRange(path string, position, size int64) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		// To open a named pipe would wait for a writer.
		return nil, fmt.Errorf("%s is not a regular file; put the object back in its place", path)
	}

	file, err := openObject(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	data := make([]byte, size)
	_, err = file.ReadAt(data, position)
	if err == io.EOF {
		return nil, ErrShort
	}
	return data, err
}

// objectFile is an object that is open for reading.
type objectFile interface {
	io.ReaderAt
	io.Closer
}

// openObject opens a file so that it can be replaced or deleted meanwhile. Only Windows needs package vfs
// for that, where a read that hangs counts against the broker's own disk.
func openObject(path string) (objectFile, error) {
	if runtime.GOOS == "windows" {
		return vfs.OS().OpenReadOnly(path)
	}
	return os.Open(path)
}

func (d *directory) Delete(ctx context.Context, name string) error {
	err := d.change(ctx, "delete", name, 0, func(context.Context) error { return vfs.OS().Remove(d.path(name)) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (d *directory) List(ctx context.Context, dir string) ([]Entry, error) {
	return collect(ctx, d, dir)
}

func (d *directory) ListPages(ctx context.Context, dir string, visit func([]Entry) error) error {
	what := "list " + d.path(dir)
	opened, err := await(ctx, d.calls, timeFor(0), what, func(context.Context) (*os.File, error) { return openDir(d.path(dir)) })
	if errors.Is(err, fs.ErrNotExist) {
		return d.listMissing(dir)
	}
	if err != nil {
		return err
	}

	for err == nil {
		var page []Entry
		page, err = await(ctx, d.calls, timeFor(0), what, func(context.Context) ([]Entry, error) { return d.readPage(opened) })
		if err == nil {
			err = visit(page)
		}
	}

	if !errors.Is(err, errHung) {
		// Otherwise a call still uses the file, which the garbage collector closes afterwards.
		opened.Close()
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// listMissing returns nil if a directory that does not exist counts as empty.
func (d *directory) listMissing(dir string) error {
	if d.purpose == forArchive {
		// An adoption that sees no points begins anew, and must be able to make the directory again.
		// Brokers are safe without this guard, as they check their point before they write.
		d.written.Delete(d.top(dir))
		return nil
	}

	if _, written := d.written.Load(d.path(dir)); written {
		// The writer would begin a second table below the mount point.
		return fmt.Errorf("list %s: %w", d.path(dir), ErrNoLocation)
	}
	return nil
}

func openDir(path string) (*os.File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return nil, fmt.Errorf("%s is not a directory", path)
	}
	return os.Open(path)
}

// readPage returns the next entries of a directory, and io.EOF after the last.
func (d *directory) readPage(dir *os.File) ([]Entry, error) {
	names, err := dir.Readdirnames(filesPerPage)
	if err != nil {
		return nil, err
	}

	var page []Entry
	for _, name := range names {
		path := filepath.Join(dir.Name(), name)
		if strings.HasPrefix(name, d.purpose.partialPrefix) {
			removeIfAbandoned(path)
		}
		if strings.HasPrefix(name, ".") || name == "lost+found" {
			continue
		}

		info, err := os.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			// It was just deleted.
		case err != nil:
			return nil, err
		case info.IsDir():
			page = append(page, Entry{Name: name + "/"})
		default:
			page = append(page, Entry{Name: name, Size: info.Size()})
		}
	}
	return page, nil
}

// removeIfAbandoned removes a partial file that a killed writer has left. No caller ever sees it.
func removeIfAbandoned(path string) {
	info, err := os.Lstat(path)
	if err == nil && time.Since(info.ModTime()) > 24*time.Hour {
		_ = os.Remove(path)
	}
}
