package datafile

import (
	"encoding/binary"
	"math"
	"math/big"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
)

// DecimalValue returns a decimal as its column stores it. The caller has checked that unscaled has
// no more digits than the type.
func DecimalValue(t columns.Type, unscaled *big.Int) Value {
	switch decimalType(t.Precision) {
	case format.Int32:
		return Int32Value(int32(unscaled.Int64()))
	case format.Int64:
		return Int64Value(unscaled.Int64())
	}

	fixed := make([]byte, decimalBytes(t.Precision))
	if unscaled.Sign() < 0 {
		// Two's complement is the number plus 2 to the power of the width.
		power := new(big.Int).Lsh(big.NewInt(1), uint(8*len(fixed)))
		unscaled = power.Add(power, unscaled)
	}
	return FixedLenByteArrayValue(unscaled.FillBytes(fixed))
}

func decimalType(precision int) format.Type {
	switch {
	case precision <= 9:
		return format.Int32
	case precision <= 18:
		return format.Int64
	}
	return format.FixedLenByteArray
}

// decimalBytes returns the fewest bytes that hold a sign and so many digits.
func decimalBytes(precision int) int {
	const bitsPerDigit = math.Ln10 / math.Ln2
	return int(math.Ceil((float64(precision)*bitsPerDigit + 1) / 8))
}

// plainInt reads a PLAIN integer of 4 or 8 bytes.
func plainInt(value []byte) int64 {
	if len(value) == 4 {
		return int64(int32(binary.LittleEndian.Uint32(value)))
	}
	return int64(binary.LittleEndian.Uint64(value))
}

// plainFloat reads a PLAIN float or double.
func plainFloat(value []byte) float64 {
	if len(value) == 4 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(value)))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(value))
}

// bigEndian returns a value of a decimal column in big-endian two's complement.
func bigEndian(l *leaf, value []byte) []byte {
	if l.physical == format.FixedLenByteArray {
		return value
	}
	return binary.BigEndian.AppendUint64(nil, uint64(plainInt(value)))
}

// signByte returns the byte that can precede a big-endian number without changing it.
func signByte(number []byte) byte { return byte(int8(number[0]) >> 7) }

// canWiden reports whether two columns have the same type, or Iceberg lets the first become the
// second.
func canWiden(from, to *leaf) bool {
	before, after := from.element, to.element
	if from.isDecimal() && to.isDecimal() {
		return before.Scale.V == after.Scale.V && before.Precision.V <= after.Precision.V
	}
	if before.LogicalType.String() != after.LogicalType.String() {
		return false
	}

	intToLong := from.physical == format.Int32 && to.physical == format.Int64
	floatToDouble := from.physical == format.Float && to.physical == format.Double
	return from.physical == to.physical || intToLong || floatToDouble
}

// appendWidened appends the values of one column in the form of another, if canWiden allows it.
func appendWidened(widened, values []byte, from, to *leaf) []byte {
	if from.width == to.width {
		return append(widened, values...)
	}

	for value := range slices.Chunk(values, from.width) {
		switch to.physical {
		case format.Int64:
			widened = binary.LittleEndian.AppendUint64(widened, uint64(plainInt(value)))
		case format.Double:
			widened = binary.LittleEndian.AppendUint64(widened, math.Float64bits(plainFloat(value)))
		case format.FixedLenByteArray:
			number := bigEndian(from, value)
			for range to.width - len(number) {
				widened = append(widened, signByte(number))
			}
			widened = append(widened, number...)
		}
	}
	return widened
}
