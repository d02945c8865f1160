package datafile

import (
	"bytes"
	"context"
	"fmt"
	"slices"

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
	footer  *format.FileMetaData
	leaves  []leaf
	decoder pageDecoder
}

func openSource(data []byte) (*sourceFile, error) {
	footer, err := readFooter(data)
	if err != nil {
		return nil, err
	}

	leaves, err := findLeaves(footer.Schema)
	return &sourceFile{data: data, footer: footer, leaves: leaves}, err
}

// recoverMalformed is deferred by what reads a file. Offsets and lengths are trusted once the file's checksum
// is right. Should one be out of range all the same, that must not end the other connectors of the process.
func recoverMalformed(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the file is malformed: %v", cause)
	}
}

func (w *Writer) appendFile(ctx context.Context, data []byte) (err error) {
	defer recoverMalformed(&err)

	if err := w.pending.keepAtMost(0); err != nil {
		return err
	}

	source, err := openSource(data)
	if err != nil {
		return err
	}
	return w.copyRows(ctx, source, make([]bool, source.footer.NumRows))
}

// copyRows adds the rows of a file. dropped says for each whether it is left out.
func (w *Writer) copyRows(ctx context.Context, source *sourceFile, dropped []bool) error {
	origins, err := project(w.layout.leaves, source.leaves, columnSizes(source.footer, len(source.leaves)))
	if err != nil {
		return err
	}

	for _, group := range source.footer.RowGroups {
		for i := range w.columns {
			column := &w.columns[i]
			if err := source.copyChunk(ctx, &group, origins[i], column, dropped); err != nil {
				return fmt.Errorf("column %s: %w", column.leaf, err)
			}
		}

		if err := w.countRows(countKept(dropped[:group.NumRows])); err != nil {
			return err
		}
		dropped = dropped[group.NumRows:]
	}
	return nil
}

func countKept(dropped []bool) (kept int64) {
	for _, isDropped := range dropped {
		if !isDropped {
			kept++
		}
	}
	return kept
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

// copyChunk gives a column its values for the rows of a row group. dropped begins at the group's first row.
func (s *sourceFile) copyChunk(ctx context.Context, group *format.RowGroup, from origin, to *columnWriter, dropped []bool) error {
	stored := &s.leaves[from.column]

	return s.eachPage(ctx, group, from.column, func(decoded *page) error {
		ofPage := dropped[:decoded.rows()]
		dropped = dropped[len(ofPage):]
		if slices.Contains(ofPage, true) {
			decoded = decoded.without(stored, ofPage)
		}

		if from.added {
			to.addNulls(decoded, from.parent)
		} else {
			to.addPage(decoded, stored)
		}

		if !to.isPageFull() {
			return nil
		}
		return to.endPage()
	})
}

// eachPage visits the pages of one column in a row group. A page is valid only during the call.
func (s *sourceFile) eachPage(ctx context.Context, group *format.RowGroup, column int, visit func(*page) error) error {
	metadata := &group.Columns[column].MetaData
	pages := bytes.NewBuffer(s.data[metadata.DataPageOffset:][:metadata.TotalCompressedSize])

	var rows int64
	for pages.Len() > 0 {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.decoder.decode(&s.leaves[column], pages); err != nil {
			return err
		}

		rows += int64(s.decoder.page.rows())
		if rows > group.NumRows {
			break
		}
		if err := visit(&s.decoder.page); err != nil {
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
