package log

import "github.com/millrace/millrace/segment"

// This file lends the rules of an order to those that keep single records instead of batches, as a table does.

// ChoosesRow reports whether the order removes the record that was written in a term, at an offset, at a time, with a key.
// A timestamp of 0 stands for any, since a table has that for all times that it cannot hold.
func (e Erasure) ChoosesRow(term segment.Term, offset segment.Offset, timestamp int64, key []byte) bool {
	if timestamp == 0 {
		e.HasTime = nil
	}
	return e.chooses(segment.Header{LeaderEpoch: int32(term)}, segment.Record{Offset: offset, Timestamp: timestamp, Key: key})
}

// ReachesRows reports whether the order may choose a record with an offset from first to last.
func (e Erasure) ReachesRows(first, last segment.Offset) bool { return e.reaches(first, last+1) }
