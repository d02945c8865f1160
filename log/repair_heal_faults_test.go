package log

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// TestReadErrorInPeerRepair: frames that were sound at the exam do not become zeros.
func TestReadErrorInPeerRepair(t *testing.T) {
	disk := crashfs.New(1)
	l, op := filled(t, smallOptions(disk), 3)
	must(t, applyAll(l))
	w := wardOf(t, disk, l, op.before)
	w.flip(segment.IndexName(0), 40)
	alone := HealOptions{Quarantine: testQuarantine, Found: func(Damage) {
		disk.Inject(crashfs.Fault{Op: crashfs.OpRead, PathEnds: segment.LogName(0), Err: syscall.EIO})
	}}
	if err := errors.Join(scrub(l), l.Heal(t.Context(), alone)); !errors.Is(err, ErrChanged) {
		t.Errorf("with a read that fails: %v", err)
	}
	must(t, l.Heal(t.Context(), alone))
	w.sound()
}

// badSector is a disk that cannot read one byte of the first segment.
type badSector struct {
	vfs.FS
	at int64
}

func (b badSector) Open(name string) (vfs.File, error) {
	file, err := b.FS.Open(name)
	if err != nil || filepath.Base(name) != segment.LogName(0) {
		return file, err
	}
	return fileOnBadSector{file, b.at}, nil
}

type fileOnBadSector struct {
	vfs.File
	at int64
}

func (f fileOnBadSector) ReadAt(p []byte, from int64) (int, error) {
	if f.at < from || f.at >= from+int64(len(p)) {
		return f.File.ReadAt(p, from)
	}
	n, _ := f.File.ReadAt(p[:f.at-from], from)
	return n, &fs.PathError{Op: "read", Path: segment.LogName(0), Err: syscall.EIO}
}

// TestBadSectorCostsItsBatch, and neither its neighbours nor the start.
func TestBadSectorCostsItsBatch(t *testing.T) {
	disk := crashfs.New(1)
	o := smallOptions(disk)
	o.SegmentBytes = 1 << 20
	l := create(t, o)
	all := mustAppend(t, l, sized(1, 40_000, 40_000, 40_000, 40_000)...)
	must(t, errors.Join(applyAll(l), l.Close()))
	for bad, at := range []int64{10, 60_000} {
		o.FS = badSector{disk, at}
		l = open(t, o)
		for i, s := range all {
			slice, err := l.Read(s.base, l.HighWatermark(), 1<<20, true)
			if slice.Release(); (err != nil) != (i == bad) {
				t.Errorf("batch %d, with byte %d bad: %v", i, at, err)
			}
		}
		must(t, l.Close())
	}
}

// TestSearchByTimeMeetsDamage: it does not pass a batch whose timestamp has rotted.
func TestSearchByTimeMeetsDamage(t *testing.T) {
	const maxTimestamp = 35 // in a frame
	for _, batches := range []int{1, 3} {
		disk := crashfs.New(1)
		l := create(t, smallOptions(disk))
		for range batches {
			mustAppend(t, l, batchOfRecords(1, 1, 5000/batches, 1, 1000))
		}
		must(t, errors.Join(applyAll(l), disk.Corrupt(testDir+"/"+segment.LogName(0), maxTimestamp, make([]byte, 8))))
		if offset, _, found, err := l.OffsetForTime(1000, l.HighWatermark()); !errors.As(err, new(*CorruptionError)) {
			t.Errorf("offset %d, found %v: %v", offset, found, err)
		}
	}
}

// TestSegmentThatHealsInStepsIsKeptOnce: each copy may take a gigabyte.
func TestSegmentThatHealsInStepsIsKeptOnce(t *testing.T) {
	w := newWard(t, true)
	name, peer := segment.LogName(0), w.peer.options.FS.(*crashfs.FS)
	w.flip(name, 1000)
	w.flip(name, 7000)
	bad := readFile(t, w.disk, name)
	for _, want := range []error{ErrNoCopy, nil} {
		must(t, peer.FlipBit(testDir+"/"+name, 8000))
		if err := w.heal(); !errors.Is(err, want) {
			t.Fatal(err)
		}
	}
	if kept, _ := w.disk.List(testQuarantine); len(kept) != 1 || !isKept(w.disk, bad) {
		t.Errorf("kept are %v", kept)
	}
}

// TestPeerWithOtherFrames, as one that has compacted them, is not asked for the rest of the segment
// with each stretch.
func TestPeerWithOtherFrames(t *testing.T) {
	disk := crashfs.New(1)
	o := smallOptions(disk)
	o.SegmentBytes = 1 << 20
	w := &ward{T: t, disk: disk, log: create(t, o)}
	o.FS = crashfs.New(2)
	w.peer = create(t, o)
	for range 50 {
		mustAppend(t, w.log, sized(1, 1000)...)
		mustAppend(t, w.peer, sized(2, 1000)...)
	}
	must(t, disk.Corrupt(testDir+"/"+segment.LogName(0), 0, make([]byte, w.log.Size())))
	if err := w.heal(); !errors.Is(err, ErrNoCopy) || w.fetched > 2*w.damaged {
		t.Errorf("fetched %d bytes for %d: %v", w.fetched, w.damaged, err)
	}
}

// TestFileThatIsPutBack from a backup is read, though consumers have kept the damaged one open.
func TestFileThatIsPutBack(t *testing.T) {
	w := newWard(t, true)
	name := segment.LogName(0)
	backup := readFile(t, w.disk, name)
	w.flip(name, 1000)
	w.refused()
	must(t, errors.Join(vfs.WriteFile(w.disk, testDir+"/"+name, backup), w.heal()))
	w.sound()
}

// TestForbiddenHeaderStays where no other can be made: its owner may be put right.
func TestForbiddenHeaderStays(t *testing.T) {
	w := newWard(t, true)
	name := segment.HeaderName(w.log.segments[1].base)
	before := readFile(t, w.disk, name)
	w.flip(segment.LogName(0), 14)
	fault := w.disk.Inject(crashfs.Fault{Op: crashfs.OpOpen, PathEnds: name, Repeat: true, Err: fs.ErrPermission})
	alone := HealOptions{Quarantine: testQuarantine, Found: func(Damage) {}}
	if err := errors.Join(scrub(w.log), w.log.Heal(t.Context(), alone)); !errors.Is(err, ErrNoCopy) || !errors.Is(err, fs.ErrPermission) {
		t.Fatal(err)
	}
	if fault.Remove(); !bytes.Equal(readFile(t, w.disk, name), before) {
		t.Error("it has changed")
	}
}

// A segment of another user is neither corrupt nor fetched again. It is suspect until it can be read.
func TestForbiddenSegmentIsLeftAlone(t *testing.T) {
	for _, name := range []string{segment.LogName(0), segment.IndexName(0)} {
		w := newWard(t, true)
		fault := w.disk.Inject(crashfs.Fault{Op: crashfs.OpOpen, PathEnds: name, Repeat: true, Err: fs.ErrPermission})
		changes := w.disk.Count(crashfs.OpChange)

		if err := scrub(w.log); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%s: the scrub says %v", name, err)
		}
		if err := w.log.Heal(t.Context(), w.help()); !errors.Is(err, fs.ErrPermission) || errors.Is(err, ErrNoCopy) {
			t.Errorf("%s: Heal says %v", name, err)
		}
		if w.disk.Count(crashfs.OpChange) != changes || w.fetched > 0 {
			t.Errorf("%s: the disk was changed, or %d bytes were fetched", name, w.fetched)
		}

		fault.Remove()
		must(t, w.log.Heal(t.Context(), w.help()))
		w.sound()
	}
}
