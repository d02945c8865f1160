package log

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// keyRange returns a batch that sets the keys [from, to) to values of 100 bytes.
func keyRange(from, to int) string {
	var batch strings.Builder
	for key := from; key < to; key++ {
		fmt.Fprintf(&batch, "k%03d=%s ", key, strings.Repeat("x", 100))
	}
	return batch.String()
}

// writes compacts, checks the log, and returns the base offset of each segment that was written,
// even if it was then thrown away.
func (b *table) writes() (bases []segment.Offset) {
	b.t.Helper()
	for base := range segment.Offset(len(b.history)) {
		note := func() { bases = append(bases, base) }
		name := segment.LogName(base) + segment.SwapSuffix
		defer b.disk.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathEnds: name, Repeat: true, Do: note}).Remove()
	}
	must(b.t, b.compact())

	_, err := b.agrees(b.Log)
	must(b.t, err)
	must(b.t, sound(b.t, b.Log))
	return bases
}

func (b *table) mustWrite(want ...segment.Offset) {
	b.t.Helper()
	if got := b.writes(); !slices.Equal(got, want) {
		b.t.Fatalf("the segments at %v were written, want those at %v", got, want)
	}
}

// threeCleanSegments returns a table that never merges, with ten keys in each segment.
func threeCleanSegments(t *testing.T, disk *crashfs.FS) *table {
	b := newTable(t, disk)
	b.policy.MergeBytes = 0
	b.seal(keyRange(0, 10))
	b.seal(keyRange(10, 20))
	b.seal(keyRange(20, 30))
	must(t, b.compact())
	return b
}

func TestPassWritesOnlySegmentsThatLoseRecords(t *testing.T) {
	b := threeCleanSegments(t, crashfs.New(1))
	const middle, added = 10, 30

	b.seal("k015=new")
	b.mustWrite(middle, added)
}

// A segment with ten times the keys that the map holds is written when the last pass reaches its end.
func TestManyPassesWriteASegmentOnce(t *testing.T) {
	b := threeCleanSegments(t, crashfs.New(1))
	const middle, added = 10, 30
	b.with.MapBytes = 5 * keySlotSize

	b.seal(keyRange(30, 50) + "k015=new " + keyRange(50, 70))
	b.mustWrite(middle, added)
}

// A tombstone that an early pass has mapped gets its retention only when its segment is written.
func TestTombstoneInASegmentOfManyPasses(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.policy.MergeBytes = 0
	b.with.MapBytes = 2 * keySlotSize
	b.seal("a=1 b=1")
	b.leaves(0, 1)

	b.seal("a c=1 d=1")
	b.leaves(1, 2, 3, 4)
	b.wait(59 * time.Minute)
	b.leaves(1, 2, 3, 4)
	b.wait(2 * time.Minute)
	b.leaves(1, 3, 4)
}

func TestLargeSegmentIsMergedOnlyWhenThatDoublesIt(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	const large, small = 0, 30
	b.seal(keyRange(0, 30))
	b.mustWrite(large)

	b.seal(keyRange(30, 35))
	b.mustWrite(small)
	b.mustWrite()

	b.seal(keyRange(35, 62))
	b.mustWrite(large)
	if sealed := len(b.segments) - 1; sealed != 1 {
		t.Errorf("%d sealed segments are left, want one", sealed)
	}
}

// If the segment in which a pass ends were merged with the front, each later pass would write both.
func TestSegmentInWhichAPassEndsIsNotMerged(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	const front, added = 0, 10
	b.seal(keyRange(0, 10))
	b.mustWrite(front)
	b.with.MapBytes = 5 * keySlotSize

	// The first pass removes a record of the new segment, and the last one merges it.
	b.seal("k010=old " + keyRange(10, 30))
	b.mustWrite(added, front)
}

func TestSmallSegmentsDoNotPileUp(t *testing.T) {
	const added, most = 128, 8 // each that stays apart is at least twice as large as the next
	b := newTable(t, crashfs.New(1))
	b.policy.MergeBytes = 1 << 20

	for key := range added {
		b.seal(keyRange(key, key+1))
		must(t, b.compact())
		if sealed := len(b.segments) - 1; sealed > most {
			t.Fatalf("%d segments have become %d, want at most %d", key+1, sealed, most)
		}
	}
}

