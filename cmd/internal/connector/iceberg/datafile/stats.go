package datafile

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go/format"
)

const (
	// maxStatsColumns is the number of columns that get ColumnStats, beside those whose name has
	// recordColumnPrefix. It keeps the manifests of wide tables small.
	maxStatsColumns    = 100
	recordColumnPrefix = "kafka_"

	// boundLength is the most characters of a string, or bytes of a binary, in ColumnStats.
	boundLength = 16
)

// Stats is what a manifest says about a data file.
type Stats struct {
	Rows int64
	// SplitOffsets are where the row groups start.
	SplitOffsets []int64
	// Columns has the kafka_ columns and the first 100 others, but none within a list or a map.
	Columns []ColumnStats
}

// ColumnStats lets readers skip a file by one column.
type ColumnStats struct {
	ID int
	// Size is the compressed bytes. Values includes nulls and NaNs, and Nulls includes the rows in
	// which a struct above the column is null.
	Size, Values, Nulls int64
	// NaNs is -1 unless the column is a float or a double.
	NaNs int64
	// Lower and Upper are in Iceberg's single-value form. Both are nil if there are no bounds; an
	// empty one is the empty string.
	Lower, Upper []byte
}

// columnStats returns Stats.Columns for a file.
func columnStats(leaves []leaf, groups []rowGroup) (all []ColumnStats) {
	others := 0
	for i := range leaves {
		l := &leaves[i]
		if l.repetition > 0 {
			continue
		}
		if !strings.HasPrefix(l.names[0], recordColumnPrefix) {
			others++
			if others > maxStatsColumns {
				continue
			}
		}

		var total summary
		var size int64
		for _, group := range groups {
			total.add(l, group.chunks[i].summary)
			size += group.chunks[i].compressedBytes
		}

		stats := ColumnStats{ID: int(l.id), Size: size, Values: total.values, Nulls: total.nulls, NaNs: -1}
		stats.Lower, stats.Upper = manifestBounds(l, total)
		if l.isFloat() {
			stats.NaNs = total.nans
		}
		all = append(all, stats)
	}
	return all
}

// manifestBounds returns a column's bounds as appendix D of Iceberg's specification says, which for
// most types is their PLAIN encoding.
func manifestBounds(l *leaf, s summary) (lower, upper []byte) {
	lower, upper = s.bounds(l)
	switch {
	case lower == nil:
		return nil, nil
	case l.isDecimal():
		return trimSign(bigEndian(l, lower)), trimSign(bigEndian(l, upper))
	case l.isString():
		return stringBounds(lower, upper)
	case l.physical == format.ByteArray:
		return binaryBounds(lower, upper)
	}
	return lower, upper
}

// trimSign returns a big-endian number in its fewest bytes.
func trimSign(number []byte) []byte {
	for len(number) > 1 && number[0] == signByte(number[1:]) {
		number = number[1:]
	}
	return number
}

// binaryBounds returns short bounds around two values, or nil if there are none.
func binaryBounds(least, greatest []byte) (lower, upper []byte) {
	lower = least[:min(len(least), boundLength)]
	if len(greatest) <= boundLength {
		return lower, greatest
	}

	// A prefix sorts before the whole, so raise its last byte that can be raised.
	upper = bytes.Clone(greatest[:boundLength])
	for i, b := range slices.Backward(upper) {
		if b < math.MaxUint8 {
			return lower, append(upper[:i], b+1)
		}
	}
	return nil, nil
}

// stringBounds is binaryBounds by characters, since readers decode these bounds as UTF-8.
func stringBounds(least, greatest []byte) (lower, upper []byte) {
	lower = firstCharacters(least)
	upper = firstCharacters(greatest)
	if !utf8.Valid(lower) || !utf8.Valid(upper) {
		return nil, nil
	}
	if len(upper) == len(greatest) {
		return lower, upper
	}

	characters := bytes.Runes(upper)
	for i, r := range slices.Backward(characters) {
		if utf8.ValidRune(r + 1) {
			raised := append(characters[:i], r+1)
			return lower, []byte(string(raised))
		}
	}
	return nil, nil
}

func firstCharacters(text []byte) []byte {
	end := 0
	for range boundLength {
		_, size := utf8.DecodeRune(text[end:])
		end += size
	}
	return text[:end]
}
