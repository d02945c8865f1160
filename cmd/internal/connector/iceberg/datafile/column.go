package datafile

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/parquet-go/parquet-go"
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
func (c *columnWriter) addRow(values []parquet.Value) error {
	if len(values) == 0 {
		return errors.New("the row has no value for it, not even a null")
	}

	for i := range values {
		if err := c.addValue(&values[i], i == 0); err != nil {
			return err
		}
	}
	return c.endPageIfFull()
}

// addValue adds the levels of a value and, unless it is null, its bytes.
func (c *columnWriter) addValue(value *parquet.Value, startsRow bool) error {
	repetition := value.RepetitionLevel()
	if repetition > int(c.leaf.repetition) || startsRow != (repetition == 0) {
		return fmt.Errorf("a value has the wrong repetition level %d", repetition)
	}

	definition := value.DefinitionLevel()
	isNull := definition < int(c.leaf.definition)
	if definition > int(c.leaf.definition) || isNull != value.IsNull() {
		return fmt.Errorf("a value has the wrong definition level %d", definition)
	}

	c.page.addLevels(c.leaf, byte(repetition), byte(definition))
	if isNull {
		return nil
	}
	if value.Kind() != c.leaf.physical {
		return fmt.Errorf("a value is %s; want %s", value.Kind(), c.leaf.physical)
	}

	switch c.leaf.physical {
	case parquet.ByteArray:
		c.page.values = binary.LittleEndian.AppendUint32(c.page.values, uint32(len(value.ByteArray())))
	case parquet.FixedLenByteArray:
		if len(value.ByteArray()) != c.leaf.width {
			return fmt.Errorf("a value has %d bytes; want %d", len(value.ByteArray()), c.leaf.width)
		}
	}
	c.page.values = value.AppendBytes(c.page.values)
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
