package segment

import "slices"

// Preallocated blocks read as zeros because the file system has noted that they were never
// written. The first write to each changes that note, so that the sync has to write the file's
// extents behind the data: one more wait for the disk. A round of a few kilobytes pays that nearly
// every time. So it writes zeros behind its frames, and the next rounds find their blocks ready.
// A crash cannot tell: there were zeros before.

const (
	// smallRound is the largest round, in bytes, for which it is worth writing every block twice.
	smallRound = 16 << 10
	// zeroFillBytes is how far ahead zeros are written, once a segment has as many bytes.
	zeroFillBytes = 128 << 10
)

// zeroBlock is never written to.
var zeroBlock [zeroFillBytes]byte

// withZeroFill is what to write for a round of total bytes, whose room is reserved.
func (w *Writer) withZeroFill(frames [][]byte, total int64) [][]byte {
	end := w.end.Position + total
	if total > smallRound || end <= max(w.zeroed, zeroFillBytes) || w.header.Unsynced() {
		return frames
	}
	w.zeroed = min(w.allocated, (end+zeroFillBytes)/allocationUnit*allocationUnit)
	return append(slices.Clip(frames), zeroBlock[:w.zeroed-end])
}
