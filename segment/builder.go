package segment

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/millrace/millrace/segment/vfs"
)

// SwapSuffix is appended to the names of a compacted segment's files until they replace the
// original segments.
const SwapSuffix = ".swap"

// builderSync is how many bytes are written between two syncs, so that one large final sync does
// not stall appends.
const builderSync = 4 << 20

// Builder writes a compacted segment, under file names with SwapSuffix. Only one goroutine may use
// it, and after an error it can only be closed. Its files are valid only after Finish has succeeded
// and the directory was synced.
type Builder struct {
	fsys    vfs.FS
	dir     string
	header  FileHeader
	file    vfs.File
	out     frameBuffer
	end     Cursor
	synced  int64
	entries []IndexEntry
}

// FileNames returns the names of a segment's three files.
func FileNames(base Offset) []string {
	return []string{LogName(base), IndexName(base), HeaderName(base)}
}

// RemoveBuilt unlinks the files of a Builder. Missing files are not an error.
func RemoveBuilt(fsys vfs.FS, dir string, base Offset) error {
	for _, name := range FileNames(base) {
		if err := removeIfThere(fsys, filepath.Join(dir, name+SwapSuffix)); err != nil {
			return err
		}
	}
	return nil
}

// NewBuilder starts a segment that covers the entries and offsets of a sealed header. It replaces
// the seal's description of the frames: length, chained checksum, index entries and timestamp. See
// Compacted for the generation.
func NewBuilder(fsys vfs.FS, dir string, header *FileHeader, generation uint32) (*Builder, error) {
	b, seal := &Builder{fsys: fsys, dir: dir, header: *header}, *header.Seal
	b.header.Seal, b.header.Compacted = &seal, &Compacted{Generation: generation}
	err := RemoveBuilt(fsys, dir, header.BaseOffset)
	if err == nil {
		b.file, err = fsys.Create(filepath.Join(dir, LogName(header.BaseOffset)+SwapSuffix))
	}
	if err != nil {
		return nil, fmt.Errorf("begin compacted segment: %w", err)
	}
	b.out, b.end = frameBuffer{file: b.file}, b.header.Start()
	return b, nil
}

// Add appends a record batch with a valid CRC. The caller may reuse frame afterward. Add returns a
// *BatchError if the batch cannot come next.
func (b *Builder) Add(frame []byte) error {
	h, err := DecodeHeader(frame)
	if err == nil {
		err = b.end.Fits(h)
	}
	if err != nil {
		return err
	}
	if h.Kind() != KindRecords || h.FrameSize() != len(frame) || h.NextOffset() > b.header.Seal.NextOffset ||
		b.end.Position+int64(len(frame)) > maxPosition {
		return batchErrorf(Corrupt, "%d bytes at offset %d do not fit compacted segment %d", len(frame), h.BaseOffset, b.header.BaseOffset)
	}
	b.entries = b.end.Step(frame, h, b.entries)
	if err := b.out.add(frame); err != nil || b.end.Position-b.synced < builderSync {
		return err
	}
	return b.syncFrames()
}

// syncFrames makes the frames so far durable.
func (b *Builder) syncFrames() error {
	if err := b.out.flush(); err != nil {
		return err
	}
	b.synced = b.end.Position
	return b.file.Sync()
}

// SetAborted replaces the seal's aborted transactions. An entry must not outlive its marker.
func (b *Builder) SetAborted(aborted []AbortedTransaction) { b.header.Seal.Aborted = aborted }

// Finish writes the index and the header, syncs the content of all three files, and returns the
// header. See Compacted for the arguments. If no batch holds the last offset, it adds an empty one.
func (b *Builder) Finish(clean Offset, tombstones []TombstoneRun) (*FileHeader, error) {
	h, seal := b.header, b.header.Seal
	if b.end.Offset < seal.NextOffset {
		if err := b.Add(Build(nil, BuildOptions{BaseOffset: seal.NextOffset - 1, Term: seal.LastTerm})); err != nil {
			return nil, err
		}
	}
	seal.Length, seal.Chain = b.end.Position, b.end.Chain
	seal.MaxTimestamp, seal.IndexEntries = b.end.MaxTimestamp, uint32(len(b.entries))
	h.Compacted.Frames, h.Compacted.Clean, h.Compacted.Tombstones = uint32(b.end.Index-h.BaseIndex), clean, tombstones
	err := b.syncFrames()
	if err == nil {
		err = b.write(IndexName(h.BaseOffset), wholeIndex(h.Start(), b.entries))
	}
	if err == nil {
		err = b.write(HeaderName(h.BaseOffset), h.Encode())
	}
	if err = errors.Join(err, b.Close()); err != nil {
		return nil, fmt.Errorf("finish compacted segment: %w", err)
	}
	return &h, nil
}

// write creates and syncs the index or the header file.
func (b *Builder) write(name string, data []byte) error {
	file, err := b.fsys.Create(filepath.Join(b.dir, name+SwapSuffix))
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(data, 0); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// Close closes the file of frames, unless Finish has, and removes nothing.
func (b *Builder) Close() error {
	file := b.file
	if b.file = nil; file == nil {
		return nil
	}
	return file.Close()
}
