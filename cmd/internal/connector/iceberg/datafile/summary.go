package datafile

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/parquet-go/parquet-go/format"
)

const (
	// maxFooterBound is the longest value that becomes a bound in the footer.
	maxFooterBound = 64

	// rawValueColumn holds the bytes of whole records, by whose order nobody searches.
	rawValueColumn = "kafka_value"
)

// summary describes some values of one column: those of a page, a chunk or a file.
type summary struct {
	values, nulls, nans int64

	// least and greatest are nil if no value was compared. A value longer than maxFooterBound keeps
	// one byte more than that, which tells that it may have been cut.
	least, greatest []byte
}

// summarize describes a page. The result shares its bytes.
func summarize(l *leaf, p *page) summary {
	s := summary{values: int64(len(p.definitions))}
	s.nulls = s.values - int64(p.nonNulls(l))
	if l.repetition > 0 || l.names[0] == rawValueColumn {
		return s
	}

	isFloat := l.isFloat()
	for rest := p.values; len(rest) > 0; {
		length := l.width
		if l.physical == format.ByteArray {
			length = int(binary.LittleEndian.Uint32(rest))
			rest = rest[lengthBytes:]
		}
		value := rest[:min(length, maxFooterBound+1)]
		rest = rest[length:]

		if isFloat && math.IsNaN(plainFloat(value)) {
			s.nans++
			continue
		}
		s.include(l, value)
	}
	return s
}

// include extends the range from least to greatest to a value.
func (s *summary) include(l *leaf, value []byte) {
	switch {
	case s.least == nil:
		s.least = value
		s.greatest = value
	case less(l, s.greatest, value):
		s.greatest = value
	case less(l, value, s.least):
		s.least = value
	}
}

// add makes s describe the values of other too, and keeps none of its bytes.
func (s *summary) add(l *leaf, other summary) {
	s.values += other.values
	s.nulls += other.nulls
	s.nans += other.nans

	if other.least != nil {
		s.include(l, bytes.Clone(other.least))
		s.include(l, bytes.Clone(other.greatest))
	}
}

// less reports whether a sorts before b in a column.
func less(l *leaf, a, b []byte) bool {
	switch l.physical {
	case format.Int32, format.Int64:
		return plainInt(a) < plainInt(b)
	case format.Float, format.Double:
		return plainFloat(a) < plainFloat(b)
	case format.FixedLenByteArray:
		// The first byte of a decimal has its sign.
		if a[0] != b[0] {
			return int8(a[0]) < int8(b[0])
		}
	}
	return bytes.Compare(a, b) < 0
}

// bounds returns the range by which any reader may skip these values, or nil.
func (s *summary) bounds(l *leaf) (lower, upper []byte) {
	// A bound must not be NaN, yet in DuckDB and Spark a NaN is greater than every number.
	if s.least == nil || s.nans > 0 {
		return nil, nil
	}
	lower, upper = s.least, s.greatest

	// Some readers sort -0 before +0 and others hold them equal, so the range covers both.
	if l.isFloat() && plainFloat(lower) == 0 {
		const signBit = 0x80
		lower = make([]byte, l.width)
		lower[l.width-1] = signBit
	}
	if l.isFloat() && plainFloat(upper) == 0 {
		upper = make([]byte, l.width)
	}
	return lower, upper
}

// footerStatistics returns Parquet's statistics of a chunk. Long bounds are left out, not cut, since
// a reader may answer min and max from them.
func (s *summary) footerStatistics(l *leaf) format.Statistics {
	statistics := format.Statistics{NullCount: s.nulls}

	lower, upper := s.bounds(l)
	if max(len(lower), len(upper)) <= maxFooterBound {
		statistics.MinValue = lower
		statistics.MaxValue = upper
	}
	return statistics
}
