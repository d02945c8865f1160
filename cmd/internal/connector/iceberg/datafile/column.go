package datafile

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/parquet-go/parquet-go/format"
)

// columnWriter collects one column of the open row group. Its pages end only between rows.
type columnWriter struct {
	leaf      *leaf
	pageBytes int   // the size at which a page ends
	page      page  // the open page
	chunk     chunk // the pages before it
}

// chunk is the encoded pages of one column in one row group.
type chunk struct {
	pages             [][]byte
	compressedBytes   int64
	uncompressedBytes int64
	summary           summary
}

// addRow adds the values that one row has for this column.
func (c *columnWriter) addRow(cells []Cell) error {
	if len(cells) == 0 {
		return errors.New("the row has no value for it, not even a null")
	}

	for i := range cells {
		if err := c.addCell(&cells[i], i == 0); err != nil {
			return err
		}
	}
	return nil
}

// addCell adds the levels of a value and, unless it is null, its bytes.
func (c *columnWriter) addCell(cell *Cell, startsRow bool) error {
	if cell.Repetition > c.leaf.repetition || startsRow != (cell.Repetition == 0) {
		return fmt.Errorf("a value has the wrong repetition level %d", cell.Repetition)
	}
	if cell.Definition > c.leaf.definition || cell.IsSet != (cell.Definition == c.leaf.definition) {
		return fmt.Errorf("a value has the wrong definition level %d", cell.Definition)
	}

	c.page.addLevels(c.leaf, cell.Repetition, cell.Definition)
	if !cell.IsSet {
		return nil
	}
	if cell.Type != c.leaf.physical {
		return fmt.Errorf("a value is %s; want %s", cell.Type, c.leaf.physical)
	}

	switch cell.Type {
	case format.Boolean:
		c.page.values = append(c.page.values, byte(cell.Bits))
	case format.Int32, format.Float:
		c.page.values = binary.LittleEndian.AppendUint32(c.page.values, uint32(cell.Bits))
	case format.Int64, format.Double:
		c.page.values = binary.LittleEndian.AppendUint64(c.page.values, cell.Bits)
	case format.ByteArray:
		c.page.values = binary.LittleEndian.AppendUint32(c.page.values, uint32(len(cell.Bytes)))
		c.page.values = append(c.page.values, cell.Bytes...)
	case format.FixedLenByteArray:
		if len(cell.Bytes) != c.leaf.width {
			return fmt.Errorf("a value has %d bytes; want %d", len(cell.Bytes), c.leaf.width)
		}
		c.page.values = append(c.page.values, cell.Bytes...)
	}
	return nil
}

func (c *columnWriter) isPageFull() bool { return c.page.size() >= c.pageBytes }

// endPage moves the open page into the chunk, unless it is empty.
func (c *columnWriter) endPage() error {
	if c.page.size() == 0 {
		return nil
	}

	defer c.resetPage()
	return c.addEncoded(c.leaf.encode(&c.page))
}

// encodedPage is a page as the file has it. Its summary may refer to the page that it was made of.
type encodedPage struct {
	data              []byte
	uncompressedBytes int
	summary           summary
	err               error
}

// encode changes neither the leaf nor the page.
func (l *leaf) encode(p *page) (e encodedPage) {
	e.data, e.uncompressedBytes, e.err = encodePage(l, p)
	e.summary = summarize(l, p)
	return e
}

// addEncoded appends a page to the chunk.
func (c *columnWriter) addEncoded(e encodedPage) error {
	if e.err != nil {
		return e.err
	}

	c.chunk.pages = append(c.chunk.pages, e.data)
	c.chunk.compressedBytes += int64(len(e.data))
	c.chunk.uncompressedBytes += int64(e.uncompressedBytes)
	c.chunk.summary.add(c.leaf, e.summary)
	return nil
}

func (c *columnWriter) resetPage() {
	c.page.reset()
	if c.page.capacity() > 2*c.pageBytes {
		// A large row has grown the buffers, as other rows may do in every other column.
		c.page = page{}
	}
}

// endChunk returns the column's part of the open row group, and starts the next.
func (c *columnWriter) endChunk() (chunk, error) {
	if err := c.endPage(); err != nil {
		return chunk{}, err
	}

	finished := c.chunk
	c.chunk = chunk{}
	c.page = page{}
	return finished, nil
}
