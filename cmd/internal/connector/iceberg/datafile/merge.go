package datafile

import (
	"bytes"
	"context"
	"fmt"

	"github.com/parquet-go/parquet-go/format"
)

// AppendFile adds all rows of a file that a Writer made with this schema or an earlier one. It
// matches columns by field id, holds one page at a time uncompressed, and keeps nothing of data.
func (w *Writer) AppendFile(ctx context.Context, data []byte) error {
	if w.err == nil {
		w.err = w.appendFile(ctx, data)
	}
	return w.err
}

// sourceFile is a file whose rows are being copied.
type sourceFile struct {
	data    []byte
	leaves  []leaf
	decoder pageDecoder
}

func (w *Writer) appendFile(ctx context.Context, data []byte) (err error) {
	// Offsets and lengths are trusted once the file's checksum is right. Should one be out of range
	// all the same, that must not end the other connectors of the process.
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the file is malformed: %v", cause)
		}
	}()

	if err := w.pending.keepAtMost(0); err != nil {
		return err
	}

	footer, err := readFooter(data)
	if err != nil {
		return err
	}
	leaves, err := findLeaves(footer.Schema)
	if err != nil {
		return err
	}
	origins, err := project(w.layout.leaves, leaves, columnSizes(footer, len(leaves)))
	if err != nil {
		return err
	}

	source := sourceFile{data: data, leaves: leaves}
	for _, group := range footer.RowGroups {
		for i := range w.columns {
			column := &w.columns[i]
			if err := source.copyChunk(ctx, &group, origins[i], column); err != nil {
				return fmt.Errorf("column %s: %w", column.leaf, err)
			}
		}
		if err := w.countRows(group.NumRows); err != nil {
			return err
		}
	}
	return nil
}

// columnSizes returns the uncompressed bytes of each column.
func columnSizes(footer *format.FileMetaData, columns int) []int64 {
	sizes := make([]int64, columns)
	for _, group := range footer.RowGroups {
		for i := range sizes {
			sizes[i] += group.Columns[i].MetaData.TotalUncompressedSize
		}
	}
	return sizes
}

// copyChunk gives a column its values for every row of a row group.
func (s *sourceFile) copyChunk(ctx context.Context, group *format.RowGroup, from origin, to *columnWriter) error {
	stored := &s.leaves[from.column]
	metadata := &group.Columns[from.column].MetaData
	pages := bytes.NewBuffer(s.data[metadata.DataPageOffset:][:metadata.TotalCompressedSize])

	var rows int64
	for pages.Len() > 0 {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.decoder.decode(stored, pages); err != nil {
			return err
		}
		decoded := &s.decoder.page
		rows += int64(decoded.rows())

		if from.added {
			to.addNulls(decoded, from.parent)
		} else {
			to.addPage(decoded, stored)
		}
		if !to.isPageFull() {
			continue
		}
		if err := to.endPage(); err != nil {
			return err
		}
	}

	if rows != group.NumRows {
		return fmt.Errorf("its pages have %d rows, but the footer says %d", rows, group.NumRows)
	}
	return nil
}

// addPage adds the rows that an earlier file has for the same field.
func (c *columnWriter) addPage(p *page, stored *leaf) {
	c.page.definitions = append(c.page.definitions, p.definitions...)
	c.page.repetitions = append(c.page.repetitions, p.repetitions...)
	c.page.values = appendWidened(c.page.values, p.values, stored, c.leaf)
}

// addNulls adds a null wherever a page of another column below parent has a place for that parent.
func (c *columnWriter) addNulls(other *page, parent node) {
	for i, definition := range other.definitions {
		repetition := other.repetitionAt(i)
		if repetition > parent.repetition {
			// This is a further element of a list that lies below the parent.
			continue
		}
		c.page.addLevels(c.leaf, repetition, min(definition, parent.definition))
	}
}
