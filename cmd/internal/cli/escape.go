package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Names of groups, clients and racks, and the contents of records, are chosen by other programs.
// This file keeps them from moving the cursor, forging a line or reordering what a terminal shows.

// escape makes text safe to print within one line.
func escape(text string) string { return escapeExcept(text, "") }

// escapeExcept replaces control characters other than those in keep, and bytes that are not UTF-8,
// with escapes as in Go's strings. It leaves backslashes alone, so escaping twice changes nothing.
// In the output of a JSON encoder it finds only characters that it writes as \uXXXX, so JSON stays
// valid and keeps its meaning.
func escapeExcept(text, keep string) string {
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

// shellWord is a name as it has to be typed in a command that a hint suggests.
func shellWord(name string) string {
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-/:@,+", r)
	}
	if name != "" && !strings.ContainsFunc(name, special) {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}

// escapeLines is escape for a whole page, whose line breaks are the command's own.
func escapeLines(page []byte) []byte { return []byte(escapeExcept(string(page), "\n")) }

// escapingWriter applies escapeLines to each write. Standard error goes through one, so a message
// has to escape only the names that may hold a line break.
type escapingWriter struct{ io.Writer }

// Write implements io.Writer.
func (w escapingWriter) Write(p []byte) (int, error) {
	if _, err := w.Writer.Write(escapeLines(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// notef prints one line on standard error that begins with "note:".
func (a *app) notef(format string, args ...any) {
	fmt.Fprintf(a.Err, "note: %s\n", escape(fmt.Sprintf(format, args...)))
}

// oneLine is the text of err with semicolons where errors.Join puts line breaks. Any line break
// that remains belongs to a name, and is for the caller to escape.
func oneLine(err error) string {
	text := err.Error()
	causes := []error{errors.Unwrap(err)}
	if several, ok := err.(interface{ Unwrap() []error }); ok {
		causes = several.Unwrap()
	}
	var before, after []string
	for _, cause := range causes {
		if cause != nil {
			before, after = append(before, cause.Error()), append(after, oneLine(cause))
		}
	}
	if text == strings.Join(before, "\n") {
		return strings.Join(after, "; ")
	}
	for i := range before {
		text = strings.Replace(text, before[i], after[i], 1)
	}
	return text
}
