// Package rawjson turns a [jsontext.Decoder] into iterators that copy nothing, so that a caller can count
// and reject values before they take memory. An iterator ends at the first error of syntax.
// An [Index] is for callers that read every record of a topic, but only some of its values.
package rawjson

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"iter"
	"sync"
)

// lenient accepts what json.Valid accepts.
var lenient = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

// reader is a decoder over a text in memory. A decoder reads a bytes.Buffer in place, so its values are
// parts of the text and outlast it.
type reader struct {
	jsontext.Decoder
	text bytes.Buffer
}

var readers = sync.Pool{New: func() any { return new(reader) }}

func open(text []byte) *reader {
	r := readers.Get().(*reader)
	r.text = *bytes.NewBuffer(text)
	r.Reset(&r.text, lenient...)
	return r
}

// close gives the reader back without its text, which the pool would keep in memory.
func (r *reader) close() {
	r.text = bytes.Buffer{}
	r.Reset(&r.text)
	readers.Put(r)
}

// enter reads the opening bracket, and reports whether it is this one.
func (r *reader) enter(bracket jsontext.Kind) bool {
	token, err := r.ReadToken()
	return err == nil && token.Kind() == bracket
}

// Cut returns the first value of a text, and what follows it. If that value is invalid, it returns all the text.
func Cut(text []byte) (value, rest []byte) {
	r := open(text)
	defer r.close()

	value, err := r.ReadValue()
	if err != nil {
		return text, nil
	}
	return value, text[r.InputOffset():]
}

// Elements yields the values of an array.
func Elements(array []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		r := open(array)
		defer r.close()
		if !r.enter('[') {
			return
		}

		for r.PeekKind() != ']' {
			value, err := r.ReadValue()
			if err != nil || !yield(value) {
				return
			}
		}
	}
}

// Members yields the names, in their quotes, and the values of an object.
func Members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		r := open(object)
		defer r.close()
		if !r.enter('{') {
			return
		}

		for r.PeekKind() != '}' {
			name, err := r.ReadValue()
			if err != nil {
				return
			}
			value, err := r.ReadValue()
			if err != nil || !yield(name, value) {
				return
			}
		}
	}
}

// Len counts the elements of an array or the members of an object. Other values have none.
func Len(value []byte) (n int) {
	switch jsontext.Value(value).Kind() {
	case '[':
		for range Elements(value) {
			n++
		}
	case '{':
		for range Members(value) {
			n++
		}
	}
	return n
}

// Text returns the content of a string, and any other value as it is. Half of a surrogate pair becomes U+FFFD.
func Text(value []byte) []byte {
	switch {
	case len(value) < 2 || value[0] != '"':
		return value
	case bytes.IndexByte(value, '\\') < 0:
		return value[1 : len(value)-1]
	}
	text, _ := jsontext.AppendUnquote(make([]byte, 0, len(value)), value) // it fails only after it has replaced something
	return text
}

// CheckStrings rejects valid JSON in UTF-8 that has the escape of half a surrogate pair, which [Text] and
// package json would replace. It leaves all other faults to the caller.
func CheckStrings(text []byte) error {
	if !bytes.Contains(text, []byte(`\u`)) {
		return nil
	}

	_, err := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true)).ReadValue()
	if fault, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		const size = len(`\ud800`)
		if escape := text[fault.ByteOffset:]; len(escape) >= size && bytes.HasPrefix(escape, []byte(`\u`)) {
			return fmt.Errorf("%s is half a character", bytes.ToLower(escape[:size]))
		}
	}
	return nil
}
