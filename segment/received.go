package segment

import (
	"fmt"
	"io"
	"path/filepath"

	"github.com/millrace/millrace/segment/vfs"
)

// Received is the verified prefix of a sealed segment that is being copied from another replica
// (docs/internals/raft.md#snapshot-transfer). The frames before End were read and are valid.
type Received struct {
	// End is the position after the last valid frame.
	End Cursor
	// Bad says why no valid frame follows. It is "end of file" if nothing follows.
	Bad string

	entries []IndexEntry
}

// CheckReceived verifies the first size bytes of a file that is to become the frames of the sealed
// segment with this header. Unlike recovery it takes nothing as proven: every frame must follow the
// previous one and have a valid CRC. Errors are I/O errors.
func CheckReceived(file io.ReaderAt, size int64, header *FileHeader) (Received, error) {
	got := Received{End: header.Start()}
	scanner := NewScanner(file, 0, size, ChunkFar)
	for {
		h, raw, err := scanner.Header()
		if err == nil {
			err = got.End.Fits(h)
		}
		if err == nil {
			raw, err = scanner.Frame(h)
		}
		if err == nil && !ChecksumOK(raw) {
			err = errChecksum
		}
		if err == nil && h.Kind() != KindRecords {
			_, _, err = DecodeInternal(raw)
		}
		if err != nil {
			var other error
			got.Bad, other = badFrame(err)
			return got, other
		}
		got.entries = got.End.Step(raw, h, got.entries)
		scanner.Pass(h)
	}
}

// Complete compares what was received with the seal of the header, which has the
// chained checksum of all frames. The error is a *DamageError.
func (g *Received) Complete(header *FileHeader) error {
	s := header.Seal
	want := Cursor{
		Position: s.Length, Index: header.EndIndex(), Offset: s.NextOffset, Term: s.LastTerm,
		MaxTimestamp: s.MaxTimestamp, Chain: s.Chain, Indexed: g.End.Indexed,
	}
	if header.Compacted != nil { // the last entry may have been an internal frame
		want.Sparse, want.Term = true, min(g.End.Term, s.LastTerm)
	}
	if g.End == want {
		return nil
	}
	return &DamageError{File: LogName(header.BaseOffset), Position: g.End.Position,
		Detail: fmt.Sprintf("%s; good frames end at %+v, the seal is %+v", g.Bad, g.End, *s)}
}

// Install durably writes the index and then the header of a segment whose frames are complete and
// synced. The names of the other two files are durable before the header exists. So a readable
// header proves its segment, even to the successor of a process that died during Install.
func (g *Received) Install(fsys vfs.FS, dir string, header *FileHeader) error {
	data := wholeIndex(header.Start(), g.entries)
	if err := vfs.WriteFile(fsys, filepath.Join(dir, IndexName(header.BaseOffset)), data); err != nil {
		return fmt.Errorf("write index: %w", err)
	}
	return writeHeader(fsys, dir, header) // starts after the index's SyncDir
}

// wholeIndex returns the content of an index file.
func wholeIndex(start Cursor, entries []IndexEntry) []byte {
	data := encodeIndexPreamble(start)
	sum := newIndexFile(nil, "", start, 0).sum
	for _, e := range entries {
		data = appendIndexEntry(data, start, sum, e)
	}
	return data
}

// ReinstallHeader rewrites, unchanged, a header file that an earlier process installed, because
// that rename may exist only in memory.
func ReinstallHeader(fsys vfs.FS, dir string, header *FileHeader) error {
	return writeHeader(fsys, dir, header)
}
