package search

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// KeyFinder compares keys with one that a user has typed.
type KeyFinder struct {
	typed    []byte
	asBinary []byte   // nil unless it is a whole number, or hex
	asJSON   any      // nil unless it is JSON
	compound *jsonKey // nil unless it is a JSON object or array
}

// NewKeyFinder returns a KeyFinder for a key that is not empty.
func NewKeyFinder(typed []byte) *KeyFinder {
	return &KeyFinder{typed: typed, asBinary: binaryKey(string(typed)), asJSON: parseJSON(typed), compound: newJSONKey(typed)}
}

// IsStored reports whether a stored key is the typed one, as text, as JSON or in its binary form.
func (f *KeyFinder) IsStored(key []byte) bool {
	if f.compound != nil && f.compound.equals(key) {
		return true
	}
	return bytes.Equal(key, f.typed) || f.asBinary != nil && bytes.Equal(key, f.asBinary)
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
	key := d.Searchable().Key

	// Neither a form nor a command line can hold a zero byte.
	isText := utf8.Valid(key) && bytes.IndexByte(key, 0) < 0
	switch {
	case isText, d.IDs[schemas.Key] != 0:
		return string(key)
	case len(key) == 8 && key[0] == 0:
		return strconv.FormatUint(binary.BigEndian.Uint64(key), 10)
	}
	return hexPrefix + hex.EncodeToString(key)
}

const hexPrefix = "0x"

// binaryKey returns the bytes that a typed key can also stand for, or nil.
func binaryKey(text string) []byte {
	digits, isHex := strings.CutPrefix(text, hexPrefix)
	if !isHex {
		return binaryNumber(text)
	}

	key, err := hex.DecodeString(digits)
	if err != nil || len(key) == 0 {
		return nil
	}
	return key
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
