package recordtext

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape makes text safe to print within one line.
func Escape(text string) string { return EscapeExcept(text, "") }

// EscapeExcept replaces control characters other than those in keep, and bytes that are not UTF-8,
// with escapes as in Go's strings. It leaves backslashes alone, so escaping twice changes nothing.
// In the output of a JSON encoder it finds only characters that it writes as \uXXXX, so JSON stays
// valid and keeps its meaning.
func EscapeExcept(text, keep string) string {
	var out strings.Builder
	copied := 0
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		invalid := r == utf8.RuneError && size == 1
		if invalid || isControl(r) && !strings.ContainsRune(keep, r) {
			out.WriteString(text[copied:i])
			switch short := strings.IndexRune("\t\n\r", r); {
			case short >= 0:
				out.WriteString([]string{`\t`, `\n`, `\r`}[short])
			case invalid || r < ' ':
				fmt.Fprintf(&out, `\x%02x`, text[i])
			default:
				fmt.Fprintf(&out, `\u%04x`, r)
			}
			copied = i + size
		}
		i += size
	}
	if copied == 0 {
		return text
	}
	return out.String() + text[copied:]
}

// isControl reports whether a terminal acts on r or hides it: C0, DEL and C1, the marks that set
// the direction of text, the separators of lines, and spaces without width. The joiners that emoji
// and some scripts need are text.
func isControl(r rune) bool {
	switch r {
	case '\u200b', '\u2028', '\u2029', '\u2060', '\ufeff', '\ufffe', '\uffff':
		return true
	}
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.Is(unicode.Bidi_Control, r)
}
