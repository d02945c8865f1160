package log

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// TestResourceShortageIsTransient has each call of a commit in turn fail for lack of space, or of
// descriptors: once, or until the commit has given up. The log is what it was before, with
// the cut, also in what retention goes by, and takes the same entries when the lack is over.
func TestResourceShortageIsTransient(t *testing.T) {
	for op, lack := range map[crashfs.Op]error{
		crashfs.OpCreate: vfs.ErrNoSpace, crashfs.OpPreallocate: vfs.ErrNoSpace, crashfs.OpWrite: vfs.ErrNoSpace,
		crashfs.OpTruncate: vfs.ErrNoSpace, crashfs.OpRename: vfs.ErrNoSpace, crashfs.OpOpen: syscall.EMFILE,
	} {
		for _, repeat := range []bool{false, true} {
			for nth := 1; ; nth++ {
				fired, err := lackOnce(t, crashfs.Fault{Op: op, Nth: nth, Err: lack, Repeat: repeat})
				if err != nil {
					t.Errorf("%v %d, repeated %v: %v", op, nth, repeat, err)
				}
				if !fired {
					break
				}
			}
		}
	}
}

func lackOnce(t *testing.T, f crashfs.Fault) (fired bool, err error) {
	disk := crashfs.New(int64(f.Nth))
	l, all := busyLog(t, disk)
	fault := disk.Inject(f)
	err = busyCommit(l)
	fault.Remove()
	if fault.Fired() == 0 || err == nil { // of the index, say, which waits for the next commit
		must(t, err)
		must(t, l.Close())
		return fault.Fired() > 0, nil
	}
	if !errors.Is(err, ErrNoSpace) || errors.As(err, new(*FatalError)) {
		return true, fmt.Errorf("the commit failed for good: %w", err)
	}
	noop, err := appendTo(l, internalFrame(3, 1, ""))
	if err != nil {
		return true, fmt.Errorf("the next commit: %w", err)
	}
	if first, last := l.tail.writer.Appended(); first == 0 || last == 0 {
		return true, fmt.Errorf("the records were appended at %d to %d", first, last)
	}
	return true, powerCut(t, disk, l, smallOptions(disk.Mount()), append(all[:5:5], noop...))
}

// TestTrimOnAFullDisk: where there is no space for the piece by which a segment grows, there
// may be some for the few bytes of a trim, which is what frees space.
func TestTrimOnAFullDisk(t *testing.T) {
	disk := crashfs.New(1)
	o := smallOptions(disk.Mount())
	o.SegmentBytes, o.RoundBytes = 1<<20, 1<<20
	l := create(t, o)
	mustAppend(t, l, batchOfRecords(1, 1, 700_000, 1, 0))
	mustAppend(t, l, batchOfRecords(1, 1, 700_000, 2, 0))
	disk.SetFree(64 << 10)
	if _, err := appendTo(l, batchOfRecords(1, 1, 900_000, 3, 0)); !errors.Is(err, ErrNoSpace) {
		t.Fatalf("more than there is space for: %v", err)
	}
	disk.SetFree(64 << 10) // others have taken what the failed append gave back
	mustAppend(t, l, trimDraft(1, 1, 1))
	if _, err := l.Apply(3); err != nil {
		t.Fatal(err)
	}
	must(t, l.Reclaim())
	all := mustAppend(t, l, batchOfRecords(1, 1, 300_000, 3, 0))
	must(t, l.Close())
	o.CleanStop = true
	l = open(t, o)
	if l.FirstIndex() != 2 || l.NextOffset() != all[0].next {
		t.Errorf("the log begins with entry %d and ends at offset %d", l.FirstIndex(), l.NextOffset())
	}
	must(t, l.Close())
}
