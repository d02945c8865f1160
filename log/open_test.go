package log

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// TestStartReadsTheTailAlone (docs/internals/raft.md#adapters): a start does not take longer for
// what is retained. After a clean stop no frame of a sealed segment is read; after a crash none of
// those that are behind the last checkpoint, which every closed segment makes due.
func TestStartReadsTheTailAlone(t *testing.T) {
	for name, crash := range map[string]bool{"clean stop": false, "crash": true} {
		t.Run(name, func(t *testing.T) {
			disk := crashfs.New(1)
			l := create(t, smallOptions(disk.Mount()))
			for i := range uint64(60) {
				mustAppend(t, l, batchOfRecords(1, 1, 1900, i, 0))
				if _, err := l.Apply(l.LastIndex()); err != nil {
					t.Fatal(err)
				}
			}
			segments := len(l.segments)
			if crash {
				disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
				_ = l.Close() // of a dead disk
			} else {
				must(t, l.Close())
			}
			trace := disk.Trace()
			o := smallOptions(disk.Mount())
			o.CleanStop = !crash
			l = open(t, o)
			defer l.Close()
			read := map[string]bool{}
			for _, e := range trace.Stop() {
				if e.Op == crashfs.OpRead && strings.HasSuffix(e.Path, ".log") {
					read[filepath.Base(e.Path)] = true
				}
			}
			delete(read, segment.LogName(l.segments[len(l.segments)-1].base))
			if segments < 10 || len(read) > 1 || len(read) > 0 && !crash {
				t.Errorf("of %d segments the start has read %v, besides the last", segments, read)
			}
		})
	}
}

// TestCheckpointsBoundTheTail (docs/internals/raft.md#adapters): a segment may be a gigabyte, so
// that its end comes too seldom: what was applied since the last checkpoint is bounded by its
// bytes.
func TestCheckpointsBoundTheTail(t *testing.T) {
	o := smallOptions(crashfs.New(1).Mount())
	o.SegmentBytes = 1 << 20
	l := create(t, o)
	defer l.Close()
	for i := range uint64(60) {
		mustAppend(t, l, batchOfRecords(1, 1, 1900, i, 0))
		if _, err := l.Apply(l.LastIndex()); err != nil {
			t.Fatal(err)
		}
		if behind := int64(l.Applied()-l.Checkpoint().Index) * 1900; behind > o.CheckpointBytes {
			t.Fatalf("%d bytes are applied behind the last checkpoint, at most %d may be", behind, o.CheckpointBytes)
		}
	}
	if len(l.segments) != 1 {
		t.Errorf("%d segments: the test proves nothing", len(l.segments))
	}
}