// An expired marker stays while its transaction has a record in a segment that the pass only reads.
func TestMarkerStaysForASegmentThatIsLeft(t *testing.T) {
	p := newPartition(t, 1, 8<<10)
	p.policy.MergeBytes = 0
	p.write(1, "a=1")
	p.moveHorizon(true)
	p.end(1, true)
	p.write(0, "b=1 c=1")
	p.leaves("[0 2 3] [1]")
	p.now = p.now.Add(3 * time.Hour)
	p.leaves("[0 2 3] [1]")

	p.write(0, "b=2")
	p.leaves("[0 3 4] [1]")
}

func TestCrashInCompactionOfManyPasses(t *testing.T) {
	enumerate(t, "compaction passes", scenes{
		"one segment is left, one is mapped in parts": func(t *testing.T, disk *crashfs.FS) *operation {
			b := newTable(t, disk)
			b.policy.MergeBytes = 0
			b.seal("a=1 b=1")
			b.seal("c=1")
			must(t, b.compact())
			b.seal("a d=1 e=1")
			b.with.MapBytes = 2 * keySlotSize

			const liveKeys = 4
			return &operation{run: b.compact, judge: func(l *Log, _ bool) error {
				with := b.with
				for range 2 {
					if _, err := b.agrees(l); err != nil {
						return err
					}
					if err := l.Compact(b.policy, with); err != nil {
						return err
					}
					with.Now = with.Now.Add(2 * time.Hour)
				}

				if got, err := b.agrees(l); err != nil || len(got) != liveKeys {
					return fmt.Errorf("%d records: %v", len(got), err)
				}
				return sound(t, l)
			}}
		},
	})
}

// builtBytesFS counts the bytes that are written to compacted segments.
type builtBytesFS struct {
	vfs.FS
	bytes *int64
}

func (c builtBytesFS) Create(name string) (vfs.File, error) {
	file, err := c.FS.Create(name)
	if err != nil || !strings.HasSuffix(name, segment.SwapSuffix) {
		return file, err
	}
	return builtFile{file, c.bytes}, nil
}

type builtFile struct {
	vfs.File
	bytes *int64
}

func (f builtFile) WriteAt(data []byte, at int64) (int, error) {
	*f.bytes += int64(len(data))
	return f.File.WriteAt(data, at)
}

// BenchmarkCompactionBytes reports the bytes that compaction writes for each stored one, and
// those that it reads and writes together, as its throttle counts them.
// The log has 32 segments of 2 MB, and the map holds four fifths of the keys of one.
func BenchmarkCompactionBytes(b *testing.B) {
	random := rand.New(rand.NewPCG(1, 0))
	keys := map[string]func(n int) int{
		"new keys":            func(n int) int { return n },
		"recent keys updated": func(n int) int { return n - n%2*random.IntN(1000) },
		"any key updated":     func(n int) int { return n - n%2*random.IntN(n+1) },
	}
	for _, name := range []string{"new keys", "recent keys updated", "any key updated"} {
		for _, mergeBytes := range []int64{2 << 20, 1 << 30} {
			b.Run(fmt.Sprintf("%s/merge up to %d MiB", name, mergeBytes>>20), func(b *testing.B) {
				for b.Loop() {
					reportCompactionBytes(b, keys[name], mergeBytes)
				}
			})
		}
	}
}

func reportCompactionBytes(b *testing.B, keyOf func(n int) int, mergeBytes int64) {
	const segments, perSegment = 32, 2000
	var written, paced int64
	l := create(b, Options{FS: builtBytesFS{crashfs.New(1), &written}, Dir: testDir})

	for n := range segments {
		records := make([]segment.Record, perSegment)
		for i := range records {
			records[i] = segment.Record{Key: fmt.Append(nil, keyOf(n*perSegment+i)), Value: make([]byte, 1000)}
		}
		for batch := range slices.Chunk(records, 100) {
			mustAppend(b, l, draft{term: 1, frame: segment.Build(batch, segment.BuildOptions{})})
		}
		mustAppend(b, l, draft{1, segment.KindHorizon, segment.EncodeHorizon(0, segment.Horizon{Through: l.LastIndex(), Roll: true})})
		must(b, applyAll(l))
	}

	stored := float64(l.Size())
	pace := func(bytes int) error {
		paced += int64(bytes)
		return nil
	}
	must(b, l.Compact(Compaction{MergeBytes: mergeBytes}, Cleaning{MapBytes: perSegment * keySlotSize, Pace: pace}))
	b.ReportMetric(float64(written)/stored, "written/stored")
	b.ReportMetric(float64(paced)/stored, "throttled/stored")
}
