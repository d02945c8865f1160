package log

import (
	"errors"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// countingFS counts the files that are open.
type countingFS struct {
	vfs.FS
	open *atomic.Int32
}

type countedFile struct {
	vfs.File
	open *atomic.Int32
}

func (c countingFS) count(file vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	c.open.Add(1)
	return countedFile{file, c.open}, nil
}

func (c countingFS) Create(name string) (vfs.File, error) { return c.count(c.FS.Create(name)) }
func (c countingFS) Open(name string) (vfs.File, error)   { return c.count(c.FS.Open(name)) }
func (c countingFS) OpenReadOnly(name string) (vfs.File, error) {
	return c.count(c.FS.OpenReadOnly(name))
}

func (f countedFile) Close() error {
	f.open.Add(-1)
	return f.File.Close()
}

// countedLog is a log with three segments, and the number of its open files.
func countedLog(t *testing.T, disk *crashfs.FS) (*Log, *FileCache, *atomic.Int32) {
	t.Helper()
	open := &atomic.Int32{}
	o := smallOptions(countingFS{disk.Mount(), open})
	o.Files = NewFileCache(100)
	l := create(t, o)
	for i := range 5 {
		mustAppend(t, l, batchOfRecords(1, 1, 4000, uint64(i), 0))
	}
	if _, err := l.Apply(5); err != nil {
		t.Fatal(err)
	}
	must(t, checkRead(l, nil, 0, true))
	return l, o.Files, open
}

// quiet is what happens when nobody uses anything for a while.
func quiet(files *FileCache) {
	files.CloseIdle() // sees what was used
	files.CloseIdle()
}

// TestIdleLogKeepsNoFileOpen, and goes on where it was.
func TestIdleLogKeepsNoFileOpen(t *testing.T) {
	disk := crashfs.New(1)
	l, files, count := countedLog(t, disk)
	if count.Load() < 4 {
		t.Fatalf("%d files are open in use", count.Load())
	}
	files.CloseIdle()
	if count.Load() == 0 {
		t.Error("closed right after they were used")
	}
	for round := range 3 {
		quiet(files)
		if n := count.Load(); n != 0 || files.open != 0 || files.openFiles.Len() != 0 {
			t.Fatalf("round %d: %d files open, %d sealed segments, %d files awake", round, n, files.open, files.openFiles.Len())
		}
		mustAppend(t, l, batchOfRecords(1, 1, 100, uint64(round), 0))
		quiet(files)
		must(t, checkRead(l, nil, 0, true))
	}
	want, err := contents(l)
	must(t, err)
	quiet(files)
	must(t, l.TruncateSuffix(7)) // what is applied stays
	mustAppend(t, l, batchOfRecords(2, 1, 4000, 9, 0))
	quiet(files)
	must(t, l.Close())
	if n := count.Load(); n != 0 {
		t.Errorf("%d files open after Close", n)
	}
	l = open(t, smallOptions(disk.Mount()))
	defer l.Close()
	got, err := contents(l)
	must(t, err)
	if len(got) != 7 || !isPrefix(got[:6], want) {
		t.Errorf("%d entries after all that", len(got))
	}
}

// TestReadersKeepFilesOpen: a slice holds the file it was read from, whatever becomes
// of the segment.
func TestReadersKeepFilesOpen(t *testing.T) {
	l, files, _ := countedLog(t, crashfs.New(1))
	defer l.Close()
	mustAppend(t, l, batchOfRecords(1, 1, smallRead+100, 9, 0))
	if _, err := l.Apply(6); err != nil {
		t.Fatal(err)
	}
	quiet(files)
	s, err := l.Read(5, 6, 1, true)
	must(t, err)
	if s.File == nil {
		t.Fatal("a large range was copied")
	}
	quiet(files)
	if _, err := sliceBytes(s); err != nil {
		t.Errorf("read when all was quiet: %v", err)
	}
	s.Release()
}

// TestUnsyncedFramesKeepTheirFile: a file that was closed and opened again does not
// tell that the kernel failed to write it.
func TestUnsyncedFramesKeepTheirFile(t *testing.T) {
	disk := crashfs.New(1)
	mount, files := disk.Mount(), NewFileCache(1)
	must(t, mount.MkdirAll(testDir))
	w, err := segment.Create(files.writing(mount), testDir, &segment.FileHeader{BaseIndex: 1, RoundLimit: segment.MinRoundLimit})
	must(t, err)
	h := files.adopt(&logSegment{}, w.Reader())
	frames, index := h.files[0], h.files[1]
	rests := func(f *lazyFile) bool {
		quiet(files)
		return f.file == nil
	}
	write := func() {
		t.Helper()
		_, err := frames.WriteAt([]byte("x"), 0)
		must(t, err)
	}
	if !rests(frames) || !rests(index) {
		t.Error("new files do not rest")
	}
	write()
	if rests(frames) {
		t.Error("closed before it was synced")
	}
	must(t, frames.Sync())
	if !rests(frames) {
		t.Error("open though it is synced")
	}
	write()
	disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: filepath.Base(frames.name)})
	if frames.Sync() == nil {
		t.Fatal("the sync did not fail")
	}
	if rests(frames) {
		t.Error("closed though its sync failed")
	}
	files.releaseWriter(h)
	must(t, w.Close())
}

