// Package rawjson walks JSON without decoding or copying it, so that a caller can count and reject
// values before they take memory. For invalid JSON its results mean nothing.
package rawjson

import (
	"bytes"
	"encoding/json"
	"iter"
)

var separators = [256]bool{' ': true, '\t': true, '\r': true, '\n': true, ',': true, ':': true}

// Cut returns the first value of a text, which is empty if there is none, and what follows it.
func Cut(text []byte) (value, rest []byte) {
	for len(text) > 0 && separators[text[0]] {
		text = text[1:]
	}
	depth, inString := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			if inString = !inString; !inString && depth == 0 {
				return text[:i+1], text[i+1:]
			}
		case inString:
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (separators[c] || c == '}' || c == ']'):
			return text[:i], text[i:]
		case c == '}' || c == ']':
			if depth--; depth == 0 {
				return text[:i+1], text[i+1:]
			}
		}
	}
	return text, nil
}

// Elements yields the values of an array.
func Elements(array []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for value, rest := Cut(array[1:]); len(value) > 0 && yield(value); {
			value, rest = Cut(rest)
		}
	}
}

// Members yields the names, in their quotes, and the values of an object.
func Members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		var value []byte
		for name, rest := Cut(object[1:]); len(name) > 0; name, rest = Cut(rest) {
			if value, rest = Cut(rest); len(value) == 0 || !yield(name, value) {
				return
			}
		}
	}
}

// Len counts the elements of an array or the members of an object. Other values have none.
func Len(value []byte) (n int) {
	if len(value) == 0 || value[0] != '[' && value[0] != '{' {
		return 0
	}
	for range Elements(value) {
		n++
	}
	if value[0] == '{' {
		return n / 2
	}
	return n
}

// Text returns the content of a string, and any other value as it is.
func Text(value []byte) []byte {
	switch {
	case len(value) < 2 || value[0] != '"':
		return value
	case bytes.IndexByte(value, '\\') < 0:
		return value[1 : len(value)-1]
	}
	var text string
	_ = json.Unmarshal(value, &text) // it is valid
	return []byte(text)
}
