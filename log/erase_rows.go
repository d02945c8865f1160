package log

import "github.com/millrace/millrace/segment"

// This file lends the rules of an order to those that keep single records instead of batches, as a table does.

// ChoosesRow reports whether the order removes the record that was written in a term, at an offset, with a key.
func (e Erasure) ChoosesRow(term segment.Term, offset segment.Offset, key []byte) bool {
	return e.chooses(segment.Header{LeaderEpoch: int32(term)}, segment.Record{Offset: offset, Key: key})
}

// ReachesRows reports whether the order may choose a record with an offset from first to last.
func (e Erasure) ReachesRows(first, last segment.Offset) bool { return e.reaches(first, last+1) }
