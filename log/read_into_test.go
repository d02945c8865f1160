package log

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// logOfLargeBatches has the offsets 0 to 2, each in a batch that Read would return as a file's range.
// An internal frame precedes the last.
func logOfLargeBatches(t *testing.T, disk *crashfs.FS) (*Log, []stored) {
	o := smallOptions(disk.Mount())
	o.SegmentBytes = 1 << 20
	l := create(t, o)
	all := mustAppend(t, l, batchOfRecords(1, 1, 50_000, 1, 0), batchOfRecords(1, 1, 50_000, 2, 0),
		internalFrame(1, segment.KindNoop, ""), batchOfRecords(1, 1, 50_000, 3, 0))
	_, err := l.Apply(4)
	must(t, err)

	// Once it is opened again, the log finds the internal frame only by reading it.
	must(t, l.Close())
	l = open(t, o)
	t.Cleanup(func() { l.Close() })
	return l, all
}

func TestReadIntoFillsTheBufferUpToAnInternalFrame(t *testing.T) {
	l, all := logOfLargeBatches(t, crashfs.New(1))
	memory := make([]byte, 1<<20)

	s, _, err := l.ReadCommittedInto(func(size int) []byte { return memory[:size] }, 0, 3, 1<<20, true)
	must(t, err)

	want := slices.Concat(all[0].frame, all[1].frame)
	if !bytes.Equal(s.Bytes, want) || s.Next != 2 {
		t.Errorf("read %d bytes before offset %d, want the first two batches", len(s.Bytes), s.Next)
	}
	if !bytes.HasPrefix(memory, want) {
		t.Error("the batches are not in the caller's buffer")
	}
}

func TestReadIntoFindsCorruptionSinceTheLastCheck(t *testing.T) {
	disk := crashfs.New(1)
	l, all := logOfLargeBatches(t, disk)
	checked, err := l.Read(0, 3, 1<<20, true)
	must(t, err)
	checked.Release()

	second := int64(len(all[0].frame))
	must(t, disk.FlipBit(filepath.Join(testDir, segment.LogName(0)), (second+1000)*8))
	buffer := func(size int) []byte { return make([]byte, size) }

	s, _, err := l.ReadCommittedInto(buffer, 0, 3, 1<<20, true)
	if err != nil || !bytes.Equal(s.Bytes, all[0].frame) {
		t.Errorf("read %d bytes, want the batch before the corruption; %v", len(s.Bytes), err)
	}

	_, _, err = l.ReadCommittedInto(buffer, 1, 3, 1<<20, true)
	if !errors.As(err, new(*CorruptionError)) {
		t.Errorf("a read at the corruption gives %v, want a *CorruptionError", err)
	}
}
