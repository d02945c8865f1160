package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/millrace/millrace/cmd/internal/printable"
)

// Names of groups, clients and racks, and the contents of records, are chosen by other programs.
// This file keeps them from moving the cursor, forging a line or reordering what a terminal shows.

// escape makes text safe to print within one line.
func escape(text string) string { return escapeExcept(text, "") }

// escapeExcept leaves the control characters in keep as they are.
func escapeExcept(text, keep string) string { return printable.EscapeExcept(text, keep) }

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
