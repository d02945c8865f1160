package log

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// TestJitterSpreadsRolls: partitions that began together roll at different times, none late.
func TestJitterSpreadsRolls(t *testing.T) {
	ages := map[int64]bool{}
	for partition := range int32(20) {
		minutes := int64(0)
		o := smallOptions(crashfs.New(1))
		o.Identity.Partition, o.Clock = partition, func() int64 { return 1 + minutes*60_000 }
		l := create(t, o)
		l.SetRolling(Rolling{Age: time.Hour, Jitter: 30 * time.Minute})
		for ; minutes <= 60; minutes++ {
			if mustAppend(t, l, batchOfRecords(1, 1, 10, 1, 0)); len(l.segments) > 1 {
				break
			}
		}
		if ages[minutes] = true; minutes < 30 || minutes > 60 {
			t.Errorf("partition %d rolled after %d minutes", partition, minutes)
		}
		must(t, l.Close())
	}
	if len(ages) < 10 {
		t.Errorf("20 partitions rolled at %d different times", len(ages))
	}
}

// BenchmarkRetentionStall removes 10,000 segments of 64 KiB from the machine's disk while a batch
// after the other is appended, synced and applied, and reports how long these took; and the longest
// of as many afterwards, which is the disk's own. Use -benchtime 1x.
func BenchmarkRetentionStall(b *testing.B) {
	const segments = 10_000
	for b.Loop() {
		b.StopTimer()
		l := manySegments(b, segments)
		write := func() float64 {
			batch := batchOfRecords(1, 1, 1<<10, 1, 0)
			begun := time.Now()
			appendApplied(b, l, batch)
			return time.Since(begun).Seconds() * 1000
		}
		b.StartTimer()
		start, _ := l.Expired(Retention{Age: -1, Bytes: 0}, time.Now(), l.Applied())
		appendApplied(b, l, trimDraft(1, start, l.Applied()))
		reclaimed := make(chan error, 1)
		go func() { reclaimed <- l.Reclaim() }()
		during := []float64{write()}
		for len(reclaimed) == 0 {
			during = append(during, write())
		}
		must(b, <-reclaimed)
		b.StopTimer()
		longest := 0.0
		for range during {
			longest = max(longest, write())
		}
		if left, _ := filepath.Glob(filepath.Join(l.Dir(), "*.log")); len(left) != 1 || start != segment.Offset(segments) {
			b.Fatalf("%d segments are left, from offset %d on", len(left), start)
		}
		slices.Sort(during)
		b.ReportMetric(float64(len(during)), "writes")
		b.ReportMetric(during[len(during)/2], "median-ms")
		b.ReportMetric(during[len(during)-1], "longest-ms")
		b.ReportMetric(longest, "longest-afterwards-ms")
		must(b, l.Close())
		b.StartTimer()
	}
}

// manySegments is a log on the machine's disk, made with one sync for all of it.
func manySegments(b *testing.B, n int) *Log {
	dir := b.TempDir()
	disk, err := vfs.Schedule(vfs.OS(), dir)
	must(b, err)
	b.Cleanup(func() { must(b, disk.Close()) })
	batch, err := disk.Batch()
	must(b, err)
	l := create(b, Options{FS: batch, Dir: filepath.Join(dir, "a", "b", "c"), Identity: testIdentity, SegmentBytes: 1})
	for range n {
		mustAppend(b, l, batchOfRecords(1, 1, 64<<10, 1, 0))
	}
	_, err = l.Apply(l.LastIndex())
	must(b, err)
	must(b, batch.Settle())
	l.SetRolling(Rolling{})
	return l
}

// TestFailedRollLeavesNoSegment: the next roll may be at another offset, and to whoever walks the
// files an empty segment between the others is a hole in the log.
func TestFailedRollLeavesNoSegment(t *testing.T) {
	for _, name := range []string{segment.HeaderName(1), manifestName} {
		disk := crashfs.New(1)
		l := create(t, smallOptions(disk))
		mustAppend(t, l, batchOfRecords(1, 1, 5000, 1, 0))
		disk.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: name, Nth: 1, Err: vfs.ErrNoSpace})
		_, err := appendTo(l, batchOfRecords(1, 1, 5000, 1, 0))
		if left := names(t, disk, ".log"); !errors.Is(err, ErrNoSpace) || len(left) != 1 {
			t.Errorf("no space for %s: %v; segments %v", name, err, left)
		}
		must(t, l.Close())
	}
}
