package core

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"
)

// escapePrefix marks a string that JSON cannot hold as it is.
const escapePrefix = "@bytes:"

// EscapeText returns a record's string in a form that JSON can hold. One that is not UTF-8 gets a
// prefix and percent signs, as in "@bytes:caf%E9". So does one that has the prefix already.
func EscapeText(text string) string {
	if !needsEscape(text) {
		return text
	}

	out := []byte(escapePrefix)
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		if r == '%' || r == utf8.RuneError && size == 1 {
			out = fmt.Appendf(out, "%%%02X", text[0])
		} else {
			out = append(out, text[:size]...)
		}
		text = text[size:]
	}
	return string(out)
}

// UnescapeText is the inverse of EscapeText. What that cannot have written stays as it is.
func UnescapeText(text string) string {
	escaped, ok := strings.CutPrefix(text, escapePrefix)
	if !ok {
		return text
	}

	original, err := url.PathUnescape(escaped)
	if err != nil || !needsEscape(original) {
		return text
	}
	return original
}

func needsEscape(text string) bool {
	return !utf8.ValidString(text) || strings.HasPrefix(text, escapePrefix)
}

// AppendNote adds a sentence about what is not checked. It adds none twice, and after MaxReasons
// only one that says that there are more.
func AppendNote(notes []string, format string, args ...any) []string {
	if len(notes) > MaxReasons {
		return notes
	}

	note := fmt.Sprintf(format, args...)
	switch {
	case slices.Contains(notes, note):
		return notes
	case len(notes) == MaxReasons:
		return append(notes, "further parts are not checked either")
	}
	return append(notes, note)
}
