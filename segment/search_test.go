package segment

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

// numberedIndex has entries 1 to n, each 10 bytes on; the last ten are not in the file.
func numberedIndex(t *testing.T, n int) (*IndexFile, *crashfs.FS) {
	disk := crashfs.New(1)
	x, err := CreateIndex(disk, "/i.idx", Cursor{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { x.Close() })
	for i := 1; i <= n; i++ {
		x.Add([]IndexEntry{{Index: Index(i), Offset: Offset(i), Position: 10 * int64(i)}})
	}
	if err := x.Flush(true, 10*int64(n-10)); err != nil {
		t.Fatal(err)
	}
	return x, disk
}

func findNumbered(t *testing.T, x *IndexFile, n int) {
	t.Helper()
	if e, err := x.Find(func(e IndexEntry) bool { return e.Index <= Index(n) }); err != nil || e.Index != Index(n) {
		t.Fatalf("entry %d of %d: %+v, %v", n, x.Len(), e, err)
	}
}

func TestFindFromAnyEarlierSearch(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, n := range []int{0, 1, 11, indexPageEntries, indexPageEntries + 1, indexPageEntries + 11, 3000} {
		x, _ := numberedIndex(t, n)
		for i := range n + 1 {
			findNumbered(t, x, i)
			findNumbered(t, x, random.IntN(n+1))
		}
	}
}

func TestFindInOrderReadsOnce(t *testing.T) {
	x, disk := numberedIndex(t, 10_000)
	trace := disk.Trace()
	for i := range 90 {
		findNumbered(t, x, 100*i)
	}
	if reads := len(trace.Stop()); reads > 90 {
		t.Errorf("%d reads for 90 searches", reads)
	}
}

// TestCutBehindABadEntry: a start does not read the whole index, so a cut must do without.
func TestCutBehindABadEntry(t *testing.T) {
	x, _ := numberedIndex(t, 1000)
	_, err := x.file.WriteAt(make([]byte, 600*indexEntrySize), indexPreamble)
	if err = errors.Join(err, x.Truncate(7005)); err != nil || x.Len() != 700 {
		t.Errorf("%d entries, %v", x.Len(), err)
	}
}

// TestRecoveryReadsTheEndOfAnIndex: from the checkpoint on, and up to a hole behind that.
func TestRecoveryReadsTheEndOfAnIndex(t *testing.T) {
	for _, tt := range []struct{ checkpoint, hole, valid, mostRead int }{
		{checkpoint: 9990, hole: 5, valid: 9990, mostRead: indexPageEntries},
		{checkpoint: 9500, hole: 9600, valid: 9600, mostRead: 4 * indexPageEntries},
		{checkpoint: 9900, hole: 9990 - indexPageEntries, valid: 9990 - indexPageEntries, mostRead: 4 * indexPageEntries},
		{checkpoint: 0, hole: 5, valid: 5, mostRead: 5},
	} {
		x, disk := numberedIndex(t, 10_000)
		if _, err := x.file.WriteAt(make([]byte, indexEntrySize), int64(indexPreamble+tt.hole*indexEntrySize)); err != nil {
			t.Fatal(err)
		}
		x, entries, err := recoverIndex(disk, "/i.idx", Cursor{}, 10*int64(tt.checkpoint))
		if err != nil {
			t.Fatal(err)
		}
		if x.Len() != tt.valid || len(entries) > tt.mostRead || int(entries[0].Index) > max(1, tt.checkpoint) || int(entries[len(entries)-1].Index) != tt.valid {
			t.Errorf("%+v: %d entries, %d of them read, from %d on", tt, x.Len(), len(entries), entries[0].Index)
		}
		x.Close()
	}
}
