package votes

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// everyCrash opens the file on what each crash in an operation leaves.
func everyCrash(t *testing.T, disk *crashfs.FS, run func(), right func(*File, crashfs.Wreck) bool) {
	wrecks := disk.Wrecks(40, run)
	for _, w := range wrecks {
		v, err := Open(w.Disk, votesPath)
		if err != nil {
			t.Fatalf("%s: %v", w.Where, err)
		}
		if !right(v, w) {
			t.Errorf("%s: %+v", w.Where, v.groups)
		}
		must(t, v.Close())
	}
	t.Attr("cases", fmt.Sprint(len(wrecks), " crash: votes"))
}

func TestCrashInAVote(t *testing.T) {
	disk, group := testDisk(t, 1), testGroup(1)
	v := openFile(t, disk)
	must(t, v.Register(group, 7), vote(v.Group(group), 1, "a"), v.Close())
	everyCrash(t, disk, func() { must(t, vote(openFile(t, disk).Group(group), 2, "b")) }, func(v *File, w crashfs.Wreck) bool {
		s := stored(t, v.Group(group))
		return s.voteTerm == 2 && s.voteCandidate == "b" || !w.Done && s.voteTerm == 1 && s.voteCandidate == "a"
	})
}

func TestCrashWhileAnEndIsKept(t *testing.T) {
	disk := testDisk(t, 1)
	file := spoilt[slices.IndexFunc(spoilt, func(c spoil) bool { return c.tail == endsUncertain })].do(threeRounds())
	content, err := scan(file)
	must(t, err, vfs.WriteFile(disk, votesPath, file))
	everyCrash(t, disk, func() { openFile(t, disk) }, func(v *File, w crashfs.Wreck) bool {
		kept, _ := vfs.ReadFile(w.Disk, votesPath+TornSuffix, maxFileSize)
		return v.InDoubt(testGroup(1)) && len(kept) > 0 && bytes.HasPrefix(file[content.end:], kept)
	})
}
