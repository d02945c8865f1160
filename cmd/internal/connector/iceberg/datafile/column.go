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
	return c.endPageIfFull()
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

func (c *columnWriter) endPageIfFull() error {
	if c.page.size() < c.pageBytes {
		return nil
	}
	return c.endPage()
}

// endPage moves the open page into the chunk, unless it is empty.
func (c *columnWriter) endPage() error {
	if c.page.size() == 0 {
		return nil
	}

	encoded, uncompressedBytes, err := encodePage(c.leaf, &c.page)
	if err != nil {
		return err
	}
	c.chunk.pages = append(c.chunk.pages, encoded)
	c.chunk.compressedBytes += int64(len(encoded))
	c.chunk.uncompressedBytes += int64(uncompressedBytes)
	c.chunk.summary.add(c.leaf, summarize(c.leaf, &c.page))

	c.page.reset()
	if c.page.capacity() > 2*c.pageBytes {
		// A large row has grown the buffers, as other rows may do in every other column.
		c.page = page{}
	}
	return nil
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
