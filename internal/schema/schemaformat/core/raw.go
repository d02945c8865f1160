package core

import (
	"encoding/json"
	"errors"
	"iter"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
)

// RawJSON is one valid JSON value without white space. Encoders take it apart level by level, because
// the parsed form of a whole record takes fifty times its size.
type RawJSON string

// NewRawJSON checks a record's JSON as ParseJSON does, and that UTF-8 can hold its strings.
func NewRawJSON(text []byte) (RawJSON, error) {
	if err := ScanJSON(text, MaxMappedDepth, MaxElements); err != nil {
		return "", err
	}

	compact, err := CompactJSON(text)
	if err != nil {
		return "", err
	}

	if err := checkSurrogates(text); err != nil {
		return "", err
	}
	return RawJSON(compact), CheckNames(text)
}

// ErrSurrogate is the error for an escape that JSON's syntax allows and UTF-8 cannot hold.
var ErrSurrogate = errors.New("the string has half of a surrogate pair, which is no character")

const escapedUnitBytes = len(`\u0000`)

// checkSurrogates rejects half of a surrogate pair in valid JSON, which encoding/json would replace by U+FFFD.
func checkSurrogates(text []byte) error {
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' {
			continue
		}

		if first := escapedUnit(text[i:]); utf16.IsSurrogate(first) {
			second := escapedUnit(text[i+escapedUnitBytes:])
			if utf16.DecodeRune(first, second) == unicode.ReplacementChar {
				return At(string(text[:i]), ErrSurrogate)
			}
			i += escapedUnitBytes
		}

		// The next byte belongs to the escape, even if it is a backslash.
		i++
	}
	return nil
}

// escapedUnit returns the number of the \u escape with which the rest of a valid string begins, or 0.
func escapedUnit(rest []byte) rune {
	if rest[0] != '\\' || rest[1] != 'u' {
		return 0
	}

	unit, _ := strconv.ParseUint(string(rest[2:escapedUnitBytes]), 16, 16) // The JSON is valid.
	return rune(unit)
}

// IsObject reports whether the value is an object.
func (r RawJSON) IsObject() bool { return r[0] == '{' }

// IsArray reports whether the value is an array.
func (r RawJSON) IsArray() bool { return r[0] == '[' }

// Text returns the content of a string, and reports whether the value is one.
func (r RawJSON) Text() (string, bool) {
	if r[0] != '"' {
		return "", false
	}
	if !strings.Contains(string(r), `\`) {
		return string(r[1 : len(r)-1]), true
	}

	var text string
	err := json.Unmarshal([]byte(r), &text)
	return text, err == nil
}

// Items iterates over an array.
func (r RawJSON) Items() iter.Seq[RawJSON] {
	return func(yield func(RawJSON) bool) {
		for rest := r[1:]; len(rest) > 1; {
			var item RawJSON
			item, rest = rest.cut()
			if !yield(item) {
				return
			}
		}
	}
}

// Members iterates over an object.
func (r RawJSON) Members() iter.Seq2[string, RawJSON] {
	return func(yield func(string, RawJSON) bool) {
		for rest := r[1:]; len(rest) > 1; {
			var key, value RawJSON
			key, rest = rest.cut()
			value, rest = rest.cut()

			name, _ := key.Text()
			if !yield(name, value) {
				return
			}
		}
	}
}

// cut splits the rest of an array or object into its first value and what follows the next separator.
func (r RawJSON) cut() (value, rest RawJSON) {
	depth, inString := 0, false
	for i := 0; ; i++ {
		switch c := r[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c == ',' || c == ':' || c == '}' || c == ']'):
			return r[:i], r[i+1:]
		case c == '}' || c == ']':
			depth--
		}
	}
}

// Expand returns the value as ParseJSON would, except that the objects and arrays in it stay RawJSON.
func (r RawJSON) Expand() any {
	switch {
	case r.IsObject():
		object := map[string]any{}
		for name, value := range r.Members() {
			object[name] = value.parseScalar()
		}
		return object
	case r.IsArray():
		array := []any{}
		for item := range r.Items() {
			array = append(array, item.parseScalar())
		}
		return array
	}
	return r.parseScalar()
}

// parseScalar returns an object or array as it is, and parses any other value.
func (r RawJSON) parseScalar() any {
	switch r[0] {
	case '{', '[':
		return r
	case '"':
		text, _ := r.Text()
		return text
	case 'n':
		return nil
	case 't', 'f':
		return r == "true"
	}
	return json.Number(r)
}
