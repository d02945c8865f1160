package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/segment/vfs"
)

const (
	// sectorSize is the unit that a disk writes atomically. Larger sectors are multiples of it.
	sectorSize = 512
	// minHole is how many bytes of a frame a sector must hold before all zeros mean that it was not
	// written. The first 8 bytes of a frame may legitimately be zero.
	minHole = 12
)

// classify decides what the bytes from at to filled are (docs/internals/crash-safety.md#recovery).
// No valid frame begins at at, which is after everything that is proven synced, and only zeros
// follow filled.
//
// Assumption: a disk does not turn synced sectors into zeros. It may write the sectors of a round
// in any order, so a power cut leaves a round that lacks some of its sectors, or part of its
// length. Such a hole in the first bad frame means that the round was never synced and never
// acknowledged.
//
// However, a frame may contain zeros of its own, and its length field may be what is corrupt. If a
// synced frame goes bad before its index entry reaches the disk, this rule can mistake such zeros
// for a hole, and truncate the frame and all that follows. That is why the round limit is kept
// close to the size of the rounds actually written (FileHeader.RoundLimit): the possible loss is
// less than four of the largest rounds, on one replica, and takes a bad disk and a power cut
// together. That risk is not zero. Ruling it out would take a second sync for every round. And
// keeping a copy of the truncated bytes, or barring the replica from voting, would then be the
// response to every ordinary power cut too, on all replicas at once.
//
// If rounds were not synced one by one, there is nothing to distinguish: the disk may have written
// any sectors after the last sync, and no frame there can be called corruption of synced data. It
// is unknown whether what follows a bad frame was acknowledged, so it counts as lost, and a copy is
// kept for the operator.
func (r *recovery) classify(at, filled int64) (Class, error) {
	if r.header.Unsynced() && !r.o.CleanStop && r.header.Seal == nil {
		return r.classifyUnsynced(at, filled)
	}
	if r.o.CleanStop || filled-at > r.header.RoundLimit {
		return ClassCorrupt, nil
	}
	extent, err := r.frameExtent(at)
	if err != nil {
		return ClassCorrupt, err
	}
	if r.o.SameBoot {
		return r.classifyKilled(filled, at+extent), nil
	}
	if at+extent > r.size {
		return ClassTorn, nil // the length of the file was not synced either
	}
	hole, err := r.hasHole(at, at+extent)
	if err != nil {
		return ClassCorrupt, err
	}
	if hole {
		return ClassTorn, nil
	}
	return ClassUncertain, nil
}

// classifyKilled classifies a bad end after a process crash. The kernel kept all that it was given,
// so only the last write can be incomplete, only at its end, and nothing follows it. Writes stop at
// a page boundary, which is also a sector boundary. A write that seems to stop elsewhere may be
// corrupt instead, and so may a complete frame, whose last bytes may be zeros of its own.
func (r *recovery) classifyKilled(filled, end int64) Class {
	boundary := (filled + sectorSize - 1) / sectorSize * sectorSize
	switch {
	case filled >= end: // something follows it, so this was not an unfinished write
		return ClassCorrupt
	case end > r.size, end-boundary >= minHole:
		return ClassTorn
	}
	return ClassUncertain
}

// classifyUnsynced classifies a bad frame after the last sync. If only the process was killed, all
// its writes are there, except the last, which it never acknowledged. If data follows a bad frame
// even so, the disk failed a write and the kernel dropped the page before the error was reported.
func (r *recovery) classifyUnsynced(at, filled int64) (Class, error) {
	if !r.o.SameBoot {
		return ClassLost, nil
	}
	extent, err := r.frameExtent(at)
	if err != nil {
		return ClassCorrupt, err
	}
	if class := r.classifyKilled(filled, at+extent); class != ClassCorrupt {
		return class, nil
	}
	return ClassLost, nil
}

// frameExtent returns the size of the frame at a position according to its length field, or
// HeaderSize if that length is impossible.
func (r *recovery) frameExtent(at int64) (int64, error) {
	var b [lengthEnd]byte
	n, err := r.file.ReadAt(b[:], at)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("read frame at byte %d: %w", at, err)
	}
	length := int64(int32(binary.BigEndian.Uint32(b[atLength:])))
	if n < lengthEnd || length < minLength || length > MaxFrameSize-lengthEnd {
		return HeaderSize, nil
	}
	return lengthEnd + length, nil
}

// hasHole reports whether the part of the frame [from, to) in some sector is all zeros and cannot
// legitimately be: it has at least minHole bytes, or it starts the frame and lacks the known base
// offset.
func (r *recovery) hasHole(from, to int64) (bool, error) {
	buf := make([]byte, ChunkFar)
	for at := from; at < to; {
		// Chunks end at sector boundaries, so that each part is seen whole.
		n := min(to, (at/sectorSize)*sectorSize+ChunkFar) - at
		part := buf[:n]
		if _, err := r.file.ReadAt(part, at); err != nil {
			return false, fmt.Errorf("read frame at byte %d: %w", at, err)
		}
		for len(part) > 0 {
			size := min(int64(len(part)), sectorSize-at%sectorSize)
			if allZero(part[:size]) && (size >= minHole || at == from && r.offsetMissing(size)) {
				return true, nil
			}
			part, at = part[size:], at+size
		}
	}
	return false, nil
}

// offsetMissing reports whether the first n bytes of the frame at the cursor must be nonzero, given
// its base offset.
func (r *recovery) offsetMissing(n int64) bool {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(r.cursor.Offset))
	return !allZero(b[:min(n, 8)])
}

// allZero runs at memory speed, because a start calls it on all preallocated space.
func allZero(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }

// lastNonZero returns the position after the last nonzero byte of [from, size), or from if there is
// none.
func lastNonZero(file vfs.File, from, size int64) (int64, error) {
	buf := make([]byte, min(skipFrom, max(size-from, 0)))
	for end := size; end > from; {
		start := max(from, end-int64(len(buf)))
		part := buf[:end-start]
		if _, err := file.ReadAt(part, start); err != nil {
			return 0, fmt.Errorf("read end of segment: %w", err)
		}
		if !allZero(part) {
			return start + int64(len(bytes.TrimRight(part, "\x00"))), nil
		}
		end = start
	}
	return from, nil
}
