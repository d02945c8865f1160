package log

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// TestBehind: what is behind an entry is exact, also if the entry is no longer in memory.
func TestBehind(t *testing.T) {
	l := create(t, smallOptions(crashfs.New(1)))
	var sizes []int64
	for i := range uint64(3 * recentEntries) {
		list, err := appendTo(l, batchOfRecords(1, 1, 10+int(i%7)*30, i, 1000))
		must(t, err)
		sizes = append(sizes, int64(len(list[0].frame)))
		_, err = l.Apply(l.LastIndex())
		must(t, err)
	}
	ends := map[segment.Index]bool{}
	for _, p := range l.segments {
		ends[p.index-1] = true
	}
	exact := int64(0)
	for i := l.LastIndex(); ; i-- {
		got := l.Behind(i)
		if got != exact {
			t.Errorf("%d bytes behind entry %d, it says %d", exact, i, got)
		}
		if i == 0 {
			break
		}
		exact += sizes[i-1]
	}
	if exact != l.Size() || len(ends) < 5 || l.firstEntry < 100 {
		t.Errorf("%d bytes of %d, %d segments, the first entry in memory is %d", exact, l.Size(), len(ends), l.firstEntry)
	}
}

func TestLargeCachedEntriesAreNotCopied(t *testing.T) {
	l := create(t, Options{FS: crashfs.New(1).Mount(), Dir: testDir, Identity: testIdentity, Cache: NewTailCache(8 << 20)})
	written := mustAppend(t, l, batchOfRecords(1, 1, 2*smallRead, 1, 1000), batchOfRecords(1, 1, 2*smallRead, 2, 1000))
	first := l.LastIndex() - 1

	parts, _, err := l.ReadEntryParts(first, 2, 1<<20)
	must(t, err)
	if len(parts) != 2 || &parts[1][0] != &written[1].frame[0] {
		t.Errorf("got %d parts, want the two frames that were appended", len(parts))
	}

	joined, _, err := l.ReadEntries(first, 2, 1<<20)
	must(t, err)
	if string(joined) != string(written[0].frame)+string(written[1].frame) {
		t.Error("the joined frames are not those that were appended")
	}
}
