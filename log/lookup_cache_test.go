package log

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// coldLog has count entries of a term and size, none of which is in memory.
func coldLog(t *testing.T, disk *crashfs.FS, files *FileCache, term segment.Term, count, size int) (*Log, []stored) {
	t.Helper()
	o := smallOptions(disk)
	o.SegmentBytes, o.Files = 1<<20, files
	l := create(t, o)
	var list []stored
	for i := range count {
		list = append(list, mustAppend(t, l, batchOfRecords(term, 1, size, uint64(i), 1000))...)
		_, err := l.Apply(l.LastIndex())
		must(t, err)
	}
	must(t, l.Close())
	l = open(t, o)
	t.Cleanup(func() { must(t, l.Close()) })
	return l, list
}

// TestFollowerFarBehindIsReadForOnce asks as raft does: for all that follows, each time.
func TestFollowerFarBehindIsReadForOnce(t *testing.T) {
	const count, size = 40, 100 << 10
	disk := crashfs.New(1)
	l, list := coldLog(t, disk, nil, 1, count, size)
	trace := disk.Trace()
	for next := segment.Index(1); next <= count; next++ {
		for i := next - 1; i <= count; i++ {
			_, err := l.Info(i)
			must(t, err)
		}
		frames, _, err := l.ReadEntries(next, count, 2*size) // just too little for two
		must(t, err)
		if !bytes.Equal(frames, list[next-1].frame) {
			t.Fatalf("entry %d is not what was appended", next)
		}
	}
	reads, read := 0, int64(0)
	for _, e := range trace.Stop() {
		if e.Op == crashfs.OpRead && strings.HasSuffix(e.Path, ".log") {
			reads, read = reads+1, read+e.Length
		}
	}
	if reads > 3*count || read > l.Size()*11/10 {
		t.Errorf("%d reads of %d bytes for %d entries of %d bytes", reads, read, count, l.Size())
	}
}

func TestLogsThatShareSlotsKeepTheirEntries(t *testing.T) {
	files := NewFileCache(defaultFiles)
	for _, term := range []segment.Term{1, 2} { // of one incarnation, as after seeding
		l, _ := coldLog(t, crashfs.New(1), files, term, 3, largeEntry)
		if info, err := l.Info(2); err != nil || info.Term != term {
			t.Errorf("entry 2 of term %d: %+v, %v", term, info, err)
		}
	}
}

func TestEntryRotsAfterItWasLookedUp(t *testing.T) {
	disk := crashfs.New(1)
	l, _ := coldLog(t, disk, nil, 1, 3, largeEntry)
	_, err := l.Info(1)
	must(t, err)
	must(t, disk.FlipBit(filepath.Join(testDir, segment.LogName(0)), 7*8)) // the base offset, which no CRC covers
	var corrupt *CorruptionError
	if _, _, err := l.ReadEntries(1, 3, 1<<20); !errors.As(err, &corrupt) {
		t.Errorf("got %v, want a corruption", err)
	}
}
