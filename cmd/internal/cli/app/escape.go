package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/internal/rules"
)

// Names of groups, clients and racks, and the contents of records, are chosen by other programs.
// This file keeps them from moving the cursor, forging a line or reordering what a terminal shows.

// Escape makes text safe to print within one line.
func Escape(text string) string { return EscapeExcept(text, "") }

// EscapeExcept leaves the control characters in keep as they are.
func EscapeExcept(text, keep string) string { return recordtext.EscapeExcept(text, keep) }

// ShellWord is a name as it has to be typed in a command that a hint suggests.
func ShellWord(name string) string { return rules.ShellWord(name) }

// EscapeLines is escape for a whole page, whose line breaks are the command's own.
func EscapeLines(page []byte) []byte { return []byte(EscapeExcept(string(page), "\n")) }

// EscapingWriter applies EscapeLines to each write. Standard error goes through one, so a message
// has to escape only the names that may hold a line break.
type EscapingWriter struct{ io.Writer }

// Write implements io.Writer.
func (w EscapingWriter) Write(p []byte) (int, error) {
	if _, err := w.Writer.Write(EscapeLines(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Notef prints one line on standard error that begins with "note:".
func (a *App) Notef(format string, args ...any) {
	fmt.Fprintf(a.Err, "note: %s\n", Escape(fmt.Sprintf(format, args...)))
}

// OneLine is the text of err with semicolons where errors.Join puts line breaks. Any line break
// that remains belongs to a name, and is for the caller to escape.
func OneLine(err error) string {
	text := err.Error()
	causes := []error{errors.Unwrap(err)}
	if several, ok := err.(interface{ Unwrap() []error }); ok {
		causes = several.Unwrap()
	}
	var before, after []string
	for _, cause := range causes {
		if cause != nil {
			before, after = append(before, cause.Error()), append(after, OneLine(cause))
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

// NoteHandler is a [slog.Handler] that prints the warnings of a worker as notes: nothing else tells
// that a record may be printed twice.
type NoteHandler struct {
	slog.Handler
	App *App
}

func (NoteHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }

func (n NoteHandler) Handle(_ context.Context, r slog.Record) error {
	text := strings.TrimPrefix(r.Message, "millrace: ")
	for attr := range r.Attrs {
		if err, ok := attr.Value.Any().(error); ok {
			text += ": " + OneLine(err)
		}
	}
	n.App.Notef("%s", text)
	return nil
}

// ShellWords is ShellWord for a whole command line.
func ShellWords(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = ShellWord(word)
	}
	return strings.Join(quoted, " ")
}
