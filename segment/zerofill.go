package segment

import "slices"

// Preallocated blocks read as zeros because the file system marks them as unwritten. The first
// write to a block clears that mark, so the sync must write the file's extents after the data,
// which is one more wait for the disk. A round of a few kilobytes pays that nearly every time. So
// such a round also writes zeros after its frames, and the next rounds find their blocks
// initialized. Crash recovery is not affected, because the blocks read as zeros before too.

const (
	// smallRound is the largest round, in bytes, for which it is worth writing every block twice.
	smallRound = 16 << 10
	// zeroFillBytes is how far ahead zeros are written, once a segment has as many bytes.
	zeroFillBytes = 128 << 10
)

// journaling is a file system that may make small writes durable in a journal.
type journaling interface{ Journaling() bool }

// zeroBlock is never modified.
var zeroBlock [zeroFillBytes]byte

// withZeroFill returns the buffers to write for a round of total bytes, whose space is reserved.
func (w *Writer) withZeroFill(frames [][]byte, total int64) [][]byte {
	end := w.end.Position + total
	if total > smallRound || end <= max(w.zeroed, zeroFillBytes) || w.header.Unsynced() {
		return frames
	}
	if fsys, ok := w.fsys.(journaling); ok && fsys.Journaling() {
		return frames // the file is not synced for this round
	}
	w.zeroed = min(w.allocated, (end+zeroFillBytes)/allocationUnit*allocationUnit)
	return append(slices.Clip(frames), zeroBlock[:w.zeroed-end])
}
