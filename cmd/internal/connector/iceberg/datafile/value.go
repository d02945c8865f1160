package datafile

import (
	"math"

	"github.com/parquet-go/parquet-go/format"
)

// Row has at least one value for each column, sorted by column.
type Row []Cell

// Cell is a value with its place in a row.
type Cell struct {
	Value
	Column int32
	// Repetition and Definition are Parquet's levels.
	Repetition, Definition byte
}

// Value is a value of one of Parquet's physical types. The zero value is null.
//
// It stands in for parquet.Value, whose package would bring every codec and encoding into the binary.
type Value struct {
	Bytes []byte
	// Bits has a boolean or a number.
	Bits  uint64
	Type  format.Type
	IsSet bool
}

// At gives a value its place in a row.
func (v Value) At(repetition, definition, column int) Cell {
	return Cell{Value: v, Column: int32(column), Repetition: byte(repetition), Definition: byte(definition)}
}

// NullValue returns a null of any type.
func NullValue() Value { return Value{} }

// BooleanValue returns a BOOLEAN.
func BooleanValue(is bool) Value {
	if is {
		return numberValue(format.Boolean, 1)
	}
	return numberValue(format.Boolean, 0)
}

// Int32Value returns an INT32.
func Int32Value(n int32) Value { return numberValue(format.Int32, uint64(n)) }

// Int64Value returns an INT64.
func Int64Value(n int64) Value { return numberValue(format.Int64, uint64(n)) }

// FloatValue returns a FLOAT.
func FloatValue(n float32) Value { return numberValue(format.Float, uint64(math.Float32bits(n))) }

// DoubleValue returns a DOUBLE.
func DoubleValue(n float64) Value { return numberValue(format.Double, math.Float64bits(n)) }

// ByteArrayValue returns a BYTE_ARRAY that refers to data.
func ByteArrayValue(data []byte) Value {
	return Value{Bytes: data, Type: format.ByteArray, IsSet: true}
}

// FixedLenByteArrayValue returns a FIXED_LEN_BYTE_ARRAY that refers to data.
func FixedLenByteArrayValue(data []byte) Value {
	return Value{Bytes: data, Type: format.FixedLenByteArray, IsSet: true}
}

func numberValue(t format.Type, bits uint64) Value { return Value{Bits: bits, Type: t, IsSet: true} }
