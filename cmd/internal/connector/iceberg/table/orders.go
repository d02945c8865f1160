package table

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// This file decides which rows an erasure's orders choose, without I/O.

// Orders has some orders of a topic, by partition.
type Orders map[int32][]log.Erasure

// Find returns an order that chooses a record, if there is one.
func (o Orders) Find(partition, term int32, offset, timestamp int64, key []byte) (log.Erasure, bool) {
	for _, order := range o[partition] {
		if order.ChoosesRow(segment.Term(term), segment.Offset(offset), timestamp, key) {
			return order, true
		}
	}
	return log.Erasure{}, false
}

// chooser returns the test for a table's rows. Those have no term, so each order must end where a later term than its
// own begins. The test also takes the checksum of a chosen record out of a position.
func (o Orders) chooser(position Position) datafile.Chooser {
	const anyTerm = 0

	return func(partition int32, offset, timestamp int64, key []byte) bool {
		order, isChosen := o.Find(partition, anyTerm, offset, timestamp, key)
		if isChosen {
			position.NoteErased(partition, offset, int32(order.Term))
		}
		return isChosen
	}
}

// reach reports whether a data file may have a chosen row, going by its bounds.
func (o Orders) reach(file dataFile, schema *columns.Schema) bool {
	firstPartition, lastPartition := file.rangeOf(schema, columns.PartitionName)
	firstOffset, lastOffset := file.rangeOf(schema, columns.OffsetName)

	reaches := func(order log.Erasure) bool {
		return order.ReachesRows(segment.Offset(firstOffset), segment.Offset(lastOffset))
	}
	for partition, orders := range o {
		isWithin := firstPartition <= int64(partition) && int64(partition) <= lastPartition
		if isWithin && slices.ContainsFunc(orders, reaches) {
			return true
		}
	}
	return false
}

// rangeOf returns the bounds of a column of ints or longs. Without any, it returns those of all partitions and offsets.
func (f dataFile) rangeOf(schema *columns.Schema, name string) (least, greatest int64) {
	column, _ := schema.Column(name)
	lower := valueOf(f.LowerBounds, column.ID)
	upper := valueOf(f.UpperBounds, column.ID)

	switch {
	case len(lower) == 4 && len(upper) == 4:
		return int64(int32(binary.LittleEndian.Uint32(lower))), int64(int32(binary.LittleEndian.Uint32(upper)))
	case len(lower) == 8 && len(upper) == 8:
		return int64(binary.LittleEndian.Uint64(lower)), int64(binary.LittleEndian.Uint64(upper))
	}
	return 0, math.MaxInt64 - 1
}

// badRowsOf counts the rows of some files that have a kafka_error.
func badRowsOf(files []dataFile, schema *columns.Schema) (rows int64) {
	column, _ := schema.Column(columns.ErrorName)
	for _, file := range files {
		rows += valueOf(file.ValueCounts, column.ID) - valueOf(file.NullCounts, column.ID)
	}
	return rows
}

// valueOf returns what a map by field id has for a column, or the zero value.
func valueOf[T any](entries []ofColumn[T], id int) (value T) {
	for _, entry := range entries {
		if entry.ID == id {
			return entry.Value
		}
	}
	return value
}
