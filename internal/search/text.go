package search

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Text is a literal text to look for, in each of its spellings. The empty Text is in every record.
type Text [][]byte

// NewText returns a text as it is, and as common encoders write it within a JSON string. Python, for
// one, stores Müller as M\u00fcller. Most texts have only one spelling.
func NewText(text string) Text {
	if text == "" {
		return nil
	}

	spellings := Text{[]byte(text)}
	if !utf8.ValidString(text) {
		return spellings
	}

	escaped := inJSONString(text, false)
	others := Text{escaped, inJSONString(text, true), inASCII(escaped, `\u%04x`), inASCII(escaped, `\u%04X`)}
	for _, other := range others {
		known := slices.ContainsFunc(spellings, func(s []byte) bool { return bytes.Equal(s, other) })
		if !known {
			spellings = append(spellings, other)
		}
	}
	return spellings
}

// inJSONString returns what stands between the quotes of a JSON string.
func inJSONString(text string, escapeHTML bool) []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(escapeHTML)
	_ = encoder.Encode(text) // a string cannot fail

	quoted := bytes.TrimSpace(out.Bytes())
	return quoted[1 : len(quoted)-1]
}

// inASCII writes each character beyond ASCII as escapes of its UTF-16 units.
func inASCII(text []byte, escape string) []byte {
	var out []byte
	for _, unit := range utf16.Encode(bytes.Runes(text)) {
		if unit < utf8.RuneSelf {
			out = append(out, byte(unit))
		} else {
			out = fmt.Appendf(out, escape, unit)
		}
	}
	return out
}

// In reports whether the text is in the record's key or value, or in a header's name or value.
func (t Text) In(r *kgo.Record) bool {
	for _, spelling := range t {
		if contains(r, spelling) {
			return true
		}
	}
	return len(t) == 0
}

func contains(r *kgo.Record, text []byte) bool {
	if bytes.Contains(r.Key, text) || bytes.Contains(r.Value, text) {
		return true
	}
	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool {
		return bytes.Contains(h.Value, text) || bytes.Contains([]byte(h.Key), text)
	})
}
