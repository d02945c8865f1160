package search

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"reflect"
	"strconv"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// KeyFinder compares keys with one that a user has typed.
type KeyFinder struct {
	typed    []byte
	asNumber []byte // nil unless it is a whole number
	asJSON   any    // nil unless it is JSON
}

// NewKeyFinder returns a KeyFinder for a key that is not empty.
func NewKeyFinder(typed []byte) *KeyFinder {
	return &KeyFinder{typed: typed, asNumber: binaryNumber(string(typed)), asJSON: parseJSON(typed)}
}

// IsStored reports whether a stored key is the typed one, as text or as a binary number.
func (f *KeyFinder) IsStored(key []byte) bool {
	return bytes.Equal(key, f.typed) || f.asNumber != nil && bytes.Equal(key, f.asNumber)
}

// IsDecoded reports whether a schema has decoded a record's key to the typed one.
func (f *KeyFinder) IsDecoded(d schemacodec.Decoded) bool {
	if d.IDs[schemas.Key] == 0 {
		return false
	}

	// A string may be typed without its quotes, and a record with its fields in any order.
	if bytes.Equal(d.Searchable().Key, f.typed) {
		return true
	}
	return f.asJSON != nil && reflect.DeepEqual(parseJSON(d.Key), f.asJSON)
}

// KeyOf returns what to type for a search to find the record by its key.
func KeyOf(d schemacodec.Decoded) string {
	// Neither a form nor a command line can hold a zero byte.
	isNumber := len(d.Key) == 8 && d.Key[0] == 0
	if isNumber {
		return strconv.FormatUint(binary.BigEndian.Uint64(d.Key), 10)
	}
	return string(d.Searchable().Key)
}

// binaryNumber returns the eight bytes that Kafka's LongSerializer writes for a number. It returns nil
// for other text, also for 007 and +7.
func binaryNumber(text string) []byte {
	number, err := strconv.ParseInt(text, 10, 64)
	if err != nil || strconv.FormatInt(number, 10) != text {
		return nil
	}
	return binary.BigEndian.AppendUint64(nil, uint64(number))
}

// parseJSON returns nil for null, and for what is not JSON. Numbers stay exact.
func parseJSON(data []byte) any {
	if !json.Valid(data) {
		return nil
	}

	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var value any
	_ = decoder.Decode(&value) // it is valid
	return value
}
