package search

import (
	"bytes"
	"encoding/hex"
	"slices"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// maxUnescapes covers JSON within a JSON string.
const maxUnescapes = 2

// TextFinder finds a text also behind JSON's escapes. Each encoder escapes other characters: Python
// stores Müller as M\u00fcller, and PHP a/b as a\/b. One goroutine at a time may use it.
type TextFinder struct {
	text    []byte
	buffers [maxUnescapes][]byte // are reused for each record
}

// NewTextFinder returns a TextFinder. Every record has the empty text.
func NewTextFinder(text []byte) *TextFinder { return &TextFinder{text: text} }

// In reports whether the text is in a record's key or value, or in a header's name or value.
func (f *TextFinder) In(stored *kgo.Record, decoded schemacodec.Decoded) bool {
	if f.inRecord(decoded.Searchable()) {
		return true
	}

	// Decoding can hide a text, as when it turns a field of bytes into base64.
	wasDecoded := decoded.Record != stored
	return wasDecoded && f.inRecord(stored)
}

func (f *TextFinder) inRecord(r *kgo.Record) bool {
	inHeader := func(h kgo.RecordHeader) bool { return f.inPart(h.Value) || f.inPart([]byte(h.Key)) }
	return f.inPart(r.Key) || f.inPart(r.Value) || slices.ContainsFunc(r.Headers, inHeader)
}

func (f *TextFinder) inPart(data []byte) bool {
	for i := range f.buffers {
		if bytes.Contains(data, f.text) {
			return true
		}
		if bytes.IndexByte(data, '\\') < 0 {
			return false
		}

		f.buffers[i] = appendUnescaped(f.buffers[i][:0], data)
		data = f.buffers[i]
	}
	return bytes.Contains(data, f.text)
}

// appendUnescaped replaces each escape of JSON by its character. The data need not be JSON.
func appendUnescaped(out, data []byte) []byte {
	for {
		at := bytes.IndexByte(data, '\\')
		if at < 0 {
			return append(out, data...)
		}

		r, length := readEscape(data[at:])
		out = append(out, data[:at]...)
		out = utf8.AppendRune(out, r)
		data = data[at+length:]
	}
}

var shortEscapes = [256]rune{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// unitLength is that of \uXXXX.
const unitLength = 6

// readEscape reads what begins with a backslash. If that is no escape, the backslash stands for itself.
func readEscape(data []byte) (r rune, length int) {
	if len(data) > 1 && shortEscapes[data[1]] != 0 {
		return shortEscapes[data[1]], 2
	}

	first, ok := readUnit(data)
	if !ok {
		return '\\', 1
	}

	second, ok := readUnit(data[unitLength:])
	if pair := utf16.DecodeRune(first, second); ok && pair != utf8.RuneError {
		return pair, 2 * unitLength
	}
	return first, unitLength
}

// readUnit reads the UTF-16 unit of \uXXXX at the start of the data.
func readUnit(data []byte) (unit rune, ok bool) {
	if len(data) < unitLength || data[0] != '\\' || data[1] != 'u' {
		return 0, false
	}

	var number [2]byte
	_, err := hex.Decode(number[:], data[2:unitLength])
	return rune(number[0])<<8 | rune(number[1]), err == nil
}
