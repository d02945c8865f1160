package log

import (
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// logThatWasCut has a sealed segment in which small frames took the place of a large one, so
// that its index has an entry that no walk over the frames makes.
func logThatWasCut(t *testing.T, disk *crashfs.FS) (*Log, []stored) {
	t.Helper()
	l := create(t, smallOptions(disk))
	all := mustAppend(t, l, batchOfRecords(1, 1, 100, 1, 0))
	mustAppend(t, l, batchOfRecords(1, 1, 5000, 2, 0))
	must(t, l.TruncateSuffix(2))
	for i := range uint64(20) {
		all = append(all, mustAppend(t, l, batchOfRecords(2, 1, 900, i, 0))...)
	}
	_, err := l.Apply(l.LastIndex())
	must(t, err)
	return l, all
}

func TestSegmentThatWasCutIsSeeded(t *testing.T) {
	l, all := logThatWasCut(t, crashfs.New(1))
	defer l.Close()
	source := openSeed(t, l, l.segments[len(l.segments)-1].index-1)
	disk := crashfs.New(2)
	must(t, copySeed(replicaOptions(disk), source, 1<<20))
	seeded := open(t, replicaOptions(disk))
	defer seeded.Close()
	trace := disk.Trace()
	must(t, checkInvariants(seeded, all[:source.Seed().Index]))
	if n := trace.Count(crashfs.OpCreate, ".idx"); n > 0 {
		t.Errorf("%d indexes were made anew", n)
	}
}

func TestSegmentThatWasCutLosesItsIndex(t *testing.T) {
	name := filepath.Join(testDir, segment.IndexName(0))
	for _, keep := range []int64{0, 32, 64} { // nothing, the preamble, and the first entry
		disk := crashfs.New(1)
		l, all := logThatWasCut(t, disk)
		must(t, l.Close())
		file, err := disk.Open(name)
		must(t, err)
		must(t, file.Truncate(keep))
		must(t, file.Close())
		trace := disk.Trace()
		l = open(t, smallOptions(disk))
		must(t, checkInvariants(l, all))
		must(t, l.Close())
		if n := trace.Count(crashfs.OpCreate, name); n != 1 {
			t.Errorf("an index of %d bytes was made anew %d times", keep, n)
		}
	}
}
