package search

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Text is a literal text to look for, in each of its spellings. The empty Text is in every record.
type Text [][]byte

// jsonStyle is which characters an encoder escapes within a JSON string, beyond those that it must.
type jsonStyle struct {
	unicode  string // these become \uXXXX
	nonASCII bool   // and so does all beyond ASCII
	upperHex bool
	slash    bool // / becomes \/
}

// jsonStyles are the defaults of common encoders.
var jsonStyles = []jsonStyle{
	{},                               // JavaScript, Jackson
	{nonASCII: true},                 // Python
	{nonASCII: true, upperHex: true}, // Jackson with ESCAPE_NON_ASCII
	{nonASCII: true, slash: true},    // PHP
	{unicode: "<>&"},                 // Go
	{unicode: "<>&='"},               // Gson
	{unicode: "<>&+'`\"", nonASCII: true, upperHex: true}, // .NET
}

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

	for _, style := range jsonStyles {
		spelling := style.spell(text)
		known := slices.ContainsFunc(spellings, func(s []byte) bool { return bytes.Equal(s, spelling) })
		if !known {
			spellings = append(spellings, spelling)
		}
	}
	return spellings
}

var shortEscapes = map[rune]string{'"': `\"`, '\\': `\\`, '\b': `\b`, '\f': `\f`, '\n': `\n`, '\r': `\r`, '\t': `\t`}

// spell returns what stands between the quotes of a JSON string.
func (style jsonStyle) spell(text string) []byte {
	format := `\u%04x`
	if style.upperHex {
		format = `\u%04X`
	}

	var out []byte
	for _, r := range text {
		isControl := r < ' ' && shortEscapes[r] == ""
		isBeyondASCII := r >= utf8.RuneSelf
		switch {
		case isControl, isBeyondASCII && style.nonASCII, strings.ContainsRune(style.unicode, r):
			for _, unit := range utf16.AppendRune(nil, r) {
				out = fmt.Appendf(out, format, unit)
			}
		case shortEscapes[r] != "":
			out = append(out, shortEscapes[r]...)
		case r == '/' && style.slash:
			out = append(out, `\/`...)
		default:
			out = utf8.AppendRune(out, r)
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
