package segment

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/millrace/millrace/segment/vfs"
)

// SwapSuffix ends the names of a compacted segment's files until they take the place of
// those of which it was made.
const SwapSuffix = ".swap"

// builderSync is how many bytes are written between two syncs, so that the last one does
// not hold up the disk for those who append.
const builderSync = 4 << 20

// Builder writes a compacted segment, under the names of its files with SwapSuffix. It
// belongs to one goroutine, and after an error it can only be closed. What it leaves counts
// for nothing before Finish has returned nil and the folder was synced.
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

// FileNames are the names of a segment's three files.
func FileNames(base Offset) []string {
	return []string{LogName(base), IndexName(base), HeaderName(base)}
}

// RemoveBuilt unlinks what a Builder has left; absent files are no error.
func RemoveBuilt(fsys vfs.FS, dir string, base Offset) error {
	for _, name := range FileNames(base) {
		if err := removeIfThere(fsys, filepath.Join(dir, name+SwapSuffix)); err != nil {
			return err
		}
	}
	return nil
}

// NewBuilder begins a segment that stands for what a sealed header names. What the seal says
// of the frames (length, chain, index entries, timestamp) is replaced. See Compacted for the
// generation.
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

// Add appends a batch of records whose CRC is right; frame may change afterwards. One that
// cannot come next is a *BatchError.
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

// Finish writes index and header, syncs the content of all three files, and returns the
// header; see Compacted for the arguments. If the last offset has no batch it gets an empty one.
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

// write makes one of the small files.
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
