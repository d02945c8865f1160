package log

import (
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/paired"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// turn is how many calls each side of a ratio makes in a row.
const turn = 32

// appending is a log on the machine's disk, and the work to append and apply one more batch.
func appending(tb testing.TB, frame []byte, flush time.Duration) func() {
	l := create(tb, Options{FS: vfs.OS(), Dir: filepath.Join(tb.TempDir(), "a", "b", "c"), Identity: testIdentity,
		Cache: NewTailCache(8 << 20), FlushInterval: flush, Flusher: NewFlusher()})
	tb.Cleanup(func() { must(tb, l.Close()) })
	return func() {
		a := l.Begin()
		segment.Stamp(frame, a.NextOffset(), 1)
		must(tb, a.Stage(Entry{Index: a.NextIndex(), Term: 1, Kind: segment.KindRecords, Frame: frame}))
		must(tb, a.Commit())
		_, err := l.Apply(l.LastIndex())
		must(tb, err)
	}
}

// writing is the work to write the same at the end of a bare file, which is preallocated in steps
// of so many bytes unless that is 0.
func writing(b *testing.B, frame []byte, sync bool, step int64) func() {
	file, err := vfs.OS().Create(filepath.Join(b.TempDir(), "bare"))
	must(b, err)
	b.Cleanup(func() { must(b, file.Close()) })
	var end, allocated int64
	return func() {
		if step > 0 && end+int64(len(frame)) > allocated {
			must(b, file.Preallocate(allocated, step))
			allocated += step
		}
		n, err := file.WriteAt(frame, end)
		if end += int64(n); err == nil && sync {
			err = file.Sync()
		}
		must(b, err)
	}
}

// BenchmarkRatioAppend is a log beside a bare, growing file, with batches of 64 KiB. Without a sync
// for each, the log still syncs for its checkpoints and the file never: "x-bare-in-all" has that.
func BenchmarkRatioAppend(b *testing.B) {
	frame := batchOfRecords(1, 64, 1<<10, 1, 0).frame
	for name, flush := range map[string]time.Duration{"synced": 0, "unsynced": time.Hour} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(turn * int64(len(frame)))
			paired.Run(b, paired.Times(turn, appending(b, frame, flush)), paired.Times(turn, writing(b, frame, flush == 0, 0)))
		})
	}
}

// BenchmarkRatioPreallocated is a preallocated file beside a growing one, with a sync a write.
func BenchmarkRatioPreallocated(b *testing.B) {
	for name, size := range map[string]int{"1KiB": 1 << 10, "64KiB": 64 << 10} {
		b.Run(name, func(b *testing.B) {
			frame := batchOfRecords(1, 1, size, 1, 0).frame
			b.SetBytes(turn * int64(len(frame)))
			paired.Run(b, paired.Times(turn, writing(b, frame, true, 4<<20)), paired.Times(turn, writing(b, frame, true, 0)))
		})
	}
}

// segmented is a log of n segments of one record each, whose timestamp is its offset.
func segmented(tb testing.TB, n int) *Log {
	o := smallOptions(crashfs.New(1))
	o.SegmentBytes, o.Files = 1, NewFileCache(n)
	l := create(tb, o)
	drafts := make([]draft, n)
	for i := range drafts {
		drafts[i] = batchOfRecords(1, 1, 100, 1, int64(i))
	}
	mustAppend(tb, l, drafts...)
	_, err := l.Apply(l.LastIndex())
	must(tb, err)
	must(tb, l.Close())
	l = open(tb, o) // without entries in memory
	tb.Cleanup(func() { must(tb, l.Close()) })
	return l
}

// BenchmarkRatioLookup is a log of 10,000 segments beside one of 10, all open and in memory.
func BenchmarkRatioLookup(b *testing.B) {
	long, short := segmented(b, 10_000), segmented(b, 10)
	for name, find := range map[string]func(*Log, segment.Offset) (segment.Offset, error){
		"offset": func(l *Log, at segment.Offset) (segment.Offset, error) {
			s, err := l.Read(at, at+1, 1, true)
			s.Release()
			return s.First, err
		},
		"time": func(l *Log, at segment.Offset) (segment.Offset, error) {
			got, _, _, err := l.OffsetForTime(int64(at), l.HighWatermark())
			return got, err
		},
	} {
		b.Run(name, func(b *testing.B) {
			// Ten places in either, or the processor's caches would be what is measured.
			in := func(l *Log) func() {
				return paired.Times(turn*turn, func() {
					at := rand.N(segment.Offset(10)) * l.HighWatermark() / 10
					if got, err := find(l, at); got != at || err != nil {
						b.Fatalf("found %d for %d, %v", got, at, err)
					}
				})
			}
			paired.Run(b, in(long), in(short))
		})
	}
}

// TestAppendAllocations: a round of one batch costs the same few, however large the batch is.
func TestAppendAllocations(t *testing.T) {
	const most = 4 // three, and one for the race detector
	for _, records := range []int{1, 64} {
		if got := testing.AllocsPerRun(200, appending(t, batchOfRecords(1, records, 1<<10, 1, 0).frame, time.Hour)); got > most {
			t.Errorf("%v allocations for a batch of %d records, at most %d", got, records, most)
		}
	}
}

// TestTimesOutOfOrderAcrossSegments, as they were written and as they are opened.
func TestTimesOutOfOrderAcrossSegments(t *testing.T) {
	o := smallOptions(crashfs.New(1))
	o.SegmentBytes = 1
	l := create(t, o)
	for _, timestamp := range []int64{10, 50, 20, 30, 20, 10, 10, 70, 60} {
		mustAppend(t, l, batchOfRecords(1, 1, 10, 1, timestamp))
	}
	_, err := l.Apply(l.LastIndex())
	must(t, err)
	for range 2 {
		for timestamp, want := range map[int64]segment.Offset{0: 0, 10: 0, 11: 1, 30: 1, 50: 1, 51: 7, 70: 7} {
			if got, _, ok, err := l.OffsetForTime(timestamp, 9); got != want || !ok || err != nil {
				t.Errorf("time %d: offset %d, %v, %v; want %d", timestamp, got, ok, err, want)
			}
		}
		must(t, l.Close())
		l = open(t, o)
	}
	must(t, l.Close())
}
