// Package datafile writes and merges the Parquet files of an Iceberg table, in memory.
//
//	w := datafile.NewWriter(schema)
//	err := w.Write(row)            // or w.AppendFile(ctx, smallFile)
//	data, stats, err := w.Finish()
//
// The files use only what every reader knows: version 1 data pages, PLAIN values, RLE levels and
// zstd. Their types and field ids follow appendix A of Iceberg's specification.
//
// parquet-go encodes the levels and the metadata, but this package assembles the pages, because
// parquet.Writer (v0.32.1) does three things that a table cannot afford:
//   - It holds several copies of each column's largest value. 200 rows of 1 MiB, each in another
//     column, take 1 GiB although they compress to nearly nothing.
//   - It puts whole values into the footer as bounds, also those of 1 MiB.
//   - It gives a chunk with a NaN the bounds of the other values, so a reader for which NaN is the
//     greatest number may skip a matching row.
package datafile

import (
	"errors"
	"fmt"
	"runtime"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
)

const (
	// maxPageBytes is the uncompressed size at which a page ends. Pages of wide tables end sooner,
	// so that the open pages of all columns stay within openPagesBytes.
	maxPageBytes   = 128 << 10
	openPagesBytes = 8 << 20

	// A row group ends at this many rows or uncompressed bytes.
	rowGroupRows  = 1 << 20
	rowGroupBytes = 128 << 20

	// minChunkBytes is the least compressed size of a full row group, for each column. Without it,
	// a file of many columns that compress well would consist mostly of its footer.
	minChunkBytes = 4 << 10

	// largeFileBytes is the size from which Finish collects garbage.
	largeFileBytes = 16 << 20
)

var errFinished = errors.New("the data file is already finished")

// Writer builds one Parquet file. After an error every call fails, so that no file has a part of a
// row or of another file. A Writer is not safe for concurrent use.
type Writer struct {
	layout    layout
	columns   []columnWriter
	pending   pendingPages
	openRows  int64 // the rows of the open row group
	openSize  int64 // its share of Size
	rowGroups []rowGroup
	doneSize  int64 // the rest of Size
	err       error
}

// rowGroup is a finished row group, with a chunk for each column.
type rowGroup struct {
	rows   int64
	chunks []chunk
}

// NewWriter returns a Writer of an empty file.
func NewWriter(schema *columns.Schema) *Writer {
	l, err := newLayout(schema)
	w := newWriter(l)
	w.err = err
	return w
}

func newWriter(l layout) *Writer {
	w := &Writer{layout: l}
	w.doneSize = w.layout.footerBytesPerRowGroup()

	w.columns = make([]columnWriter, len(w.layout.leaves))
	for i := range w.columns {
		w.columns[i].leaf = &w.layout.leaves[i]
		w.columns[i].pageBytes = min(maxPageBytes, openPagesBytes/len(w.columns))
	}
	return w
}

// Write adds a row. It keeps nothing of the row or its bytes.
func (w *Writer) Write(row Row) error {
	if w.err == nil {
		w.err = w.write(row)
	}
	return w.err
}

func (w *Writer) write(row Row) error {
	for i := range w.columns {
		count := 0
		for count < len(row) && int(row[count].Column) == i {
			count++
		}

		column := &w.columns[i]
		if err := column.addRow(row[:count]); err != nil {
			return fmt.Errorf("column %s: %w", column.leaf, err)
		}
		row = row[count:]

		if !column.isPageFull() {
			continue
		}
		if err := w.pending.start(column); err != nil {
			return err
		}
	}

	if len(row) > 0 {
		return fmt.Errorf("the row has a value of column %d after its last column", row[0].Column)
	}
	return w.countRows(1)
}

// countRows accounts for rows that every column has received, and ends the row group if it is full.
func (w *Writer) countRows(rows int64) error {
	var compressed, uncompressed, buffers int64
	for i := range w.columns {
		column := &w.columns[i]
		compressed += column.chunk.compressedBytes
		uncompressed += column.chunk.uncompressedBytes
		buffers += int64(column.page.capacity())
	}
	w.openRows += rows
	w.openSize = compressed + buffers + w.pending.bytes

	large := w.openRows >= rowGroupRows || uncompressed >= rowGroupBytes
	if large && compressed >= minChunkBytes*int64(len(w.columns)) {
		return w.endRowGroup()
	}
	return nil
}

// endRowGroup finishes the open row group, unless it is empty.
func (w *Writer) endRowGroup() error {
	if w.openRows == 0 {
		return nil
	}

	if err := w.pending.keepAtMost(0); err != nil {
		return err
	}

	group := rowGroup{rows: w.openRows, chunks: make([]chunk, len(w.columns))}
	for i := range w.columns {
		finished, err := w.columns[i].endChunk()
		if err != nil {
			return err
		}
		group.chunks[i] = finished
		w.doneSize += finished.compressedBytes
	}

	w.rowGroups = append(w.rowGroups, group)
	w.doneSize += w.layout.footerBytesPerRowGroup()
	w.openRows = 0
	w.openSize = 0
	return nil
}

// Size estimates the bytes of the finished file, and errs on the high side: it counts the buffers
// of the open pages in full. So it is also about the memory that the Writer holds.
func (w *Writer) Size() int64 { return w.doneSize + w.openSize }

// Finish returns the file and what a manifest says about it. The Writer then holds no rows.
func (w *Writer) Finish() (data []byte, stats Stats, err error) {
	if w.err == nil {
		w.err = w.endRowGroup()
	}
	if w.err != nil {
		return nil, Stats{}, w.err
	}

	groups := w.rowGroups
	w.rowGroups = nil
	w.err = errFinished

	footer := newFooter(w.layout, groups)
	stats = Stats{Rows: footer.NumRows, SplitOffsets: splitOffsets(footer), Columns: columnStats(w.layout.leaves, groups)}
	data, err = assemble(groups, footer)

	if len(data) >= largeFileBytes {
		// The file was just in memory twice. A collection during the copy has seen both as live, and
		// would let the heap grow to four times the file before the next.
		runtime.GC()
	}
	return data, stats, err
}

func splitOffsets(footer *format.FileMetaData) (offsets []int64) {
	for _, group := range footer.RowGroups {
		offsets = append(offsets, group.FileOffset)
	}
	return offsets
}
