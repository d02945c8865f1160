// Package typedkey compares the keys of records with those that a user has typed, for searches and erasures. One
// text stands for several stored forms: itself, a number's eight bytes, the bytes of its hex, or any spelling of its JSON.
package typedkey

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Finder compares keys with one that a user has typed.
type Finder struct {
	typed    []byte
	asBinary []byte   // nil unless it is a whole number, or hex
	asJSON   any      // nil unless it is JSON
	compound *jsonKey // nil unless it is a JSON object or array
}

// NewFinder returns a Finder for a key that is not empty.
func NewFinder(typed []byte) *Finder {
	return &Finder{typed: typed, asBinary: binaryKey(string(typed)), asJSON: parseJSON(typed), compound: newJSONKey(typed)}
}

// IsStored reports whether a stored key is the typed one, as text, as JSON or in its binary form.
func (f *Finder) IsStored(key []byte) bool {
	if f.compound != nil && f.compound.equals(key) {
		return true
	}
	return bytes.Equal(key, f.typed) || f.asBinary != nil && bytes.Equal(key, f.asBinary)
}

// Decoded is a key as its schema has decoded it.
type Decoded struct {
	// Text is JSON, except that a string has no quotes.
	Text, JSON []byte
}

// IsDecoded reports whether a schema has decoded a record's key to the typed one. d is nil for a key without a schema.
func (f *Finder) IsDecoded(d *Decoded) bool {
	if d == nil {
		return false
	}

	// A string may be typed without its quotes, and a record with its fields in any order.
	if bytes.Equal(d.Text, f.typed) {
		return true
	}
	return f.asJSON != nil && reflect.DeepEqual(parseJSON(d.JSON), f.asJSON)
}

// Of returns what to type for a key that has no schema.
func Of(key []byte) string {
	// Neither a form nor a command line can hold a zero byte.
	isText := utf8.Valid(key) && bytes.IndexByte(key, 0) < 0
	switch {
	case isText:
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
