package datafile

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
)

// Chooser reports whether the row of a record is to be removed. timestamp is in Unix milliseconds. key is nil for a
// record without one, and is valid only during the call.
type Chooser func(partition int32, offset, timestamp int64, key []byte) bool

// Without returns a Writer that has a file's other rows than the chosen ones, under the file's own schema. It returns
// nil if no row is chosen.
func Without(ctx context.Context, data []byte, chooses Chooser) (rest *Writer, err error) {
	defer recoverMalformed(&err)

	source, err := openSource(data)
	if err != nil {
		return nil, err
	}

	var dropped []bool
	for _, group := range source.footer.RowGroups {
		chosen, err := source.choose(ctx, &group, chooses)
		if err != nil {
			return nil, err
		}
		dropped = append(dropped, chosen...)
	}
	if !slices.Contains(dropped, true) {
		return nil, nil
	}

	isChecksum := func(entry format.KeyValue) bool { return entry.Key == checksumKey }
	names := slices.DeleteFunc(slices.Clone(source.footer.KeyValueMetadata), isChecksum)

	rest = newWriter(layout{elements: source.footer.Schema, originalNames: names, leaves: source.leaves})
	if err := rest.copyRows(ctx, source, dropped); err != nil {
		return nil, err
	}
	return rest, nil
}

// choose returns for each row of a row group whether it is chosen.
func (s *sourceFile) choose(ctx context.Context, group *format.RowGroup, chooses Chooser) (chosen []bool, _ error) {
	var partitions, offsets, micros []int64

	err := s.eachValue(ctx, group, columns.PartitionName, func(value []byte) { partitions = append(partitions, plainInt(value)) })
	if err != nil {
		return nil, err
	}

	err = s.eachValue(ctx, group, columns.OffsetName, func(value []byte) { offsets = append(offsets, plainInt(value)) })
	if err != nil {
		return nil, err
	}

	err = s.eachValue(ctx, group, columns.TimestampName, func(value []byte) { micros = append(micros, plainInt(value)) })
	if err != nil {
		return nil, err
	}

	err = s.eachValue(ctx, group, columns.RecordKeyName, func(key []byte) {
		row := len(chosen)
		chosen = append(chosen, chooses(int32(partitions[row]), offsets[row], micros[row]/1000, key))
	})
	return chosen, err
}

// eachValue visits what each row of a row group has in a top-level column. A null is nil.
func (s *sourceFile) eachValue(ctx context.Context, group *format.RowGroup, name string, visit func([]byte)) error {
	column := slices.IndexFunc(s.leaves, func(l leaf) bool { return slices.Equal(l.names, []string{name}) })
	if column < 0 {
		return fmt.Errorf("the file lacks the column %s", name)
	}
	l := &s.leaves[column]

	return s.eachPage(ctx, group, column, func(p *page) error {
		values := bytes.NewBuffer(p.values)
		for _, definition := range p.definitions {
			switch {
			case definition < l.definition:
				visit(nil)
			case l.physical == format.ByteArray:
				visit(nextValue(l, values)[lengthBytes:])
			default:
				visit(nextValue(l, values))
			}
		}
		return nil
	})
}

// nextValue takes one value from those of a page. A byte array begins with its length.
func nextValue(l *leaf, values *bytes.Buffer) []byte {
	if l.physical != format.ByteArray {
		return values.Next(l.width)
	}

	length := binary.LittleEndian.Uint32(values.Bytes())
	return values.Next(lengthBytes + int(length))
}

// without returns a page with the rows that are not dropped. dropped begins at the page's first row.
func (p *page) without(l *leaf, dropped []bool) *page {
	kept := new(page)
	values := bytes.NewBuffer(p.values)

	row := -1
	for i, definition := range p.definitions {
		repetition := p.repetitionAt(i)
		if repetition == 0 {
			row++
		}

		var value []byte
		if definition == l.definition {
			value = nextValue(l, values)
		}

		if !dropped[row] {
			kept.addLevels(l, repetition, definition)
			kept.values = append(kept.values, value...)
		}
	}
	return kept
}
