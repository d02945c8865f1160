package datafile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	// A file is magic, the row groups, the footer, its length, and magic again.
	magic        = "PAR1"
	trailerBytes = lengthBytes + len(magic)

	// createdBy has the form that Java's reader parses. The version is that of this file format.
	createdBy = "millrace version 1.0.0 (build iceberg)"

	// Parquet has checksums only for the bodies of pages. But a merge deletes its inputs, so one
	// wrong bit in a field id or a count would lose data for good. Therefore the footer's last key
	// has a CRC-32 of all other bytes of the file, in hexadecimal.
	checksumKey   = "millrace.crc32"
	blankChecksum = "00000000"
)

var chunkEncodings = []format.Encoding{format.Plain, format.RLE}

// footerBytesPerRowGroup is more than the footer needs for the schema and one row group.
func (l *layout) footerBytesPerRowGroup() int64 {
	// This also stands for the memory of a column without rows.
	const elementBytes = 400

	size := elementBytes * len(l.elements)
	for i := range l.leaves {
		for _, name := range l.leaves[i].names {
			// A name is in the schema, in the chunk's path, and perhaps under NameKey.
			size += 3 * len(name)
		}
	}
	return int64(size)
}

// newFooter describes the file that assemble makes of the row groups.
func newFooter(l layout, groups []rowGroup) *format.FileMetaData {
	checksum := format.KeyValue{Key: checksumKey, Value: blankChecksum}
	footer := &format.FileMetaData{
		Version:          1,
		Schema:           l.elements,
		RowGroups:        make([]format.RowGroup, len(groups)),
		KeyValueMetadata: append(slices.Clip(l.originalNames), checksum),
		CreatedBy:        createdBy,
		ColumnOrders:     slices.Repeat([]format.ColumnOrder{{Value: &format.TypeDefinedOrder{}}}, len(l.leaves)),
	}

	offset := int64(len(magic))
	for i, group := range groups {
		footer.RowGroups[i] = describeRowGroup(l.leaves, group, offset)
		footer.RowGroups[i].Ordinal = int16(i)
		footer.NumRows += group.rows
		offset += footer.RowGroups[i].TotalCompressedSize
	}
	return footer
}

func describeRowGroup(leaves []leaf, group rowGroup, offset int64) format.RowGroup {
	described := format.RowGroup{NumRows: group.rows, FileOffset: offset, Columns: make([]format.ColumnChunk, len(leaves))}
	for i, c := range group.chunks {
		l := &leaves[i]
		described.Columns[i].MetaData = format.ColumnMetaData{
			Type:                  l.element.Type.V,
			Encoding:              chunkEncodings,
			PathInSchema:          l.names,
			Codec:                 format.Zstd,
			NumValues:             c.summary.values,
			TotalUncompressedSize: c.uncompressedBytes,
			TotalCompressedSize:   c.compressedBytes,
			DataPageOffset:        offset + described.TotalCompressedSize,
			Statistics:            c.summary.footerStatistics(l),
		}
		described.TotalByteSize += c.uncompressedBytes
		described.TotalCompressedSize += c.compressedBytes
	}
	return described
}

// assemble returns the bytes of a file.
func assemble(groups []rowGroup, footer *format.FileMetaData) ([]byte, error) {
	encodedFooter, err := thrift.Marshal(new(thrift.CompactProtocol), footer)
	if err != nil {
		return nil, err
	}

	size := len(magic) + len(encodedFooter) + trailerBytes
	for _, group := range footer.RowGroups {
		size += int(group.TotalCompressedSize)
	}

	data := append(make([]byte, 0, size), magic...)
	for _, group := range groups {
		for _, c := range group.chunks {
			for _, encoded := range c.pages {
				data = append(data, encoded...)
			}
		}
	}
	data = append(data, encodedFooter...)
	data = binary.LittleEndian.AppendUint32(data, uint32(len(encodedFooter)))
	data = append(data, magic...)

	stored, computed := fileChecksum(data)
	copy(stored, computed)
	return data, nil
}

// fileChecksum returns the part of data that stores its checksum, or nil, and what belongs there.
func fileChecksum(data []byte) (stored, computed []byte) {
	// Between a key and its value, Thrift has a byte for the field and one for the length.
	const gap = 2

	key := bytes.LastIndex(data, []byte(checksumKey))
	start := key + len(checksumKey) + gap
	end := start + len(blankChecksum)
	if key < 0 || end > len(data) {
		return nil, nil
	}

	sum := crc32.ChecksumIEEE(data[:start])
	sum = crc32.Update(sum, crc32.IEEETable, data[end:])
	return data[start:end], fmt.Appendf(nil, "%08x", sum)
}

// readFooter verifies that a file is as assemble made it, and returns its footer.
func readFooter(data []byte) (*format.FileMetaData, error) {
	stored, computed := fileChecksum(data)
	if stored == nil {
		return nil, errors.New("the file has no checksum: it is damaged, or another program wrote it")
	}
	if !bytes.Equal(stored, computed) {
		return nil, errors.New("the file is damaged: it does not match its checksum")
	}

	end := len(data) - trailerBytes
	length := int(binary.LittleEndian.Uint32(data[end:]))

	footer := new(format.FileMetaData)
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), data[end-length:end], footer); err != nil {
		return nil, fmt.Errorf("reading the footer: %w", err)
	}
	return footer, nil
}