// TestWrittenFilesAreBounded: many logs are written, and few of their files are open.
func TestWrittenFilesAreBounded(t *testing.T) {
	files, open := NewFileCache(3), &atomic.Int32{}
	disk := crashfs.New(1)
	var logs []*Log
	for i := range 20 {
		o := smallOptions(countingFS{disk.Mount(), open})
		o.Dir, o.Files = filepath.Join(testDir, string(rune('a'+i))), files
		logs = append(logs, create(t, o))
	}
	for round := range 3 {
		for _, l := range logs {
			mustAppend(t, l, batchOfRecords(1, 1, 5000, uint64(round), 0)) // with an index entry
			if n := open.Load(); n > 2*3+2 {
				t.Fatalf("%d files are open, for 3 segments", n)
			}
		}
	}
	for _, l := range logs {
		must(t, l.Close())
	}
}

// TestNoDescriptorForTheIndex of a segment that rested, when it is to be closed: nothing was
// synced, so no sync has failed, and the log goes on when there is one again.
func TestNoDescriptorForTheIndex(t *testing.T) {
	disk := crashfs.New(1)
	l, files, _ := countedLog(t, disk)
	mustAppend(t, l, batchOfRecords(1, 1, 4000, 5, 0)) // the segment is full
	quiet(files)
	fault := disk.Inject(crashfs.Fault{Op: crashfs.OpOpen, PathContains: ".idx", Err: syscall.EMFILE, Repeat: true})
	_, err := appendTo(l, batchOfRecords(1, 1, 4000, 6, 0))
	if !errors.Is(err, ErrNoSpace) || errors.As(err, new(*FatalError)) {
		t.Errorf("without a descriptor: %v", err)
	}
	fault.Remove()
	mustAppend(t, l, batchOfRecords(1, 1, 4000, 6, 0))
	must(t, l.Close())
}

// TestFolderRemovedDuringARoll: that is the loss of one replica, not a disk that fails, for which
// the broker would stop with all the others.
func TestFolderRemovedDuringARoll(t *testing.T) {
	disk := crashfs.New(1)
	l, _, _ := countedLog(t, disk)
	must(t, disk.RemoveAll(l.Dir()))
	var err error
	for i := 0; i < 3 && err == nil; i++ { // what fits into the open file is still taken
		_, err = appendTo(l, batchOfRecords(1, 1, 4000, 9, 0))
	}
	if !errors.Is(err, ErrNoSpace) || l.fatal.Load() != nil {
		t.Errorf("append: %v; fatal: %v", err, l.fatal.Load())
	}
}
