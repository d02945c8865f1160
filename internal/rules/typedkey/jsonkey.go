package typedkey

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// maxJSONKey is the largest stored key that is compared as JSON. Brokers search too, and parsed JSON
// can take twenty times its size.
const maxJSONKey = 64 << 10

// IsJSON reports whether a key is a JSON object or array, which a search finds in any spelling.
// Other keys are text, in which a space counts.
func IsJSON(key []byte) bool { return beginsObjectOrArray(key) && json.Valid(key) }

func beginsObjectOrArray(key []byte) bool {
	key = bytes.TrimSpace(key)
	return len(key) > 0 && (key[0] == '{' || key[0] == '[')
}

// jsonKey is a JSON object or array that a user has typed.
type jsonKey struct {
	value      any
	checksum   uint64
	hasEscapes bool
}

// newJSONKey returns nil for any other key.
func newJSONKey(typed []byte) *jsonKey {
	if !IsJSON(typed) {
		return nil
	}
	return &jsonKey{value: parseJSON(typed), checksum: unorderedChecksum(typed), hasEscapes: hasEscapes(typed)}
}

// equals reports whether a stored key differs at most in white space, escapes and the order of fields.
func (k *jsonKey) equals(stored []byte) bool {
	if len(stored) > maxJSONKey || !beginsObjectOrArray(stored) {
		return false
	}

	// Parsing every key would slow a search down. Two spellings without escapes consist of the same
	// characters, so the checksum rules out most other keys.
	isComparable := !k.hasEscapes && !hasEscapes(stored)
	if isComparable && unorderedChecksum(stored) != k.checksum {
		return false
	}
	return reflect.DeepEqual(parseJSON(stored), k.value)
}

func hasEscapes(text []byte) bool { return bytes.IndexByte(text, '\\') >= 0 }

// unorderedChecksum returns a sum that depends neither on white space nor on the order of the bytes.
func unorderedChecksum(text []byte) uint64 {
	var sum uint64
	for _, b := range text {
		if b > ' ' {
			// With a plain sum, all ids with the same sum of digits would collide.
			n := uint64(b)
			sum += n * n * n
		}
	}
	return sum
}
